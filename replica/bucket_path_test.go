package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/config"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

func TestAcksOneWaitsForTheBucket(t *testing.T) {
	m, d, id := start(t, &ledger{})
	im := image(id, 0, uuid.Nil, nil)
	im.Topics[id].Configs = map[string]string{"varve.replication.path": "bucket", "remote.storage.enable": "true"}
	m.Apply(im)
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	eventually(t, "the sync of "+d.Path(), func() bool { return p.Log().Durable() == 2 })
	for _, u := range []bucketpath.Update{{Stored: 2}, {Stored: 2, Opened: true}} {
		p.BucketPath().Update(u)
		if acked, err := p.Acked(2, 1, 0); acked != u.Opened || err != nil {
			t.Errorf("after %+v: acknowledged %t, %v", u, acked, err)
		}
	}

	p.BucketPath().Update(bucketpath.Update{Evicted: true})
	if _, err := p.Append(batch(), 1, time.Now()); !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("an evicted cluster's producer gets %v", err)
	}
}

func TestOnlyTheLatestPointersAreFollowed(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 1, uuid.Nil, func(p *metadata.Partition) { p.Leader = 2 }))
	key := metadata.TopicPartition{TopicID: id}
	x := &following{p: (*m.partitions.Load())[key], epoch: 1}
	eventually(t, "following", func() bool { return x.p.followsIn(1) })
	s := &fetchSession{f: newFetcher(m, fetcherID{leader: 2}), dirty: map[metadata.TopicPartition]bool{}}
	first, second := batch(), batch()
	first.SetLeaderEpoch(1)
	second.SetLeaderEpoch(1)
	second.SetBaseOffset(2)

	for i, c := range []struct {
		meanwhile func()
		batches   [][]byte
		end       int64
	}{
		{func() { s.f.parts[key] = &following{p: x.p, epoch: 2} }, [][]byte{first}, 0},
		{func() { s.ask(key) }, [][]byte{first}, 0},
		{func() {}, [][]byte{nil, second}, 0},
		{func() {}, [][]byte{first, slices.Concat(first, second)}, 4},
	} {
		s.f.parts[key], s.gathering = x, nil
		s.gather(t.Context(), x, make([]bucketpath.Pointer, len(c.batches)), 0)
		c.meanwhile()
		s.gathering.batches = c.batches
		if s.finishRead(t.Context(), s.gathering, time.Now()); x.p.Log().End() != c.end {
			t.Fatalf("case %d: the log ends at %d", i, x.p.Log().End())
		}
	}
}

func TestASlowBucketLeavesTheISRWhole(t *testing.T) {
	w := newSimWorld(simSetup{brokers: 3, replicas: 3, minISR: 2, trouble: noTrouble, bucket: true}, false)
	w.goWell(3, false)
	leader := w.hosts[0].process
	leader.produce(true)
	w.hosts[1].process.copyMore()
	if c, due := leader.role.propose(leader.facts(), w.now.Add(2*simLag)); due {
		t.Errorf("the leader proposes %v", c.ISR)
	}
}

// A clean stop has left the bucket in the ISR of a direct topic.
func TestNothingIsAcknowledgedBeforeTheBucketHasLeftTheISR(t *testing.T) {
	postgres := make(silent, 1)
	d := openDir(t, t.TempDir())
	m := configured(t, nil, Config{Dirs: []*commitlog.Dir{d}, ISR: postgres,
		Epoch: func() metadata.BrokerEpoch { return 1 }})
	defer d.Close()
	defer m.Close()

	id := uuid.New()
	m.Apply(image(id, 0, uuid.Nil, func(p *metadata.Partition) { p.BucketInSync = true }))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	eventually(t, "the sync", func() bool { return p.Log().Durable() == 2 })
	<-postgres
	for _, acks := range []int16{1, -1} {
		if acked, err := p.Acked(2, acks, 0); acked || err != nil {
			t.Errorf("acks=%d: acknowledged %t, %v", acks, acked, err)
		}
	}

	m.Apply(image(id, 0, uuid.Nil, func(p *metadata.Partition) { p.PartitionEpoch++ }))
	eventually(t, "the acknowledgement", func() bool {
		acked, _ := p.Acked(2, -1, 0)
		return acked
	})
}

// A soleLeader leads in epoch 5 with a log of 10 records, without the bucket in its ISR.
type soleLeader struct {
	machine
	f facts
}

func newSoleLeader(c config.Replication) *soleLeader {
	p := &metadata.Partition{Leader: self, LeaderEpoch: 5, Replicas: []metadata.BrokerID{self},
		ISR: []metadata.BrokerID{self}}
	l := &soleLeader{machine: newMachine(self),
		f: facts{partition: p, end: 10, durable: 10, minISR: 1, replication: c, bucketMayJoin: true}}
	l.mode = modeFollowing
	l.Step(ledEvent{p: p}, l.f, time.Unix(1, 0))
	return l
}

func (l *soleLeader) expect(t *testing.T, u bucketpath.Update, highWatermark int64, joins bool) {
	t.Helper()
	l.noteStored(l.f, u, time.Unix(1, 0))
	change, _ := l.propose(l.f, time.Unix(1, 0))
	if l.hw != highWatermark || change.BucketInSync != joins {
		t.Fatalf("after %+v: high watermark %d, and the proposal %+v", u, l.hw, change)
	}
}

func TestTheBucketJoinsTheISRAsAFollowerDoes(t *testing.T) {
	t.Parallel()
	l := newSoleLeader(config.Replication{ViaBucket: true})
	l.expect(t, bucketpath.Update{LeaderEpoch: 5, Opened: true, Stored: 6}, 6, false)
	l.expect(t, bucketpath.Update{LeaderEpoch: 4, Opened: true, Stored: 10}, 6, false)
	l.expect(t, bucketpath.Update{LeaderEpoch: 5, Stored: 10}, 10, true)

	// Postgres may have added it, so no fallback begins.
	l.f.end, l.f.durable = 12, 12
	l.expect(t, bucketpath.Update{LeaderEpoch: 5, Stalled: true}, 10, false)
	l.followers.abandon()
	l.expect(t, bucketpath.Update{LeaderEpoch: 5, Stalled: true}, 12, false)
}

func TestATopicWithoutAFallbackWaitsEvenIfTheBucketIsNotInSync(t *testing.T) {
	t.Parallel()
	l := newSoleLeader(config.Replication{ViaBucket: true, NoFallback: true})
	l.expect(t, bucketpath.Update{LeaderEpoch: 5, Stalled: true}, 0, false)
}
