package replica

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/base/vfs"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// openSlowDir opens a log directory that renames the first log of a deleted topic when move is
// closed. It closes moving when it has begun.
func openSlowDir(t *testing.T) (d *commitlog.Dir, moving, move chan struct{}) {
	t.Helper()
	moving = make(chan struct{})
	move = make(chan struct{})
	first := sync.OnceFunc(func() { close(moving); <-move })
	d, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c", NodeID: int32(self),
		FS: vfs.Hooked(func(op vfs.Op) error {
			if op.Kind == vfs.Rename && strings.HasSuffix(op.To, "-kept-stray") {
				first()
			}
			return nil
		})})
	if err != nil {
		t.Fatal(err)
	}
	return d, moving, move
}

func TestATopicMadeAgainUnderItsNameStartsEmpty(t *testing.T) {
	d, moving, move := openSlowDir(t)
	defer d.Close()
	m := newManager(t, &ledger{}, d)
	defer m.Close()
	old := uuid.New()
	between := uuid.New()
	id := uuid.New()
	m.Apply(image(old, 0, uuid.Nil, nil))
	mustAppend(t, leading(t, m, old, 0))
	m.Apply(&metadata.Image{})

	// The old log is about to go. The topic is made, deleted and made again meanwhile.
	<-moving
	m.Apply(image(between, 0, uuid.Nil, nil))
	m.Apply(&metadata.Image{})
	select {
	case <-m.dropping["t-0"]:
		t.Error("the directory counts as free")
	case <-time.After(100 * time.Millisecond):
	}
	m.Apply(image(id, 0, uuid.Nil, nil))

	close(move)
	p := leading(t, m, id, 0)
	if p.Log().End() != 0 || p.Log().TopicID() != id {
		t.Fatalf("end %d", p.Log().End())
	}
	mustAppend(t, p)
	for _, gone := range []metadata.TopicID{old, between} {
		if _, err := m.Partition(metadata.TopicPartition{TopicID: gone}); !errors.Is(err,
			kerr.UnknownTopicOrPartition) {
			t.Fatal(err)
		}
	}
}

// A producer whose records a reassignment overtakes looks for the new leader; for a topic that does
// not exist it would give up.
func TestAProducerIsSentOnWhenItsReplicaMoves(t *testing.T) {
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	m.Apply(image(id, 1, uuid.Nil, func(s *metadata.Partition) {
		s.Replicas = []metadata.BrokerID{2}
		s.ISR = []metadata.BrokerID{2}
		s.Leader = 2
	}))
	var err error
	eventually(t, "an answer", func() bool { _, err = p.Acked(2, -1, 0); return err != nil })
	if !errors.Is(err, kerr.NotLeaderForPartition) {
		t.Fatal(err)
	}
}

// A deleted topic's log goes; that of one which the database forgot may be the only copy, and stays
// for the operator.
func TestTheLogOfAForgottenTopicIsSetAside(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path)
	m := configured(t, map[string]string{"varve.undelete.ms": "0"}, Config{Dirs: []*commitlog.Dir{d}})
	defer m.Close()
	moved := func(suffix string) (dir string) {
		eventually(t, suffix, func() bool {
			found, err := filepath.Glob(filepath.Join(path, "t-0.*"+suffix))
			if err != nil || len(found) == 0 {
				return false
			}
			dir = found[0]
			return true
		})
		return dir
	}
	deleted := uuid.New()
	forgotten := uuid.New()
	m.Apply(image(deleted, 0, uuid.Nil, nil))
	mustAppend(t, leading(t, m, deleted, 0))
	m.Apply(&metadata.Image{})
	moved("-delete")
	m.Apply(image(forgotten, 0, uuid.Nil, nil))
	mustAppend(t, leading(t, m, forgotten, 0))
	m.Apply(&metadata.Image{Regressions: 1})
	stray := moved("-stray")

	// The database has it again, and the operator puts the log back.
	m.Close()
	if err := errors.Join(d.Close(), os.Rename(stray, filepath.Join(path, "t-0"))); err != nil {
		t.Fatal(err)
	}
	d = openDir(t, path)
	defer d.Close()
	m = newManager(t, &ledger{}, d)
	defer m.Close()
	m.Apply(image(forgotten, 1, d.ID(), nil))
	if p := leading(t, m, forgotten, 1); p.Log().End() != 2 {
		t.Errorf("the log ends at %d", p.Log().End())
	}
}

