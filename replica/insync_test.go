package replica

import (
	"slices"
	"testing"
	"time"

	"varve/metadata"
)

const lag = 10 * time.Second

// three is a leader (1) of three replicas whose log ends at 100 when its epoch begins at t.
func three(t time.Time) *inSync {
	ids := []metadata.BrokerID{1, 2, 3}
	return newInSync(&metadata.Partition{Replicas: ids, ISR: ids, LeaderEpoch: 4, PartitionEpoch: 5}, 1, 100, t)
}

func anybody(metadata.BrokerID, metadata.BrokerEpoch) bool { return true }

// TestHighWatermarkWaitsForEveryInSyncReplica: also for one that has said nothing yet in this
// epoch.
func TestHighWatermarkWaitsForEveryInSyncReplica(t *testing.T) {
	now := time.Unix(0, 0)
	x := three(now)
	x.noteFetch(2, 7, 120, 130, now)
	if hw := x.highWatermark(130, 1, now, lag, anybody); hw != -1 {
		t.Fatalf("high watermark %d without a word of replica 3", hw)
	}
	x.noteFetch(3, 7, 110, 130, now)
	if hw := x.highWatermark(130, 1, now, lag, anybody); hw != 110 {
		t.Fatalf("high watermark %d, replica 3 has 110", hw)
	}
	if hw := x.highWatermark(105, 1, now, lag, anybody); hw != 105 {
		t.Fatalf("high watermark %d, the leader's disk has 105", hw)
	}
}

// TestLaggardLeavesAndReturns: who lacks something for longer than the lag leaves, holds the high
// watermark back until Postgres has agreed, and joins again only at the high watermark and beyond
// the start of the epoch.
func TestLaggardLeavesAndReturns(t *testing.T) {
	now := time.Unix(0, 0)
	x := three(now)
	x.noteFetch(2, 7, 100, 100, now)
	x.noteFetch(3, 7, 100, 100, now)
	if _, ok := x.propose(100, 1, now.Add(time.Hour), lag, anybody); ok {
		t.Fatal("replicas that have everything leave an idle partition")
	}

	// Replica 3 does not fetch what is appended.
	x.noteAppend(110, now)
	x.noteFetch(2, 7, 110, 110, now)
	if _, ok := x.propose(100, 1, now.Add(lag), lag, anybody); ok {
		t.Fatal("replica 3 is out before its time")
	}
	now = now.Add(lag + 1)
	isr, ok := x.propose(100, 1, now, lag, anybody)
	if !ok || !slices.Equal(isr, []metadata.BrokerID{1, 2}) {
		t.Fatal(isr, ok)
	}

	// Postgres is asked to take it out, and has not answered yet.
	c := x.begin(metadata.TopicPartition{}, isr, false)
	if c.PartitionEpoch != 5 || c.LeaderEpoch != 4 || len(c.ISR) != 2 || c.ISR[0].Epoch != -1 || c.ISR[1].Epoch != 7 {
		t.Fatalf("%+v", c)
	}
	if hw := x.highWatermark(110, 1, now, lag, anybody); hw != 100 {
		t.Fatalf("high watermark %d before Postgres has agreed", hw)
	}
	if _, ok := x.propose(100, 1, now, lag, anybody); ok {
		t.Fatal("two changes at once")
	}

	x.adopt(&metadata.Partition{Replicas: []metadata.BrokerID{1, 2, 3}, ISR: isr, PartitionEpoch: 6}, now)
	if hw := x.highWatermark(110, 1, now, lag, anybody); hw != 110 {
		t.Fatalf("high watermark %d without replica 3", hw)
	}
	if !x.shrinks(isr) || x.grows(isr) { // also when the image was faster than the answer
		t.Error("one has left, and nobody has joined")
	}

	// Replica 3 comes back as another process, and catches up.
	x.noteFetch(3, 8, 105, 110, now)
	if _, ok := x.propose(110, 1, now, lag, anybody); ok {
		t.Fatal("replica 3 joins below the high watermark")
	}
	x.noteFetch(3, 8, 110, 110, now)
	notThisOne := func(_ metadata.BrokerID, e metadata.BrokerEpoch) bool { return e != 8 }
	if _, ok := x.propose(110, 1, now, lag, notThisOne); ok {
		t.Fatal("a replica joins that is not eligible")
	}
	isr, ok = x.propose(110, 1, now, lag, anybody)
	if !ok || !slices.Equal(isr, []metadata.BrokerID{1, 2, 3}) {
		t.Fatal(isr, ok)
	}

	// Postgres is asked to take it in. Older states that arrive meanwhile are no answer.
	x.begin(metadata.TopicPartition{}, isr, false)
	if x.shrinks(isr) || !x.grows(isr) {
		t.Error("one has joined, and nobody has left")
	}
	x.noteAppend(120, now)
	if hw := x.highWatermark(120, 1, now, lag, anybody); hw != 110 {
		t.Fatalf("high watermark %d: replica 3 may be in the ISR already", hw)
	}
	x.adopt(&metadata.Partition{Replicas: isr, ISR: []metadata.BrokerID{1, 2}, PartitionEpoch: 6}, now)
	if x.pending == nil {
		t.Fatal("a state that is known already says nothing of the change under way")
	}
	x.adopt(&metadata.Partition{Replicas: isr, ISR: []metadata.BrokerID{1}, PartitionEpoch: 5}, now)
	if len(x.committed) != 2 {
		t.Fatal("an older state was taken")
	}

	x.abandon()
	if isr, ok := x.propose(110, 1, now, lag, anybody); !ok || len(isr) != 3 {
		t.Fatal("a refused change is not proposed again", isr, ok)
	}
}

