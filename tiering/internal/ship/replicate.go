package ship

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"varve/internal/base/wait"
	"varve/internal/replication/bucketpath"
	"varve/replica"
)

// watchInterval is how often partitions learn that the bucket is late.
const watchInterval = 100 * time.Millisecond

// Replicate ships the topics that replicate through the bucket, until ctx ends. It is no job: like fetching, it is a
// part of each write, and sleeps without such topics.
func (s *Shipper) Replicate(ctx context.Context) {
	var shipping sync.WaitGroup
	defer shipping.Wait()
	shipping.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-s.viaBucket.wake:
				if len(s.ledViaBucket()) > 0 {
					_ = s.viaBucket.shipIfDue(ctx) // watch reports what is late
				}
			}
		}
	})

	for late := 0; ; {
		var tick <-chan time.Time
		if len(s.ledViaBucket()) > 0 {
			tick = time.After(watchInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.hub.Changed:
			wait.Sleep(ctx, watchInterval/5) // leaders change in bulk
			s.observe()
		case <-tick:
		}
		s.viaBucket.wake.Notify()
		late = s.watch(late)
	}
}

// watch updates the partitions, and returns how many do not use the bucket. before is its last result.
func (s *Shipper) watch(before int) (late int) {
	oldest := s.viaBucket.oldest.Load()
	u := bucketpath.Update{Stalled: oldest != nil && time.Since(*oldest) >= bucketpath.Timeout,
		Evicted: s.Ownership.Evicted()}
	cause := cmp.Or(s.viaBucket.fenceFailure(), s.Tail.Failure())
	for _, p := range s.ledViaBucket() {
		r := p.Partition.BucketPath()
		if u.LeaderEpoch, u.Stored = p.epoch, p.shipped().offset; r.Update(u) {
			r.Notify()
		}
		if path := r.Path(); path == bucketpath.Fallback || path == bucketpath.Refusing {
			late, cause = late+1, *cmp.Or(p.unreadable.Load(), &cause)
		}
	}

	if late > 0 && before == 0 {
		s.Log.Warn("partitions cannot replicate through the bucket", "partitions", late,
			"error", cmp.Or(cause, errBehind), "hint", "they fall back or refuse writes: see varve cluster status")
	} else if late == 0 && before > 0 {
		s.Log.Info("no partition waits for the bucket to recover any more")
	}
	return late
}

// ledViaBucket returns those partitions of the last observe that replicate through the bucket.
func (t *tracker) ledViaBucket() []*progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return onlyViaBucket(t.mu.viaBucket)
}

func onlyViaBucket(all []*progress) (some []*progress) {
	for _, p := range all {
		if p.viaBucket() && p.isCurrent() && isTiered(p.Partition) {
			some = append(some, p)
		}
	}
	return some
}

// continuePredecessor begins where the last leader has told this follower, since reports are seconds old. REQUIRES: mu.
func (t *tracker) continuePredecessor(p *progress, now time.Time) {
	if !p.viaBucket() {
		return
	}

	// Up to its high watermark, this log is that leader's.
	offset, epoch := p.Partition.BucketPath().Inherited()
	hw := p.Offsets().HighWatermark
	told := position{offset: min(offset, hw), leaderEpoch: epoch}
	if told.lastEpoch = p.Log().EpochAt(told.offset - 1); told.lastEpoch <= epoch &&
		told.isAfter(t.mu.former[p.Key()].position) {
		t.mu.former[p.Key()] = inherited{told, now, now}
	}
	if last := t.mu.former[p.Key()]; last.leaderEpoch == p.epoch-1 && p.continueAt(last) {
		p.setLocated()
	}
}

// limitFollowers keeps compaction from what a follower would have to ship as the next leader.
func (t *tracker) limitFollowers() {
	t.Config.Partitions.All(func(p *replica.Partition) {
		if p.Leading() || !p.Config().CleanupCompact {
			return
		}
		limit, _ := p.BucketPath().Inherited()
		if limit == 0 || t.LowOnSpace.Load() {
			limit = math.MaxInt64
		}
		p.Log().LimitCompaction(limit)
	})
}
