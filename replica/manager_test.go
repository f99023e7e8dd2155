package replica

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/metadata"
)

func TestANewPartitionLeadsAndAcknowledgesWhatIsDurable(t *testing.T) {
	store := &ledger{}
	m, _, id := start(t, store)
	m.Apply(image(id, 3, uuid.Nil, nil))
	p := leading(t, m, id, 3)
	mustAppend(t, p)
	if !m.Waiters().Await(t.Context(), 10*time.Second, []metadata.TopicPartition{p.Key()},
		func() bool { ok, _ := p.Acked(2, -1, p.LeaderEpoch()); return ok }) {
		t.Fatal("the batch was never acknowledged")
	}
	if p.Log().Durable() < 2 || p.Offsets().HighWatermark != 2 || store.assigned.Load() != 1 {
		t.Fatalf("durable %d, offsets %+v, assigned %d times", p.Log().Durable(), p.Offsets(), store.assigned.Load())
	}
	for epoch, want := range map[int32]error{-1: nil, 3: nil, 2: kerr.FencedLeaderEpoch, 4: kerr.UnknownLeaderEpoch} {
		if err := p.CheckLeader(epoch); !errors.Is(err, want) {
			t.Errorf("epoch %d: %v, want %v", epoch, err, want)
		}
	}
}