// TestAFollowerFasterThanTheLeadersWord: it has fetched and acknowledged a batch before the append
// has noted that there is one. The partition is quiet then, and the follower does not ask again.
func TestAFollowerFasterThanTheLeadersWord(t *testing.T) {
	now := time.Unix(0, 0)
	x := three(now)
	x.noteFetch(2, 7, 110, 110, now)
	x.noteFetch(3, 7, 100, 110, now)
	x.noteAppend(110, now)
	if isr, ok := x.propose(100, 1, now.Add(time.Hour), lag, anybody); !ok ||
		!slices.Equal(isr, []metadata.BrokerID{1, 2}) {
		t.Fatal(isr, ok)
	}
}

// TestWhoMayNotJoinDoesNotHoldBack: a replica whose broker was fenced and that has left the ISR is
// waited for no longer, however short ago it had everything.
func TestWhoMayNotJoinDoesNotHoldBack(t *testing.T) {
	now := time.Unix(0, 0)
	all := []metadata.BrokerID{1, 2, 3}
	x := newInSync(&metadata.Partition{Replicas: all, ISR: all, PartitionEpoch: 1}, 1, 100, now)
	for _, id := range all[1:] {
		x.noteFetch(id, 7, 100, 100, now)
	}
	x.adopt(&metadata.Partition{Replicas: all, ISR: []metadata.BrokerID{1, 3}, PartitionEpoch: 2}, now)
	x.noteAppend(110, now)
	x.noteFetch(3, 7, 110, 110, now)
	if hw := x.highWatermark(110, 2, now, lag, anybody); hw != 100 {
		t.Fatal("broker 2 may join again and is not waited for", hw)
	}
	withoutTwo := func(id metadata.BrokerID, _ metadata.BrokerEpoch) bool { return id != 2 }
	if hw := x.highWatermark(110, 2, now, lag, withoutTwo); hw != 110 {
		t.Fatal("broker 2 is gone and holds the high watermark back", hw)
	}
}

// TestARestartedReplicaIsNotWaitedForWhileItCopies: it had everything a moment before it went, and
// lacks much. Acknowledgements wait for it from when it is about to reach the log's end: else it
// never would.
func TestARestartedReplicaIsNotWaitedForWhileItCopies(t *testing.T) {
	now := time.Unix(0, 0)
	all := []metadata.BrokerID{1, 2}
	x := newInSync(&metadata.Partition{Replicas: all, ISR: all, PartitionEpoch: 1}, 1, 100, now)
	x.noteFetch(2, 7, 100, 100, now)
	x.noteAppend(900, now)
	x.noteFetch(2, 8, 40, 900, now) // before this leader knows that it is out
	x.adopt(&metadata.Partition{Replicas: all, ISR: all[:1], PartitionEpoch: 2}, now)
	for _, c := range []struct {
		process         metadata.BrokerEpoch
		offset, end, hw int64
	}{
		{8, 50, 1000, 1000}, {8, 800, 1100, 1100}, {8, 1099, 1200, 1200}, // it copies
		{8, 1200, 1300, 1200},                      // it has all that was there when it asked last
		{9, 100, 1400, 1400}, {9, 110, 1500, 1500}, // another restart, with a lost disk
	} {
		x.noteFetch(2, c.process, c.offset, c.end, now)
		if hw := x.highWatermark(c.end, 1, now, lag, anybody); hw != c.hw {
			t.Errorf("%+v: high watermark %d", c, hw)
		}
	}
}

