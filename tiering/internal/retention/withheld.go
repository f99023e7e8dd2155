package retention

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// The owner of a topic may withhold it from the bucket. What retention and DeleteRecords remove
// from such a topic stays on the disks of its replicas for the time of Config.Undelete. Nobody
// uploads it, unless the owner switches uploads on: then it is rescued (upload/removed.go).
//
// Operators size their disks by retention. So these segments go early, and before anything else,
// when their volume is fuller than Config.WithheldPercent.

// Withholds returns true if a topic with these settings uploads nothing, and is not compacted. In a
// cluster with a bucket, its removed records stay on the disks for varve.undelete.ms.
func Withholds(c *config.Topic) bool {
	return !c.CleanupCompact && (!c.RemoteStorage || c.RemoteCopyDisabled)
}

// isWithheld returns true if removed records of a topic with these settings stay on this disk.
func (t *Trimmer) isWithheld(c *config.Topic) bool {
	return t.Config.Bucket != nil && Withholds(c) && t.Config.Undelete() > 0 && t.Config.WithheldPercent() > 0
}

// withheldSegments returns the sealed segments below the log start of p, if its topic is withheld.
func (t *Trimmer) withheldSegments(p *replica.Partition) []commitlog.SegmentInfo {
	l := p.Log()
	if l.Sealed() == 0 || l.LogStart() <= l.FirstSegment() || !t.isWithheld(p.Config()) {
		return nil
	}
	return tier.RemovedSegments(l.Segments(), 0, l.LogStart())
}

// A stay says for how long the withheld segments of one partition have been below its log start.
type stay struct {
	over  int64     // the records below it have stayed long enough
	marks []removal // of the later records, the oldest first
}

// A removal says that the records below end were removed at a time, or before it.
type removal struct {
	end int64
	at  time.Time
}

// advance returns the stay at the time now, at which the records below end are removed. Records
// stay for the time of limit.
func (s stay) advance(end int64, now time.Time, limit time.Duration) stay {
	if n := len(s.marks); end > s.over && (n == 0 || end > s.marks[n-1].end) {
		s.marks = append(s.marks, removal{end, now})
	}
	for len(s.marks) > 0 && now.Sub(s.marks[0].at) >= limit {
		s.over = max(s.over, s.marks[0].end)
		s.marks = s.marks[1:]
	}
	return s
}

// stays has a stay for each partition. It is safe for concurrent use.
type stays struct {
	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition]stay
	}
}

// over returns the offset below which the records of tp have stayed long enough.
func (ss *stays) over(tp metadata.TopicPartition) int64 {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	return ss.mu.byPartition[tp].over
}

// change replaces the stay of tp by what f makes of it.
func (ss *stays) change(tp metadata.TopicPartition, f func(stay) stay) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if ss.mu.byPartition == nil {
		ss.mu.byPartition = map[metadata.TopicPartition]stay{}
	}
	ss.mu.byPartition[tp] = f(ss.mu.byPartition[tp])
}

// end lets the records of tp below offset go.
func (ss *stays) end(tp metadata.TopicPartition, offset int64) {
	ss.change(tp, func(s stay) stay {
		s.over = max(s.over, offset)
		return s
	})
}

// RetainOnly forgets every partition that is not wanted.
func (ss *stays) retainOnly(wanted map[metadata.TopicPartition]bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	maps.DeleteFunc(ss.mu.byPartition, func(tp metadata.TopicPartition, _ stay) bool { return !wanted[tp] })
}

// LimitWithheld lets the withheld segments of p go that have stayed long enough, or are damaged.
func (t *Trimmer) LimitWithheld(p *replica.Partition) {
	segments := t.withheldSegments(p)
	if len(segments) == 0 {
		return
	}
	end := segments[len(segments)-1].EndOffset
	now := time.Now()
	limit := t.Config.Undelete()
	t.stays.change(p.Key(), func(s stay) stay { return s.advance(end, now, limit) })
	t.Removed.Change(p.Key(), p.LeaderEpoch(), func(r *tier.Removed) { r.Withheld = end })

	// No replica gives removed records for a repair. So the damage would raise alerts and hold up
	// erasures until the segment has gone.
	for _, d := range p.Log().Damaged() {
		if d.EndOffset <= end && d.EndOffset > t.stays.over(p.Key()) {
			t.stays.end(p.Key(), d.EndOffset)
			t.WarnGivenUp(p.Key(), d.EndOffset, "their segment, or a later one, is damaged")
		}
	}
}

