package retention

import (
	"context"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// waiting returns the segments below the log start of p that may still lack in the bucket.
func (t *Trimmer) waiting(p *replica.Partition) []commitlog.SegmentInfo {
	l := p.Log()
	if l.Sealed() == 0 || l.LogStart() <= l.FirstSegment() || !t.UploadsRemoved(p.Config()) {
		return nil
	}
	return tier.RemovedSegments(l.Segments(), t.Removed.Get(p.Key(), p.LeaderEpoch()).Done, l.LogStart())
}

// droppable returns the offset below which removed records may leave the disk.
func (t *Trimmer) droppable(p *replica.Partition) int64 {
	logStart := p.Log().LogStart()

	// The settings are read once: a topic whose uploads are switched on must not count as neither.
	c := p.Config()
	withheld := t.isWithheld(c)
	if !withheld && !t.UploadsRemoved(c) {
		return logStart
	}

	// A standby of Postgres that takes over may not know of the newest uploads.
	end := t.Removed.Get(p.Key(), p.LeaderEpoch()).Settled(t.Config.StandbyLag, time.Now())
	if withheld {
		end = max(end, t.stays.over(p.Key()))
	}
	return min(logStart, end)
}

// LearnUploads asks Postgres which of the waiting segments the bucket has by now. Followers have no
// other way to know.
func (t *Trimmer) LearnUploads(ctx context.Context) (failed error) {
	here := map[metadata.TopicPartition]bool{}
	t.Config.Partitions.All(func(p *replica.Partition) {
		here[p.Key()] = true

		// With remote.log.copy.disable, the bucket has what was uploaded before.
		if failed == nil && (len(t.waiting(p)) > 0 || p.Config().RemoteStorage && len(t.withheldSegments(p)) > 0) {
			failed = t.LearnUploadsOf(ctx, p.Key(), p.LeaderEpoch(), p.Log().LogStart())
		}
	})
	t.Removed.RetainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })
	return failed
}

// limitWaiting gives up the removed records of p that have waited for the time of Config.Undelete.
// They would not be restorable any more if the bucket had got them at once.
func (t *Trimmer) limitWaiting(p *replica.Partition) {
	epoch := p.LeaderEpoch()
	waiting := t.waiting(p)
	if len(waiting) == 0 {
		return
	}

	r := t.Removed.Await(p.Key(), epoch, waiting[len(waiting)-1].EndOffset, time.Now())
	if r.Awaited > r.Done && time.Since(r.Since) > t.Config.Undelete() {
		t.GiveUpRemoved(p.Key(), epoch, r.Awaited, "they were not uploaded within varve.undelete.ms")
	}
}

// dropRemoved deletes the removed records of partitions from a disk that is nearly full, until need
// bytes are free. It returns how many bytes it has freed. REQUIRES: Trimming.
func (t *Trimmer) dropRemoved(partitions []*replica.Partition, need int64) (freed int64) {
	for _, p := range partitions {
		if freed >= need {
			break
		}

		// Without room for a new segment this fails, and the sealed ones go all the same.
		_ = sealDeleted(p, 0)
		removed := tier.RemovedSegments(p.Log().Segments(), 0, p.Log().LogStart())
		if len(removed) == 0 {
			continue
		}

		// Those that wait only for a standby of Postgres go, too. The bucket has them.
		end := removed[len(removed)-1].EndOffset
		if len(t.waiting(p)) > 0 {
			t.GiveUpRemoved(p.Key(), p.LeaderEpoch(), end, "the log directory is nearly full")
		}
		segments, bytes, _ := p.Trim(end) // TrimPass tries it again, and reports an error
		t.Metrics.Trimmed(segments, bytes)
		freed += bytes
	}
	return freed
}
