package replica

import (
	"slices"
	"time"

	"varve/internal/config"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// inSync is what a leader knows of the replicas of its partition in one leader epoch: how far each
// has durably come, which are in sync, and which change of that is under way. It is pure: no clock,
// no I/O, no lock; the partition guards it. Rules: Kafka's Partition and Replica, KIP-966 for
// strict min ISR.
type inSync struct {
	self       metadata.BrokerID
	epoch      int32 // the leader epoch
	epochStart int64 // log end when the leader epoch began; replicas that join the ISR must have come that far

	// As Postgres has it.
	partitionEpoch int32
	replicas       int
	committed      []metadata.BrokerID
	// hasELR says that replicas outside the ISR may be elected cleanly (ELR). They have all that is
	// committed, and it must stay so: the high watermark does not move meanwhile.
	hasELR       bool
	bucketInSync bool

	pending       []metadata.BrokerID // the ISR that Postgres was asked for and has not answered, nil: none
	isrBefore     []metadata.BrokerID // the ISR that was committed when Postgres was asked last
	pendingBucket bool                // pending includes the bucket
	followers     map[metadata.BrokerID]*progress
	bucket        bucketpath.Gate
}

// progress is how far one follower has come.
type progress struct {
	end   int64                // offsets below are durable there, -1: not heard of in this leader epoch
	epoch metadata.BrokerEpoch // of the registration that fetched last, -1: none
	// since when it lacks something; zero: it has everything; behindForever: it has yet to catch up
	behindSince time.Time
	fetched     time.Time // when it fetched last
	leaderEnd   int64     // the leader's log end at that time
	copy        copyStart
	inflow      inflow // of a planner's move
}

// behindForever marks a follower that the high watermark never waits for: it is longer ago than any
// replica.lag.time.max.ms.
var behindForever = time.Time{}.Add(1)

// newInSync begins a leader epoch in which the log ends at end. Nobody is known to have anything,
// and the members of the ISR have their time from now.
func newInSync(s *metadata.Partition, self metadata.BrokerID, end int64, now time.Time) *inSync {
	x := &inSync{self: self, epoch: s.LeaderEpoch, epochStart: end, followers: map[metadata.BrokerID]*progress{}}
	x.adopt(s, now)
	return x
}

// adopt takes over the state that Postgres has, unless x knows a later one.
func (x *inSync) adopt(s *metadata.Partition, now time.Time) {
	if x.committed != nil && s.PartitionEpoch < x.partitionEpoch {
		return
	}

	if s.PartitionEpoch > x.partitionEpoch {
		x.pending = nil // it happened, or can no longer happen: its fence is gone
	}

	was := x.committed
	x.partitionEpoch = s.PartitionEpoch
	x.replicas = len(s.Replicas) - len(s.Adding)
	x.committed = slices.Clone(s.ISR)
	x.hasELR = len(s.ELR) > 0
	x.bucketInSync = s.BucketInSync
	x.updateFollowers(s, was, now)
}

// updateFollowers adds the replicas that are new, and drops those that are gone. was is the ISR
// before. The high watermark does not wait for a replica that begins outside the ISR, or has just
// left it, until that has caught up.
func (x *inSync) updateFollowers(s *metadata.Partition, was []metadata.BrokerID, now time.Time) {
	for id := range x.followers {
		if !slices.Contains(s.Replicas, id) {
			delete(x.followers, id)
		}
	}

	for _, id := range s.Replicas {
		if id == x.self {
			continue
		}

		f := x.followers[id]
		fresh := f == nil
		if fresh {
			f = &progress{end: -1, epoch: -1, behindSince: now, leaderEnd: -1}
			x.followers[id] = f
		}

		if (fresh || slices.Contains(was, id)) && !slices.Contains(s.ISR, id) && !f.behindSince.IsZero() {
			f.behindSince = behindForever
		}
	}
}

// anyOutside reports whether there is a replica that is not in the ISR, one that a reassignment
// adds included.
func (x *inSync) anyOutside() bool { return len(x.committed) < len(x.followers)+1 }

// noteFetch notes that a follower has everything below offset and asks for what follows. It
// returns false if broker id is no follower of the partition.
func (x *inSync) noteFetch(id metadata.BrokerID, epoch metadata.BrokerEpoch, offset, leaderEnd int64,
	now time.Time) bool {
	f := x.followers[id]
	if f == nil {
		return false
	}

	// It is another process than before: how far that one had caught up says nothing of this one.
	if epoch != f.epoch && !x.inMaximalISR(id) {
		f.behindSince = behindForever
		f.leaderEnd = -1
	}

	switch {
	case offset >= leaderEnd:
		f.behindSince = time.Time{}
	case f.leaderEnd >= 0 && offset >= f.leaderEnd: // it had all there was when it asked last
		f.behindSince = later(f.behindSince, f.fetched)
	case f.behindSince.IsZero():
		f.behindSince = now
	}

	f.end = offset
	f.epoch = epoch
	f.fetched = now
	f.leaderEnd = leaderEnd
	return true
}

// isOfEarlierProcess returns true if broker id has already fetched under a later registration than
// epoch. A fetch without a registration has an epoch below 1, and never counts as old.
func (x *inSync) isOfEarlierProcess(id metadata.BrokerID, epoch metadata.BrokerEpoch) bool {
	f := x.followers[id]
	return f != nil && epoch > 0 && epoch < f.epoch
}

// markBehind is for the follower on broker id that lacks what is committed. If it is in sync, it
// had all of that, and its disk has lost it: it counts as behind at once, because it could be
// elected while it lags. inSync is false for other followers, for which it is normal.
func (x *inSync) markBehind(id metadata.BrokerID) (inSync bool) {
	if !slices.Contains(x.committed, id) {
		return false
	}
	x.followers[id].behindSince = behindForever
	return true
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// noteAppend notes that the leader's log has grown to end. A follower may have got and acknowledged
// that much before this is called: it lacks nothing, and would not ask again.
func (x *inSync) noteAppend(end int64, now time.Time) {
	for _, f := range x.followers {
		if f.end < end && f.behindSince.IsZero() {
			f.behindSince = now
		}
	}
}

// inMaximalISR reports whether broker id is in the committed ISR or in the one that Postgres was
// asked for (Kafka's maximal ISR). The high watermark waits for the members of both: whichever of
// the two Postgres holds, its members have what is acknowledged.
func (x *inSync) inMaximalISR(id metadata.BrokerID) bool {
	return slices.Contains(x.committed, id) || slices.Contains(x.pending, id)
}

// bucketInMaximalISR is inMaximalISR for the bucket.
func (x *inSync) bucketInMaximalISR() bool {
	return x.bucketInSync || x.pending != nil && x.pendingBucket
}

// bucketLimit returns the offset that the high watermark must not pass because of the bucket.
func (x *inSync) bucketLimit(c config.Replication) int64 {
	return x.bucket.Limit(c, x.bucketInMaximalISR())
}

// highWatermark returns the offset below which every in-sync replica is durable. ownDurable is that
// of this leader. The result is -1 while the high watermark must not move: there are fewer in-sync
// replicas than need (strict min ISR), or replicas outside the ISR are eligible.
//
// Replicas that are about to join hold it back, too, or they would never catch up with it. One that
// may not join, because its broker is fenced or gone, does not.
func (x *inSync) highWatermark(ownDurable int64, need int, now time.Time, lag time.Duration,
	eligible func(metadata.BrokerID, metadata.BrokerEpoch) bool) int64 {
	if x.hasELR || len(x.committed) < min(need, x.replicas) {
		return -1
	}

	// An in-sync replica that has not fetched in this leader epoch has end -1, so the high
	// watermark waits for it.
	hw := ownDurable
	for id, f := range x.followers {
		if x.counts(id, now, lag, eligible) {
			hw = min(hw, f.end)
		}
	}
	return hw
}

// counts reports whether the high watermark waits for the replica on broker id.
func (x *inSync) counts(id metadata.BrokerID, now time.Time, lag time.Duration,
	eligible func(metadata.BrokerID, metadata.BrokerEpoch) bool) bool {
	f := x.followers[id]
	return f != nil && (x.inMaximalISR(id) || f.end >= 0 && f.caughtUp(now, lag) && eligible(id, f.epoch))
}

func (f *progress) caughtUp(now time.Time, lag time.Duration) bool {
	return f.behindSince.IsZero() || now.Sub(f.behindSince) <= lag
}

// propose returns the ISR that the partition should have. ok is false if it has that already, or
// while Postgres has not answered the last change.
//
//   - A member leaves if it has lacked something for longer than lag.
//   - A follower joins if it is eligible, and has reached the high watermark and the start of this
//     leader epoch. It must not lag either, or it would have to leave at once: the high watermark
//     stands still while there are too few replicas, and then any follower reaches it.
//   - The same ISR is proposed again if it has need members and others are eligible (hasELR). That
//     ends their eligibility, and the high watermark moves again.
func (x *inSync) propose(hw int64, need int, now time.Time, lag time.Duration,
	eligible func(metadata.BrokerID, metadata.BrokerEpoch) bool) (isr []metadata.BrokerID, ok bool) {
	if x.pending != nil {
		return nil, false
	}

	for _, id := range x.committed {
		if f := x.followers[id]; id == x.self || f != nil && f.caughtUp(now, lag) {
			isr = append(isr, id)
		}
	}
	for id, f := range x.followers {
		if !slices.Contains(x.committed, id) && f.end >= max(hw, x.epochStart) && f.caughtUp(now, lag) &&
			eligible(id, f.epoch) {
			isr = append(isr, id)
		}
	}

	slices.Sort(isr)
	was := slices.Sorted(slices.Values(x.committed))
	return isr, !slices.Equal(isr, was) || x.hasELR && len(isr) >= min(need, x.replicas)
}

// begin notes that Postgres is asked for isr, with the bucket or without, and returns the request.
func (x *inSync) begin(tp metadata.TopicPartition, isr []metadata.BrokerID, bucket bool) metadata.ISRChange {
	x.pending = isr
	x.pendingBucket = bucket
	x.isrBefore = x.committed

	// Postgres refuses a member that has registered again since it fetched: its disk may
	// have less than the process before had acknowledged.
	c := metadata.ISRChange{TopicPartition: tp, LeaderEpoch: x.epoch, PartitionEpoch: x.partitionEpoch,
		BucketInSync: bucket}
	for _, id := range isr {
		m := metadata.ISRMember{ID: id, Epoch: -1}
		if f := x.followers[id]; f != nil {
			m.Epoch = f.epoch
		}
		c.ISR = append(c.ISR, m)
	}
	return c
}

// shrinks reports whether isr, Postgres's answer to the last request, lacks a replica that was in
// sync before.
func (x *inSync) shrinks(isr []metadata.BrokerID) bool {
	return slices.ContainsFunc(x.isrBefore, func(id metadata.BrokerID) bool { return !slices.Contains(isr, id) })
}

// grows reports whether isr, Postgres's answer to the last request, has a replica that was not in
// sync before.
func (x *inSync) grows(isr []metadata.BrokerID) bool {
	return slices.ContainsFunc(isr, func(id metadata.BrokerID) bool { return !slices.Contains(x.isrBefore, id) })
}

// abandon notes that Postgres refused the change and has what was committed before.
func (x *inSync) abandon() { x.pending = nil }
