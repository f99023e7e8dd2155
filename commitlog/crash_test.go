package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/test/crashfs"
	"varve/internal/test/testenv"
)

// crashEvent is something that the test knows to be true from the n-th file operation on.
type crashEvent struct {
	n        int
	batch    record.Batch // appended
	truncate int64        // -1: no
	durable  int64        // -1: no
	saved    bool         // the high watermark is in its file
}

// crashModel is what the log may and must hold after some of the events.
type crashModel struct {
	batches []record.Batch
	durable int64
	cut     bool // since the high watermark was saved
}

func modelAt(events []crashEvent, n int) (m crashModel) {
	for _, e := range events {
		if e.n > n {
			break
		}
		switch {
		case e.saved:
			m.cut = false
		case e.batch != nil:
			m.batches = append(m.batches, e.batch)
		case e.truncate >= 0:
			m.durable = min(m.durable, e.truncate)
			m.cut = true
			m.batches = slices.DeleteFunc(slices.Clone(m.batches),
				func(b record.Batch) bool { return b.LastOffset() >= e.truncate })
		default:
			m.durable = max(m.durable, e.durable)
		}
	}
	return m
}

// crashRun drives one log over a journal and notes what happens when.
type crashRun struct {
	t      *testing.T
	j      *crashfs.Journal
	l      *Log
	mu     sync.Mutex
	events []crashEvent
	seq    int32
}

func (r *crashRun) note(e crashEvent) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e.n = r.j.Len()
	r.events = append(r.events, e)
}

func (r *crashRun) append(n int, epoch int32) {
	r.t.Helper()
	b := record.NewBuilder()
	b.ProducerID = 9
	b.ProducerEpoch = 0
	b.BaseSequence = r.seq
	for i := range n {
		b.Add(1600000000000+int64(r.seq)+int64(i), nil, fmt.Appendf(nil,
			"record %d: a varve is a yearly layer of sediment", r.seq+int32(i)))
	}
	r.seq += int32(n)
	batch := b.Build()
	batch.SetBaseOffset(r.l.End())
	batch.SetLeaderEpoch(epoch)
	r.note(crashEvent{batch: slices.Clone(batch), truncate: -1})
	mustAppend(r.t, r.l, batch, epoch)
}

func (r *crashRun) truncate(offset int64) {
	r.t.Helper()
	r.note(crashEvent{truncate: offset})
	if err := r.l.TruncateTo(offset); err != nil {
		r.t.Fatal(err)
	}
	infos := r.l.Producers()
	r.seq = infos[0].LastSequence + 1
	r.save()
}

// save saves the high watermark as a replica does: now and then, and before the log grows again
// after a truncation.
func (r *crashRun) save() {
	r.t.Helper()
	if err := r.l.dir.SaveHighWatermarks(map[string]int64{"topic-0": r.l.Durable()}); err != nil {
		r.t.Fatal(err)
	}
	r.note(crashEvent{saved: true, truncate: -1})
}

// TestPowerLossAtAnyOperation cuts the power after every file operation of a story with rolls, new
// leaders, truncations and a clean stop, with the unsynced rest lost, kept, or torn by chance.
// Whatever was durable must be there, and the log must go on.
func TestPowerLossAtAnyOperation(t *testing.T) {
	testenv.NoRace(t)
	t.Parallel()
	for name, adjust := range map[string]func(d *Dir){
		"fdatasync":   func(*Dir) {},
		"syncfs":      func(d *Dir) { d.syncer.cost = syncCost{each: 1e9, from: 1} },
		"zeros ahead": func(d *Dir) { d.ahead = aheadRule{bytes: 400} },
		"journal":     (*Dir).EnableJournal,
		"journal with checkpoints": func(d *Dir) {
			d.EnableJournal()
			d.journal.limit = 500
		},
	} {
		t.Run(name, func(t *testing.T) { testPowerLoss(t, adjust) })
	}
}

func testPowerLoss(t *testing.T, adjust func(d *Dir)) {
	root := t.TempDir()
	r := &crashRun{t: t, j: crashfs.NewJournal(root)}
	cfg := DefaultConfig()
	cfg.SegmentBytes = 1500
	cfg.IndexIntervalBytes = 200
	cfg.ProducerIDExpiration = 1 << 62
	d := openDir(t, root, DirOptions{ClusterID: "c", NodeID: 1, FS: r.j.FS()})
	adjust(d)

	var err error
	r.l, err = d.OpenLog("topic-0", testTopic, cfg, func(end int64) { r.note(crashEvent{truncate: -1, durable: end}) })
	if err != nil {
		t.Fatal(err)
	}

	for epoch := range int32(3) {
		if err := r.l.BecomeLeader(epoch); err != nil {
			t.Fatal(err)
		}
		for i := range 12 {
			r.append(1+i%4, epoch)
			if i%3 == 2 || d.journal.enabled.Load() { // a round with a roll has no use for the journal
				waitDurable(t, r.l)
			}
			if i%6 == 5 {
				r.save()
			}
		}
		if epoch < 2 {
			r.truncate(r.l.End() - 20)
		}
	}

	if err := d.writeCheckpoints(); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		r.append(2, 2)
	}
	closeDir(t, d)
	end := r.l.End()
	r.note(crashEvent{truncate: -1, durable: end})

	crashEach(t, r.j, 0, func(when, path string, n int) { checkCrashed(t, when, path, cfg, modelAt(r.events, n)) })
}

