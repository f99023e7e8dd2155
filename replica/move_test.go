package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/vfs"
	"varve/internal/config"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
	"varve/metadata"
)

// A dirKeeper is a Store that tells the manager of the directory that it records, as images do.
type dirKeeper struct {
	ledger
	mu   sync.Mutex
	dirs []metadata.DirID // that were told, the newest last
	last metadata.DirAssignment
}

func (s *dirKeeper) AssignDirs(_ context.Context, _ metadata.BrokerID, _ metadata.BrokerEpoch,
	a []metadata.DirAssignment) ([]error, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range a {
		s.dirs = append(s.dirs, x.Dir)
		s.last = x
	}
	return make([]error, len(a)), nil
}

func (s *dirKeeper) told(dir metadata.DirID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.dirs) > 0 && s.dirs[len(s.dirs)-1] == dir
}

// mover is a broker with two log directories that produces to one partition, all the time and one
// numbered record after the other.
type mover struct {
	t     *testing.T
	store *dirKeeper
	m     *Manager
	dirs  []*commitlog.Dir
	id    metadata.TopicID
	p     *Partition
	stop  chan struct{}
	done  sync.WaitGroup
}

// startMover begins in a directory that has to be empty; broker has settings of it, and acked is
// called with the end of what is acknowledged, after that is known.
func startMover(t *testing.T, fs *vfs.FS, root string, settings map[string]string, acked func(end int64)) *mover {
	t.Helper()
	x := &mover{t: t, store: &dirKeeper{}, id: uuid.New(), stop: make(chan struct{})}
	for _, name := range []string{"a", "b"} {
		d, err := commitlog.OpenDir(filepath.Join(root, name), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
			FS: fs})
		if err != nil {
			t.Fatal(err)
		}
		x.dirs = append(x.dirs, d)
	}
	x.m = newMoverManager(t, x.store, settings, x.dirs)
	if fs != nil { // else a power loss takes both directories
		if err := fs.SyncDir(root); err != nil {
			t.Fatal(err)
		}
	}
	x.m.Apply(image(x.id, 0, uuid.Nil, nil))
	x.p = leading(t, x.m, x.id, 0)
	x.m.Apply(image(x.id, 0, x.dirs[0].ID(), nil))
	x.done.Go(func() { x.produce(acked) })
	return x
}

// newMoverManager returns a manager whose topics have small segments.
func newMoverManager(t *testing.T, store completeStore, settings map[string]string, dirs []*commitlog.Dir) *Manager {
	t.Helper()
	broker := brokerWith(t, settings)
	topic := broker().Topic(map[string]string{"internal.segment.bytes": "4000"})
	return NewManager(Config{Self: self, Dirs: dirs, Broker: broker, Store: store,
		Topic: func(map[string]string) *config.Topic { return topic }})
}

// produce appends numbered records until the mover stops. Each waits for its acknowledgement, as
// with acks=all.
func (x *mover) produce(acked func(end int64)) {
	for n := 0; ; n++ {
		select {
		case <-x.stop:
			return
		default:
		}
		b := record.NewBuilder().Add(int64(n), nil, fmt.Appendf(nil, "record %d of a log that moves", n)).Build()
		done, err := x.p.Append(b, -1, time.Now())
		if err != nil {
			x.t.Errorf("record %d: %v", n, err)
			return
		}

		end := done.LastOffset + 1
		if !x.m.Waiters().Await(x.t.Context(), 10*time.Second, []metadata.TopicPartition{x.p.Key()}, func() bool {
			ok, err := x.p.Acked(end, -1, 0)
			return ok || err != nil
		}) {
			x.t.Errorf("record %d is not acknowledged", n)
			return
		}
		if _, err := x.p.Acked(end, -1, 0); err != nil {
			x.t.Errorf("record %d: %v", n, err)
			return
		}
		acked(end)
	}
}

// finish ends the broker.
func (x *mover) finish() {
	x.t.Helper()
	close(x.stop)
	x.done.Wait()
	x.m.Close()
	for _, d := range x.dirs {
		if err := d.Close(); err != nil {
			x.t.Error(err)
		}
	}
}

// checkRecords reads the log from its beginning, and fails unless it has the records from 0 to end.
func checkRecords(t *testing.T, l *commitlog.Log, end int64) {
	t.Helper()
	if l.End() < end {
		t.Fatalf("the log ends at %d, and %d was acknowledged", l.End(), end)
	}
	for at := int64(0); at < end; {
		s, err := l.Read(at, end, 1<<20, true)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range batches(t, s) {
			if err := b.Walk(0, func(r *record.Record) error {
				if want := fmt.Sprintf("record %d of a log that moves", at); string(r.Value) != want {
					return fmt.Errorf("offset %d has %q", at, r.Value)
				}
				at++
				return nil
			}); err != nil {
				t.Fatal(err)
			}
		}
		s.Release()
	}
}