// TestAFullDirectoryIsNotTheOnlyOne: the one with the fewest logs has no room for a new one.
func TestAFullDirectoryIsNotTheOnlyOne(t *testing.T) {
	full, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
		FS: vfs.Hooked(func(op vfs.Op) error {
			if op.Kind == vfs.Mkdir && strings.HasSuffix(op.Path, "-0") {
				return syscall.ENOSPC
			}
			return nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	other := openDir(t, t.TempDir())
	defer other.Close()
	m := newManager(t, &ledger{}, full, other)
	defer m.Close()
	id := uuid.New()
	m.Apply(image(id, 0, uuid.Nil, nil))
	if leading(t, m, id, 0); !other.Has("t-0") {
		t.Error("the log is nowhere")
	}
}

// Records that were taken before Postgres knows the directory could vanish with the disk and nobody
// would notice.
func TestNothingIsLedBeforePostgresKnowsTheDirectory(t *testing.T) {
	store := &ledger{}
	store.down.Store(true)
	m, _, id := start(t, store)
	m.Apply(image(id, 0, uuid.Nil, nil))
	eventually(t, "the log",
		func() bool { _, err := m.Partition(metadata.TopicPartition{TopicID: id}); return err == nil })
	if p, _ := m.Partition(metadata.TopicPartition{TopicID: id}); p.Leading() {
		t.Fatal("leads while Postgres is down")
	}
	store.down.Store(false)
	leading(t, m, id, 0)
}

func TestALostLogIsOfflineNeverEmpty(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path)
	m := newManager(t, &ledger{}, d)
	m.Apply(image(id, 0, uuid.Nil, nil))
	mustAppend(t, leading(t, m, id, 0))
	m.Close()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(path, "t-0")); err != nil {
		t.Fatal(err)
	}

	d = openDir(t, path)
	defer d.Close()
	lost := &ledger{}
	m = newManager(t, lost, d)
	defer m.Close()
	m.Apply(image(id, 1, d.ID(), nil))
	eventually(t, "KAFKA_STORAGE_ERROR", func() bool {
		_, err := m.Partition(metadata.TopicPartition{TopicID: id})
		return errors.Is(err, kerr.KafkaStorageError)
	})
	eventually(t, "the loss to be recorded", func() bool { return lost.lost.Load() == 1 })
	if d.Len() != 0 {
		t.Fatalf("made %d logs", d.Len())
	}

	// An unclean election gives the lost log up.
	m.Apply(image(id, 2, uuid.Nil, func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
	mustAppend(t, leading(t, m, id, 2))
}

func TestAnUncleanLeaderRebuildsOnceAndOnlyThenLeads(t *testing.T) {
	store := &ledger{}
	store.down.Store(true)
	m, d, id := start(t, store)
	recovering := func(p *metadata.Partition) {
		p.Recovery = metadata.Recovering
		p.LogStartOffset = 7
	}
	m.Apply(image(id, 5, d.ID(), recovering))
	eventually(t, "the reset", func() bool {
		p, err := m.Partition(metadata.TopicPartition{TopicID: id})
		return err == nil && p.Log().End() == 7
	})
	if p, _ := m.Partition(metadata.TopicPartition{TopicID: id}); p.Leading() {
		t.Fatal("leads before Postgres knows that it is rebuilt")
	}
	store.down.Store(false)
	p := leading(t, m, id, 5)
	mustAppend(t, p)
	m.Apply(image(id, 5, d.ID(), func(p *metadata.Partition) { recovering(p); p.PartitionEpoch++ })) // a late image
	m.Apply(image(id, 6, d.ID(), func(p *metadata.Partition) { p.LogStartOffset = 7 }))
	if p := leading(t, m, id, 6); p.Log().End() != 9 || store.recovered.Load() != 1 {
		t.Fatalf("log end %d, recovered %d times", p.Log().End(), store.recovered.Load())
	}
}

// A leader that was fenced while it rebuilt is elected again in another epoch: what it wanted to
// record for the old one must not hold it up.
func TestRebuildingBeginsAgainInTheNextEpoch(t *testing.T) {
	store := &ledger{}
	store.fenced.Store(5)
	m, d, id := start(t, store)
	recovering := func(p *metadata.Partition) { p.Recovery = metadata.Recovering }
	m.Apply(image(id, 5, d.ID(), recovering))
	eventually(t, "the refusal", func() bool { return store.refused.Load() > 0 })
	m.Apply(image(id, 6, d.ID(), func(p *metadata.Partition) { recovering(p); p.Leader = metadata.NoBroker }))
	m.Apply(image(id, 7, d.ID(), recovering))
	mustAppend(t, leading(t, m, id, 7))
}

// yields is a Store that passes on in which leader epoch a partition is given to another broker.
type yields struct {
	ledger
	epochs chan int32
}

func (s *yields) YieldPartition(_ context.Context, _ metadata.TopicPartition, _ metadata.BrokerID,
	leaderEpoch int32) error {
	s.epochs <- leaderEpoch
	return nil
}

// TestWhoCannotOpenALogLetsOthersLead: a topic is made, and its leader has no room for the log. The
// other replicas have.
func TestWhoCannotOpenALogLetsOthersLead(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path)
	defer d.Close()
	store := &yields{epochs: make(chan int32, 100)}
	m := newManager(t, store, d)
	defer m.Close()
	if err := os.WriteFile(filepath.Join(path, "t-0"), nil, 0o600); err != nil { // it is in the way
		t.Fatal(err)
	}
	m.Apply(image(id, 3, uuid.Nil, withFollower))
	select {
	case epoch := <-store.epochs:
		if epoch != 3 {
			t.Errorf("the leadership of epoch %d is given up", epoch)
		}
	case <-time.After(10 * time.Second):
		t.Error("the partition has no leader that works, although another replica is in sync")
	}
}

// TestAMoveThatFailsAtItsEndLetsOthersLead: the old disk takes no more changes when its log is to
// be removed. Nobody may write to either log until the broker is started again.
func TestAMoveThatFailsAtItsEndLetsOthersLead(t *testing.T) {
	from, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
		FS: vfs.Hooked(func(op vfs.Op) error {
			if op.Kind == vfs.Rename && strings.HasSuffix(op.Path, "-0") {
				return syscall.EROFS
			}
			return nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to := openDir(t, t.TempDir())
	defer to.Close()
	store := &yields{epochs: make(chan int32, 100)}
	m := newManager(t, store, from, to)
	defer m.Close()

	id := uuid.New()
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	m.Apply(image(id, 0, from.ID(), func(p *metadata.Partition) { withFollower(p); p.PartitionEpoch++ }))
	eventually(t, "the move to begin", func() bool { return p.movable(to) == nil })
	if err := m.Move(p.Key(), to); err != nil {
		t.Fatal(err)
	}
	select {
	case <-store.epochs:
	case <-time.After(10 * time.Second):
		t.Error("the partition has no leader that works, although another replica is in sync")
	}
}

// A topic was made while the disk was full, say. Nothing changes in the metadata when there is room
// again.
func TestALogThatCannotBeOpenedIsTriedAgain(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path)
	defer d.Close()
	m := newManager(t, &ledger{}, d)
	defer m.Close()
	inTheWay := filepath.Join(path, "t-0")
	if err := os.WriteFile(inTheWay, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	m.Apply(image(id, 0, uuid.Nil, nil))
	eventually(t, "KAFKA_STORAGE_ERROR", func() bool {
		_, err := m.Partition(metadata.TopicPartition{TopicID: id})
		return errors.Is(err, kerr.KafkaStorageError)
	})
	if err := os.Remove(inTheWay); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, leading(t, m, id, 0))
}

// withFollower gives the partition of image a second replica, on broker 2.
func withFollower(p *metadata.Partition) {
	p.Replicas = append(p.Replicas, 2)
	p.ISR = append(p.ISR, 2)
	p.Dirs = append(p.Dirs, uuid.Nil)
}

// TestAWriteThatHangsKeepsNoOtherPartitionInService: a disk fails while it has yet to answer some
// writes. Clients of all its partitions hear of it at once.
func TestAWriteThatHangsKeepsNoOtherPartitionInService(t *testing.T) {
	m, d, id := start(t, &ledger{})
	im := image(id, 0, uuid.Nil, nil)
	addPartition(im.Topics[id])
	m.Apply(im)
	for _, p := range im.Topics[id].Partitions {
		leadingOne(t, m, p.TopicPartition, 0).mu.Lock() // as a write does
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Fail(d.ID(), kerr.KafkaStorageError)
	}()
	for _, p := range im.Topics[id].Partitions {
		eventually(t, "the failure", func() bool { _, err := m.Partition(p.TopicPartition); return err != nil })
	}
	for _, p := range *m.partitions.Load() {
		p.mu.Unlock()
	}
	<-done
}

// withOneOutside gives the partition of image two more replicas, on brokers 2 and 3, of which the
// latter is not in sync.
func withOneOutside(p *metadata.Partition) {
	withFollower(p)
	p.Replicas = append(p.Replicas, 3)
	p.Dirs = append(p.Dirs, uuid.Nil)
}

// Without it consumers could read nothing until all that are in sync have been heard of, and with
// fewer than min.insync.replicas never.
func TestTheHighWatermarkIsRememberedOverARestart(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	for epoch := range int32(3) {
		d := openDir(t, path)
		m := newManager(t, &ledger{}, d)
		m.Apply(image(id, epoch, uuid.Nil, withFollower))
		p := leading(t, m, id, epoch)
		if hw := p.Offsets().HighWatermark; hw != 2*int64(epoch) {
			t.Fatalf("starts with the high watermark %d after %d restarts", hw, epoch)
		}

		mustAppend(t, p)
		end := p.Log().End()
		if err := p.ReplicaFetched(2, 7, epoch, end, time.Now()); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the high watermark", func() bool { return p.Offsets().HighWatermark == end })
		m.Close()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}

		saved, err := os.ReadFile(filepath.Join(path, "replication-offset-checkpoint"))
		if want := fmt.Sprintf("0\n1\nt 0 %d\n", end); err != nil || string(saved) != want {
			t.Fatalf("%q, %v, want %q", saved, err, want)
		}
	}
}

// What grows again after a truncation is not what was acknowledged before it.
func TestAHighWatermarkThatFallsIsSavedAtOnce(t *testing.T) {
	path := t.TempDir()
	id := uuid.New()
	d := openDir(t, path)
	defer d.Close()
	m := newManager(t, &ledger{}, d)
	defer m.Close()
	m.Apply(image(id, 0, uuid.Nil, nil))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	mustAppend(t, p)
	eventually(t, "the high watermark", func() bool { return p.Offsets().HighWatermark == 4 })
	m.Apply(image(id, 1, d.ID(), func(s *metadata.Partition) { withFollower(s); s.Leader = 2 }))
	eventually(t, "the resignation", func() bool { return p.LeaderEpoch() == 1 })
	if err := p.diverge(1, commitlog.EpochEntry{Epoch: 0, StartOffset: 2}); err != nil {
		t.Fatal(err)
	}
	if saved, err := os.ReadFile(filepath.Join(path,
		"replication-offset-checkpoint")); string(saved) != "0\n1\nt 0 2\n" {
		t.Fatalf("%q, %v", saved, err)
	}
}

// The broker is alive and its fetches are remembered; the log is gone.
func TestAReplicaWhoseDirectoryIsOfflineMayNotJoin(t *testing.T) {
	m, _, id := start(t, &ledger{})
	dir := uuid.New()
	for _, c := range []struct {
		dirs []metadata.DirID
		want bool
	}{{[]metadata.DirID{dir}, true}, {[]metadata.DirID{uuid.New()}, false}} {
		im := image(id, 0, uuid.Nil, func(p *metadata.Partition) { withFollower(p); p.Dirs[1] = dir })
		im.Brokers = map[metadata.BrokerID]*metadata.Broker{2: {ID: 2, Epoch: 7, Dirs: c.dirs}}
		m.Apply(im)
		p := leading(t, m, id, 0)
		if got := p.eligible(2, 7); got != c.want {
			t.Errorf("log directories %v: eligible %v", c.dirs, got)
		}
		if p.eligible(2, 6) || p.eligible(3, 7) {
			t.Error("an earlier process, or a stranger, is eligible")
		}
	}
}

// What it says is about a log that was cut since.
func TestAFetchOfAnEarlierLeaderEpochAcknowledgesNothing(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 3, uuid.Nil, withFollower))
	p := leading(t, m, id, 3)
	mustAppend(t, p)
	if err := p.ReplicaFetched(2, 7, 2, 2, time.Now()); !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Fatal(err)
	}
	eventually(t, "the leader's own disk", func() bool { return p.Log().Durable() == 2 })
	if hw := p.Offsets().HighWatermark; hw != 0 {
		t.Fatalf("high watermark %d", hw)
	}
}