// LearnRemovals asks the ledger which withheld segments have stayed long enough. A broker forgets
// its stays when it stops, and one that restarts every day would keep the segments for ever.
func (t *Trimmer) LearnRemovals(ctx context.Context) error {
	var keeping []metadata.TopicPartition
	t.Config.Partitions.All(func(p *replica.Partition) {
		if len(t.withheldSegments(p)) > 0 {
			keeping = append(keeping, p.Key())
		}
	})
	if len(keeping) == 0 {
		return nil
	}
	if t.Now().IsZero() || t.Config.Refused() {
		return jobs.ErrSkipped
	}

	ends, err := t.Store.RemovedBefore(ctx, t.Config.Undelete())
	if err != nil {
		return err
	}
	for _, tp := range keeping {
		t.stays.end(tp, ends[tp])
	}
	return nil
}

// MeasureWithheld counts the bytes of withheld segments, and forgets the stays of other partitions.
func (t *Trimmer) MeasureWithheld() {
	bytes := int64(0)
	keeping := map[metadata.TopicPartition]bool{}
	t.Config.Partitions.All(func(p *replica.Partition) {
		for _, s := range t.withheldSegments(p) {
			bytes += s.Bytes
			keeping[p.Key()] = true
		}
	})
	t.stays.retainOnly(keeping)
	t.Metrics.Withheld.Set(float64(bytes))
}

// excess returns how many bytes of withheld segments have to leave a volume of total bytes, of
// which usable are free. It may be filled to percent, and minFree bytes have to stay free. If its
// size is not known, all of them go.
func excess(total, usable, percent, minFree int64) int64 {
	if total < 0 {
		return math.MaxInt64
	}
	return max(total/100*(100-percent), minFree) - usable
}

// dropWithheld deletes withheld segments of the partitions in dir, the oldest ones first, until
// need bytes are free. It returns how many bytes it has freed.
func (t *Trimmer) dropWithheld(dir string, partitions []*replica.Partition, need int64) (freed int64) {
	if need <= 0 {
		return 0
	}
	t.Trimming.Lock()
	defer t.Trimming.Unlock()

	var all []localCopy
	byKey := map[metadata.TopicPartition]*replica.Partition{}
	for _, p := range partitions {
		if !t.isWithheld(p.Config()) {
			continue
		}

		// Without room for a new segment this fails, and the sealed ones go all the same.
		_ = sealDeleted(p, 0)
		byKey[p.Key()] = p
		for _, s := range t.withheldSegments(p) {
			all = append(all, localCopy{p.Key(), s.EndOffset, s.Bytes, s.Modified.UnixMilli()})
		}
	}

	ends, _ := relief(all, need)
	for tp, end := range ends {
		segments, bytes, err := byKey[tp].Trim(end)
		if err != nil { // TrimPass tries it again, and reports it
			t.stays.end(tp, end)
		}
		t.Metrics.Trimmed(segments, bytes)
		freed += bytes
	}
	if freed > 0 {
		t.tellDropped(dir)
	}
	return freed
}

// tellDropped logs that withheld segments leave dir early. A volume that stays at its limit drops
// some in many passes. So the line comes again only after none has gone for Config.Undelete.
func (t *Trimmer) tellDropped(dir string) {
	if last, found := t.dropped[dir]; !found || time.Since(last) > t.Config.Undelete() {
		t.Log.Info("removed records of topics without uploads leave the disk early", "dir", dir,
			"hint", "they cannot be restored; to keep them, make space or raise varve.undelete.disk.max.percent")
	}
	t.dropped[dir] = time.Now()
}