// TestARestoredTopicHasItsLog: the only replica comes back with all records, whatever its broker
// has seen of the deletion.
func TestARestoredTopicHasItsLog(t *testing.T) {
	for name, c := range map[string]struct{ sawDeletion, sawAbsence bool }{
		"it ran":                          {true, true},
		"it was down at the deletion":     {false, true},
		"it was down until it was undone": {false, false},
		"it restarted after the deletion": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			store := &ledger{}
			id := uuid.New()
			d := openDir(t, t.TempDir())
			m := newManager(t, store, d)
			restart := func() {
				m.Close()
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				d = openDir(t, d.Path())
				m = newManager(t, store, d)
			}
			m.Apply(image(id, 0, uuid.Nil, nil))
			mustAppend(t, leading(t, m, id, 0))
			if c.sawDeletion {
				m.Apply(&metadata.Image{})
			}
			if !c.sawDeletion || !c.sawAbsence {
				restart()
			}
			if c.sawAbsence {
				m.Apply(&metadata.Image{})
			}

			im := image(id, 1, d.ID(), nil)
			im.Topics[id].Name = "restored"
			m.Apply(im)
			if p := leading(t, m, id, 1); p.Log().End() != 2 || store.lost.Load() > 0 {
				t.Errorf("the log ends at %d, and %d are lost", p.Log().End(), store.lost.Load())
			}
			m.Close()
			if err := d.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestAnOlderLogIsNotTakenBack: a topic was deleted twice, and its log was in another directory the
// second time. That one is missing now. What the first deletion left lacks records.
func TestAnOlderLogIsNotTakenBack(t *testing.T) {
	store := &ledger{}
	id := uuid.New()
	old := openDir(t, t.TempDir())
	other := openDir(t, t.TempDir())
	defer old.Close()
	defer other.Close()
	l, err := old.OpenLog("t-0", id, commitlog.DefaultConfig(), func(int64) {})
	if err != nil {
		t.Fatal(err)
	}
	if err := old.Keep(l); err != nil {
		t.Fatal(err)
	}

	m := newManager(t, store, old, other)
	defer m.Close()
	m.Apply(image(id, 1, other.ID(), nil))
	eventually(t, "the loss is told", func() bool { return store.lost.Load() > 0 })
	if old.Has("t-0") {
		t.Error("the old log counts")
	}
}

// TestALogThatWasNotOpenComesBack: the topic was deleted before its log was read after a start, and
// is restored under another name.
func TestALogThatWasNotOpenComesBack(t *testing.T) {
	store := &ledger{}
	id := uuid.New()
	d := openDir(t, t.TempDir())
	l, err := d.OpenLog("t-0", id, commitlog.DefaultConfig(), func(int64) {})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Append(batch(), 0, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}

	d = openDir(t, d.Path())
	defer d.Close()
	m := newManager(t, store, d)
	defer m.Close()
	before := make(chan struct{})
	m.dropping["t-0"] = before // nobody opens the log until this is closed
	m.Apply(image(id, 0, d.ID(), nil))
	m.Apply(&metadata.Image{})
	close(before)
	im := image(id, 1, d.ID(), nil)
	im.Topics[id].Name = "restored"
	m.Apply(im)
	if p := leading(t, m, id, 1); p.Log().End() != 2 {
		t.Errorf("the log ends at %d", p.Log().End())
	}
}

// TestARestoredTopicLeavesItsName: a topic is deleted, made again, and restored under another name
// before this broker hears of any of it.
func TestARestoredTopicLeavesItsName(t *testing.T) {
	old := uuid.New()
	id := uuid.New()
	d := openDir(t, t.TempDir())
	defer d.Close()
	m := configured(t, map[string]string{"varve.undelete.ms": "0"}, Config{Dirs: []*commitlog.Dir{d}})
	defer m.Close()
	m.Apply(image(old, 0, uuid.Nil, nil))
	mustAppend(t, leading(t, m, old, 0))

	im := image(id, 0, uuid.Nil, nil)
	restored := image(old, 1, d.ID(), nil).Topics[old]
	restored.Name = "restored"
	im.Topics[old] = restored
	m.Apply(im)
	if p := leading(t, m, id, 0); p.Log().End() != 0 {
		t.Errorf("the new topic begins with %d records", p.Log().End())
	}
	if p := leading(t, m, old, 1); p.Log().End() != 2 || p.Topic() != "restored" {
		t.Errorf("%s ends at %d", p.Topic(), p.Log().End())
	}
}

// TestARestoredTopicHasTheNameOfAnother: a topic was deleted, and another one has its name. While
// this broker is down, that one is deleted or gets a new name, and the first one comes back. Each
// has its own records.
func TestARestoredTopicHasTheNameOfAnother(t *testing.T) {
	for name, stays := range map[string]bool{"of one with a new name": true, "of one that was deleted": false} {
		t.Run(name, func(t *testing.T) {
			store := &ledger{}
			d := openDir(t, t.TempDir())
			first := uuid.New()
			second := uuid.New()
			m := newManager(t, store, d)
			m.Apply(image(first, 0, uuid.Nil, nil))
			mustAppend(t, leading(t, m, first, 0))
			m.Apply(image(second, 0, uuid.Nil, nil))
			for range 2 {
				mustAppend(t, leading(t, m, second, 0))
			}
			m.Close()
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}

			d = openDir(t, d.Path())
			defer d.Close()
			m = newManager(t, store, d)
			defer m.Close()
			im := image(first, 1, d.ID(), nil)
			ends := map[metadata.TopicID]int64{first: 2}
			if stays {
				ends[second] = 4
				im.Topics[second] = image(second, 1, d.ID(), nil).Topics[second]
				im.Topics[second].Name = "other"
			}
			m.Apply(im)
			for id, end := range ends {
				if p := leading(t, m, id, 1); p.Log().End() != end || store.lost.Load() > 0 {
					t.Errorf("%s ends at %d, and %d are lost", p.Topic(), p.Log().End(), store.lost.Load())
				}
			}
		})
	}
}

// TestALogIsAwaitedUnderEveryName: a topic is restored under another name, deleted again and
// restored once more, while its log is still on its way out since the first deletion. It does not
// count as lost.
func TestALogIsAwaitedUnderEveryName(t *testing.T) {
	d, moving, move := openSlowDir(t)
	defer d.Close()
	store := &ledger{}
	id := uuid.New()
	m := newManager(t, store, d)
	defer m.Close()
	m.Apply(image(id, 0, uuid.Nil, nil))
	mustAppend(t, leading(t, m, id, 0))
	m.Apply(&metadata.Image{})
	<-moving

	restoredAs := func(name string, epoch int32) {
		im := image(id, epoch, d.ID(), nil)
		im.Topics[id].Name = name
		m.Apply(im)
	}
	restoredAs("second", 1)
	m.Apply(&metadata.Image{})
	restoredAs("third", 2)
	testwait.Throughout(t, 50*time.Millisecond, "the log is not lost", func() bool { return store.lost.Load() == 0 })
	close(move)
	if p := leading(t, m, id, 2); p.Log().End() != 2 {
		t.Errorf("the log ends at %d", p.Log().End())
	}
}