// A follower that has everything does not ask again because a producer sent something twice, and
// stays in sync.
func TestWhatIsSentAgainMakesNobodyLate(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	b := record.NewBuilder()
	b.ProducerID = 1
	b.ProducerEpoch = 0
	b.BaseSequence = 0
	sent := b.Add(1, []byte("k"), []byte("v")).Build()
	for _, duplicate := range []bool{false, true} {
		if a, err := p.Append(sent, -1, time.Now()); err != nil || a.Duplicate != duplicate {
			t.Fatalf("%+v, %v", a, err)
		}
		if !duplicate {
			if err := p.ReplicaFetched(2, 7, 0, 1, time.Now()); err != nil {
				t.Fatal(err)
			}
		}
	}
	if c, ok := p.proposeISR(time.Now().Add(time.Hour)); ok {
		t.Errorf("the in-sync replicas are to become %+v", c.ISR)
	}
}

// A follower may lack what only the leader has on disk.
func TestTheHighWatermarkWaitsForEveryInSyncReplica(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	eventually(t, "the leader's own disk", func() bool { ok, _ := p.Acked(2, 1, p.LeaderEpoch()); return ok })
	if ok, _ := p.Acked(2, -1, p.LeaderEpoch()); ok || p.Offsets().HighWatermark != 0 {
		t.Fatal("acknowledged without the follower")
	}
}