// batches are those of a slice.
func batches(t *testing.T, s commitlog.Slice) (out []record.Batch) {
	t.Helper()
	var data []byte
	for _, p := range s.Pieces {
		if p.File == nil {
			data = append(data, p.Mem...)
			continue
		}
		b := make([]byte, p.Len)
		if _, err := p.File.ReadAt(b, p.Pos); err != nil {
			t.Fatal(err)
		}
		data = append(data, b...)
	}
	for rest := record.Whole(data); len(rest) > 0; {
		var b record.Batch
		var err error
		if b, rest, err = record.Split(rest); err != nil {
			t.Fatal(err)
		}
		out = append(out, b)
	}
	return out
}

// TestALogMovesToAnotherDirectory: while records are produced and read it goes there, back, and
// there again. Producers notice nothing, Postgres hears of each move, and the next start finds it.
func TestALogMovesToAnotherDirectory(t *testing.T) {
	var last int64
	x := startMover(t, nil, t.TempDir(), nil, func(end int64) { last = end })
	for i, to := range []int{1, 0, 1} {
		eventually(t, "some records", func() bool { return x.p.Log().End() > int64(300*(i+1)) })
		if err := x.m.Move(x.p.Key(), x.dirs[to]); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the move", func() bool { return x.p.Log().Dir() == x.dirs[to] && x.store.told(x.dirs[to].ID()) })
		if !x.store.last.Moved {
			t.Error("Postgres takes the log for a new one")
		}
		x.m.Apply(image(x.id, 0, x.dirs[to].ID(), func(p *metadata.Partition) { p.PartitionEpoch = int32(i) + 1 }))
		eventually(t, "the end of the move", func() bool { return x.p.movable(x.dirs[1-to]) == nil })
		checkRecords(t, x.p.Log(), x.p.Offsets().HighWatermark)
	}
	x.finish()

	dirs := []*commitlog.Dir{openDir(t, x.dirs[0].Path()), openDir(t, x.dirs[1].Path())}
	m := newMoverManager(t, x.store, nil, dirs)
	t.Cleanup(func() {
		m.Close()
		_ = dirs[0].Close()
		_ = dirs[1].Close()
	})
	m.Apply(image(x.id, 1, dirs[1].ID(), nil))
	p := leading(t, m, x.id, 1)
	checkRecords(t, p.Log(), last)
	if p.dir() != dirs[1] || dirs[0].Has("t-0") {
		t.Errorf("the log is in %s; the other directory has one: %v", p.dir().Path(), dirs[0].Has("t-0"))
	}
}

// TestAMoveThatIsThrottledIsSeenAndEnds: tools look how far it is, and stop it by asking for the
// directory where the log is. One that a stop of the broker interrupts begins again.
func TestAMoveThatIsThrottledIsSeenAndEnds(t *testing.T) {
	slow := map[string]string{"replica.alter.log.dirs.io.max.bytes.per.second": "1000"}
	x := startMover(t, nil, t.TempDir(), slow, func(int64) {})
	eventually(t, "some records", func() bool { return x.p.Log().Size() > 50_000 })
	begun := func() bool {
		f, ok := x.p.Future()
		return ok && f.Dir == x.dirs[1].Path() && f.Bytes > 0 && f.Lag > 0
	}
	for _, to := range []*commitlog.Dir{x.dirs[1], x.dirs[0], x.dirs[1]} {
		if err := x.m.Move(x.p.Key(), to); err != nil {
			t.Fatal(err)
		}
		if to == x.dirs[1] {
			eventually(t, "a part of the copy", begun)
			continue
		}
		eventually(t, "no copy", func() bool { _, ok := x.p.Future(); return !ok })
	}
	x.finish()

	dirs := []*commitlog.Dir{openDir(t, x.dirs[0].Path()), openDir(t, x.dirs[1].Path())}
	m := newMoverManager(t, x.store, nil, dirs)
	t.Cleanup(func() {
		m.Close()
		_ = dirs[0].Close()
		_ = dirs[1].Close()
	})
	m.Apply(image(x.id, 1, dirs[0].ID(), nil))
	p := leading(t, m, x.id, 1)
	eventually(t, "the move to go on", func() bool { return p.Log().Dir() == dirs[1] })
}