// TestNoMemberBelowTheStartOfTheEpoch: with a high watermark that is not known yet, reaching it
// proves nothing.
func TestNoMemberBelowTheStartOfTheEpoch(t *testing.T) {
	now := time.Unix(0, 0)
	x := newInSync(&metadata.Partition{Replicas: []metadata.BrokerID{1, 2}, ISR: []metadata.BrokerID{1}}, 1, 100, now)
	x.noteFetch(2, 7, 90, 100, now)
	if isr, ok := x.propose(50, 1, now, lag, anybody); ok {
		t.Fatal(isr)
	}
}

// TestWhoWouldLeaveDoesNotJoin: below min.insync.replicas the high watermark stands still, and a
// replica that fetches no more has reached it all the same.
func TestWhoWouldLeaveDoesNotJoin(t *testing.T) {
	now := time.Unix(0, 0)
	x := newInSync(&metadata.Partition{Replicas: []metadata.BrokerID{1, 2}, ISR: []metadata.BrokerID{1}}, 1, 100, now)
	x.noteFetch(2, 7, 100, 100, now)
	x.noteAppend(110, now)
	if isr, ok := x.propose(100, 1, now.Add(lag), lag, anybody); !ok || len(isr) != 2 {
		t.Fatal("it has all that was there a moment ago", isr, ok)
	}
	if isr, ok := x.propose(100, 1, now.Add(lag+1), lag, anybody); ok {
		t.Fatal("it would leave at once", isr)
	}
}

// TestStrictMinISR: below min.insync.replicas the high watermark stands (KIP-966).
func TestStrictMinISR(t *testing.T) {
	now := time.Unix(0, 0)
	x := newInSync(&metadata.Partition{Replicas: []metadata.BrokerID{1, 2}, ISR: []metadata.BrokerID{1}}, 1, 100, now)
	if hw := x.highWatermark(110, 2, now.Add(time.Hour), lag, anybody); hw != -1 {
		t.Fatal(hw)
	}
	if hw := x.highWatermark(110, 1, now.Add(time.Hour), lag, anybody); hw != 110 {
		t.Fatal(hw)
	}
	alone := newInSync(&metadata.Partition{Replicas: []metadata.BrokerID{1}, ISR: []metadata.BrokerID{1}}, 1, 100, now)
	if hw := alone.highWatermark(110, 2, now, lag, anybody); hw != 110 {
		t.Fatal("a topic with one replica cannot have two in sync", hw)
	}
}

// A replica that a reassignment adds is looked for in every new state, though the partition does
// not count as short of it.
func TestOutside(t *testing.T) {
	s := &metadata.Partition{Replicas: []metadata.BrokerID{1, 2, 3}, ISR: []metadata.BrokerID{1, 2},
		Adding: []metadata.BrokerID{3}, PartitionEpoch: 1}
	x := newInSync(s, 1, 0, time.Now())
	if !x.anyOutside() || x.replicas != 2 {
		t.Errorf("outside %v, %d replicas", x.anyOutside(), x.replicas)
	}
	s.ISR = []metadata.BrokerID{1, 2, 3}
	s.PartitionEpoch = 2
	if x.adopt(s, time.Now()); x.anyOutside() {
		t.Error("all are in sync")
	}
}

// TestNothingIsCommittedWhileOthersAreEligible: who may be elected cleanly must have all that is
// committed, even if this leader takes its ISR for large enough. It asks for the same ISR again,
// which ends their eligibility.
func TestNothingIsCommittedWhileOthersAreEligible(t *testing.T) {
	now := time.Unix(0, 0)
	x := newInSync(&metadata.Partition{Replicas: []metadata.BrokerID{1, 2}, ISR: []metadata.BrokerID{1},
		ELR: []metadata.BrokerID{2}, PartitionEpoch: 5}, 1, 100, now)
	if hw := x.highWatermark(110, 1, now, lag, anybody); hw != -1 {
		t.Fatalf("high watermark %d", hw)
	}
	if isr, ok := x.propose(100, 2, now, lag, anybody); ok {
		t.Fatalf("asks for %v, which are too few", isr)
	}
	isr, ok := x.propose(100, 1, now, lag, anybody)
	if !ok || !slices.Equal(isr, []metadata.BrokerID{1}) {
		t.Fatal(isr, ok)
	}
	x.begin(metadata.TopicPartition{}, isr, false)
	if x.grows(isr) || x.shrinks(isr) {
		t.Error("the same replicas count as a change of them")
	}
	x.adopt(&metadata.Partition{Replicas: []metadata.BrokerID{1, 2}, ISR: isr, PartitionEpoch: 6}, now)
	if hw := x.highWatermark(110, 1, now, lag, anybody); hw != 110 {
		t.Fatalf("high watermark %d", hw)
	}
}