// A replica that was about to join dies. The others have the last record, and no other one may ever
// come.
func TestWhoDiesOutsideTheISRIsWaitedForNoLonger(t *testing.T) {
	m, d, id := start(t, &ledger{})
	apply := func(fenced bool) {
		im := image(id, 0, uuid.Nil, withOneOutside)
		im.Brokers = map[metadata.BrokerID]*metadata.Broker{self: {ID: self, Epoch: 7, Dirs: []metadata.DirID{d.ID()}},
			2: {ID: 2, Epoch: 7}, 3: {ID: 3, Epoch: 7, Fenced: fenced}}
		m.Apply(im)
	}
	apply(false)
	p := leading(t, m, id, 0)
	fetched := func(broker metadata.BrokerID, offset int64) {
		t.Helper()
		if err := p.ReplicaFetched(broker, 7, 0, offset, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	highWatermark := func(want int64) {
		t.Helper()
		eventually(t, fmt.Sprint("the high watermark ", want), func() bool { return p.Offsets().HighWatermark == want })
	}

	mustAppend(t, p)
	fetched(2, 2)
	fetched(3, 0)
	highWatermark(2)
	mustAppend(t, p)
	fetched(2, 4)
	highWatermark(4)

	// Broker 3 has all that there was when it asked last: it is about to join.
	fetched(3, 2)
	mustAppend(t, p)
	fetched(2, 6)
	eventually(t, "the leader's own disk", func() bool { return p.Log().Durable() == 6 })
	if hw := p.Offsets().HighWatermark; hw != 4 {
		t.Fatalf("high watermark %d: broker 3 is not waited for", hw)
	}

	apply(true)
	highWatermark(6)
}

// Clients that a leader sends on find its successor leading: until it does it follows, and this
// leader goes on.
func TestALeaderWaitsForItsSuccessor(t *testing.T) {
	m, d, id := start(t, &ledger{})
	succeeded := func(epoch int32) time.Duration {
		began := time.Now()
		m.Apply(image(id, epoch, d.ID(), func(p *metadata.Partition) { withFollower(p); p.Leader = 2 }))
		eventually(t, "the resignation", func() bool { return m.HandedOver() })
		return time.Since(began)
	}
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	leading(t, m, id, 0).Watch(2, "a fetch session", func() {})
	if took := succeeded(1); took < handOverWait {
		t.Fatalf("resigned after %v, while its successor followed", took)
	}
	m.Apply(image(id, 2, d.ID(), withFollower))
	p := leading(t, m, id, 2)
	ended := make(chan struct{})
	go func() { p.handOver(t.Context(), 2); close(ended) }()
	p.Unwatch(2, "another session")
	p.Unwatch(2, "a fetch session")
	<-ended
	p.handOver(t.Context(), 2) // nobody to wait for
}

// A metadata database that lost its last elections would have two histories under one leader epoch.
func TestALeaderEpochThatIsOverIsNotLed(t *testing.T) {
	m, d, id := start(t, &ledger{})
	m.Apply(image(id, 5, uuid.Nil, nil))
	mustAppend(t, leading(t, m, id, 5))
	m.Apply(image(id, 3, d.ID(), nil))
	eventually(t, "KAFKA_STORAGE_ERROR", func() bool {
		_, err := m.Partition(metadata.TopicPartition{TopicID: id})
		return errors.Is(err, kerr.KafkaStorageError)
	})
	m.Apply(image(id, 6, d.ID(), nil))
	mustAppend(t, leading(t, m, id, 6))
}

// The offset of a record that was cut off is reached again, by others.
func TestNothingIsAcknowledgedThatAnotherLeaderMayHaveCutOff(t *testing.T) {
	m, d, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, nil))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	m.Apply(image(id, 1, d.ID(), nil))
	leading(t, m, id, 1)
	eventually(t, "an acknowledgement by the same leader in its next epoch",
		func() bool { ok, err := p.Acked(2, -1, 0); return ok && err == nil })
	m.Apply(image(id, 2, d.ID(), func(p *metadata.Partition) { withFollower(p); p.Leader = 2 }))
	eventually(t, "the resignation", func() bool { return !p.Leading() })
	m.Apply(image(id, 3, d.ID(), nil))
	leading(t, m, id, 3)
	if ok, err := p.Acked(2, -1, 1); ok || !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Fatal(ok, err)
	}
}

// The metadata database went back to a time before the last elections: its leader epochs are over
// for the log. The leader has them go on from what the log has.
func TestLeaderEpochsGoOnWhereTheLogIs(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path)
	store := &ledger{}
	id := uuid.New()
	before := newManager(t, store, d)
	before.Apply(image(id, 9, uuid.Nil, nil))
	mustAppend(t, leading(t, before, id, 9))
	before.Close()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDir(t, path)
	defer d.Close()
	m := newManager(t, store, d)
	defer m.Close()
	m.Apply(image(id, 3, d.ID(), nil))
	eventually(t, "a later leader epoch to be asked for", func() bool { return store.known.Load() == 9 })
	m.Apply(image(id, 10, d.ID(), nil))
	mustAppend(t, leading(t, m, id, 10))
}