// TestAMoveEndsAfterATruncation: the copy has all that the log has, and more. What the log lost
// goes from it, too, before it takes the place of the log.
func TestAMoveEndsAfterATruncation(t *testing.T) {
	from := openDir(t, t.TempDir())
	to := openDir(t, t.TempDir())
	defer from.Close()
	defer to.Close()
	l, err := from.OpenLog("t-0", uuid.New(), commitlog.DefaultConfig(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if _, err := l.Append(batch(), 0, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	f, err := to.NewFuture(l)
	if err != nil {
		t.Fatal(err)
	}

	unbounded := func(int) error { return nil }
	_, err = copyRest(f, unbounded)
	if err := errors.Join(err, l.TruncateTo(2), f.Name(nil)); err != nil {
		t.Fatal(err)
	}
	if _, err := copyRest(f, unbounded); err != nil {
		t.Fatal(err)
	}
	next, replaced, err := f.Replace(lastStep)
	if err != nil || !replaced || next.End() != 2 {
		t.Fatalf("replaced: %t, %v", replaced, err)
	}
	if err := f.Commit(); err != nil {
		t.Error(err)
	}
}

// TestAReplicaIsMadeWhereItWasWished: kafka-reassign-partitions names the directory before the
// broker has the replica.
func TestAReplicaIsMadeWhereItWasWished(t *testing.T) {
	dirs := []*commitlog.Dir{openDir(t, t.TempDir()), openDir(t, t.TempDir())}
	m := newManager(t, &ledger{}, dirs...)
	t.Cleanup(func() {
		m.Close()
		_ = dirs[0].Close()
		_ = dirs[1].Close()
	})

	id := uuid.New()
	tp := metadata.TopicPartition{TopicID: id}
	m.Apply(image(id, 0, uuid.Nil, func(p *metadata.Partition) {
		p.Leader = 2
		p.Replicas = []metadata.BrokerID{2}
		p.ISR = []metadata.BrokerID{2}
	}))
	if err := m.Move(tp, dirs[1]); !errors.Is(err, kerr.ReplicaNotAvailable) {
		t.Fatal(err)
	}

	m.Apply(image(id, 1, uuid.Nil, nil))
	if p := leading(t, m, id, 1); p.dir() != dirs[1] {
		t.Errorf("the log is in %s", p.dir().Path())
	}
	if err := m.Move(metadata.TopicPartition{TopicID: uuid.New()}, dirs[1]); !errors.Is(err,
		kerr.UnknownTopicOrPartition) {
		t.Error(err)
	}
}

// An acknowledged end is known from the n-th file operation on.
type acknowledged struct {
	n   int
	end int64
}

// TestPowerLossWhileALogMoves cuts the power at many moments of a move, with what was not synced
// lost, kept or torn by chance. The next start has one whole log: it leads with all that was
// acknowledged.
func TestPowerLossWhileALogMoves(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	root := t.TempDir()
	j := crashfs.NewJournal(root)

	var mu sync.Mutex
	var acks []acknowledged
	x := startMover(t, j.FS(), root, nil, func(end int64) {
		mu.Lock()
		defer mu.Unlock()
		acks = append(acks, acknowledged{j.Len(), end})
	})
	eventually(t, "some records", func() bool { return x.p.Log().End() > 150 })
	from := j.Len()
	if err := x.m.Move(x.p.Key(), x.dirs[1]); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the copy to take over", func() bool { return x.p.Log().Dir() == x.dirs[1] })
	tookOver := j.Len()
	eventually(t, "the end of the move", func() bool { return x.store.told(x.dirs[1].ID()) })
	told := j.Len()
	end := x.p.Log().End()
	eventually(t, "some more records", func() bool { return x.p.Log().End() > end+10 })
	to := j.Len()
	x.finish()

	seed := testenv.Seed(t)
	t.Logf("operations %d to %d, the copy took over at %d, and Postgres knew at %d", from, to, tookOver, told)

	step := testenv.Size(max(10, uint64(to-from)/20), 10)
	for n := from; n <= to; n++ {
		if (n < tookOver-20 || n > told) && uint64(n)%step != seed%step {
			continue // there is little to go wrong
		}
		durable := int64(0)
		if i := slices.IndexFunc(acks, func(a acknowledged) bool { return a.n > n }); i > 0 {
			durable = acks[i-1].end
		}
		for way, rng := range []*rand.Rand{nil, rand.New(rand.NewPCG(seed, uint64(n)))} {
			assigned := x.dirs[0].ID()
			if n > told && way == 1 { // else Postgres lost that
				assigned = x.dirs[1].ID()
			}
			path, err := os.MkdirTemp("", "varve-move")
			if err != nil {
				t.Fatal(err)
			}
			if err := j.Crash(n, path, rng); err != nil {
				t.Fatal(err)
			}
			if !t.Run(fmt.Sprintf("operation %d, way %d", n, way), func(t *testing.T) {
				checkAfterPowerLoss(t, x, path, assigned, durable)
			}) {
				return
			}
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// checkAfterPowerLoss starts a broker on what is left below path.
func checkAfterPowerLoss(t *testing.T, x *mover, path string, assigned metadata.DirID, durable int64) {
	dirs := []*commitlog.Dir{openDir(t, filepath.Join(path, "a")), openDir(t, filepath.Join(path, "b"))}
	m := newMoverManager(t, &ledger{}, nil, dirs)
	defer func() {
		m.Close()
		_ = dirs[0].Close()
		_ = dirs[1].Close()
	}()
	m.Apply(image(x.id, 1, assigned, nil))
	p := leading(t, m, x.id, 1)
	checkRecords(t, p.Log(), durable)
	mustAppend(t, p)
}