func dirExists(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// openCrashed opens the log that a crash has left in the directory at path. closeAll closes both.
func openCrashed(t *testing.T, when, path string, cfg Config) (l *Log, closeAll func()) {
	t.Helper()
	d, err := OpenDir(path, DirOptions{ClusterID: "c", NodeID: 1})
	if err != nil {
		t.Fatalf("%s: %v", when, err)
	}
	closeAll = func() {
		if err := d.Close(); err != nil {
			t.Errorf("%s: close: %v", when, err)
		}
	}
	if l, err = d.OpenLog("topic-0", testTopic, cfg, nil); err != nil {
		closeAll()
		t.Fatalf("%s: %v", when, err)
	}
	return l, closeAll
}

func checkCrashed(t *testing.T, when, path string, cfg Config, m crashModel) {
	t.Helper()
	l, closeAll := openCrashed(t, when, path, cfg)
	defer closeAll()
	if l.End() < m.durable {
		t.Fatalf("%s: the log ends at %d, %d was durable", when, l.End(), m.durable)
	}
	if at, lacking := l.Lacking(); len(l.Damaged()) > 0 || lacking && !m.cut {
		t.Fatalf("%s: a torn write is taken for damage: lacks %d (%v), %+v", when, at, lacking, l.Damaged())
	}

	got := contents(t, l, 0, l.End())
	var want []byte
	for _, b := range m.batches {
		if b.LastOffset() < m.durable {
			want = append(want, b...)
		}
	}
	if !bytes.HasPrefix(got, want) {
		t.Fatalf("%s: durable records changed", when)
	}

	var last record.Batch
	for _, last = range batchesIn(t, got) {
		if !last.CheckCRC() {
			t.Fatalf("%s: a damaged batch is served", when)
		}
		if e := l.EpochAt(last.BaseOffset()); e != last.LeaderEpoch() {
			t.Fatalf("%s: epoch of offset %d is %d, not %d: %v", when, last.BaseOffset(), e, last.LeaderEpoch(),
				l.Epochs())
		}
	}

	if last != nil {
		if p := l.Producers(); len(p) != 1 || p[0].LastSequence != last.LastSequence() {
			t.Fatalf("%s: producers %+v, the last batch ends with sequence %d", when, p, last.LastSequence())
		}
	}

	mustAppend(t, l, plain(3, 1700000000000), 7)
	waitDurable(t, l)
}

// TestEpochsOfATruncatedHistory: a follower had records of epoch 7, on disk with their epoch, when
// a later leader turned out to have others, of epoch 6. After a crash its epochs are those of the
// records that it has.
func TestEpochsOfATruncatedHistory(t *testing.T) {
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	l := openLog(t, openDir(t, root, DirOptions{NodeID: 1, FS: j.FS()}), "topic-0", DefaultConfig())
	replicate := func(epochs ...int32) {
		t.Helper()
		for _, epoch := range epochs {
			b := producerBatch{id: 5, sequence: int32(l.End()), n: 3}.build()
			b.SetBaseOffset(l.End())
			b.SetLeaderEpoch(epoch)
			if err := l.AppendReplicated(b, 9); err != nil {
				t.Fatal(err)
			}
		}
		waitDurable(t, l)
	}

	replicate(5, 5, 7, 7)
	mustRoll(t, l)
	eventually(t, "a sealed segment", func() bool { return l.view.Load().segments[0].sealedOnDisk() })
	if err := l.TruncateTo(3); err != nil {
		t.Fatal(err)
	}
	replicate(5, 6, 9)

	path := filepath.Join(t.TempDir(), "dir")
	if err := j.Crash(j.Len(), path, nil); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(filepath.Join(path, "topic-0", epochCheckpointName)); err != nil ||
		!strings.Contains(string(b), "7 6") {
		t.Fatalf("the file does not say what this is about: %q, %v", b, err)
	}

	after := openLog(t, openDir(t, path, DirOptions{NodeID: 1}), "topic-0", DefaultConfig())
	if want := []EpochEntry{{5, 0}, {6, 6}, {9, 9}}; !slices.Equal(l.Epochs(), want) ||
		!slices.Equal(after.Epochs(), want) {
		t.Fatalf("epochs %v, after the crash %v", l.Epochs(), after.Epochs())
	}
}

// TestANewTopicIsNotTheOldOne: a topic is deleted and made again under its name, and the power
// fails before the checkpoints are next due. What they said of the old one's offsets must not hold
// for the new one's records.
func TestANewTopicIsNotTheOldOne(t *testing.T) {
	root := t.TempDir()
	j := crashfs.NewJournal(root)
	d := openDir(t, root, DirOptions{NodeID: 1, FS: j.FS()})
	old := openLog(t, d, "topic-0", DefaultConfig())
	for i := range int32(10) {
		mustAppend(t, old, producerBatch{id: 5, sequence: i, n: 1}.build(), 0)
	}
	waitDurable(t, old)
	if err := errors.Join(old.SetLogStart(9), d.writeCheckpoints(),
		d.SaveHighWatermarks(map[string]int64{"topic-0": 9}), d.Remove(old)); err != nil {
		t.Fatal(err)
	}

	id := uuid.New()
	fresh, err := d.OpenLog("topic-0", id, DefaultConfig(), nil)
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, fresh, producerBatch{id: 6, n: 3}.build(), 0)
	waitDurable(t, fresh)

	path := filepath.Join(t.TempDir(), "dir")
	if err := j.Crash(j.Len(), path, nil); err != nil {
		t.Fatal(err)
	}
	after := openDir(t, path, DirOptions{NodeID: 1})
	l, err := after.OpenLog("topic-0", id, DefaultConfig(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if l.LogStart() != 0 || l.End() != 3 || after.HighWatermark("topic-0") != 0 {
		t.Fatalf("the new topic's log is [%d, %d), its high watermark %d", l.LogStart(), l.End(),
			after.HighWatermark("topic-0"))
	}
}
