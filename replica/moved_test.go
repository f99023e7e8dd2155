package replica

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
)

// moveLog has a broker with two log directories write records, ends it, moves the partition's log
// to the other directory, and opens both again: from had it, to has it.
func moveLog(t *testing.T, id uuid.UUID, records int) (from, to *commitlog.Dir) {
	t.Helper()
	from = openDir(t, t.TempDir())
	to = openDir(t, t.TempDir())
	m := newManager(t, &ledger{}, from)
	m.Apply(image(id, 0, uuid.Nil, nil))
	p := leading(t, m, id, 0)
	for range records {
		mustAppend(t, p)
	}
	eventually(t, "the records to be committed", func() bool { return p.Offsets().HighWatermark == p.Log().End() })
	m.Close()

	for _, d := range []*commitlog.Dir{from, to} {
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(filepath.Join(from.Path(), "t-0"), filepath.Join(to.Path(), "t-0")); err != nil {
		t.Fatal(err)
	}

	from = openDir(t, from.Path())
	to = openDir(t, to.Path())
	t.Cleanup(func() {
		_ = from.Close()
		_ = to.Close()
	})
	return from, to
}

// TestALogThatWasMovedIsLedFromWhereItIs: an operator relieves a full disk while the broker is
// down.
func TestALogThatWasMovedIsLedFromWhereItIs(t *testing.T) {
	id := uuid.New()
	from, to := moveLog(t, id, 3)
	store := &ledger{}
	m := newManager(t, store, from, to)
	defer m.Close()
	m.Apply(image(id, 1, from.ID(), nil))
	p := leading(t, m, id, 1)
	if p.dir() != to || p.Log().End() == 0 || store.assigned.Load() == 0 || store.lost.Load() != 0 {
		t.Errorf("led from %s, which ends at %d; %d directories told, %d logs lost", p.dir().Path(), p.Log().End(),
			store.assigned.Load(), store.lost.Load())
	}
}

// TestALogOfAnotherTopicWasNotMoved: an earlier topic of the name left its log in the other
// directory. The partition waits for its own.
func TestALogOfAnotherTopicWasNotMoved(t *testing.T) {
	from, to := moveLog(t, uuid.New(), 1)
	store := &ledger{}
	m := newManager(t, store, from, to)
	defer m.Close()
	m.Apply(image(uuid.New(), 1, from.ID(), nil))
	eventually(t, "the log to be given up", func() bool { return store.lost.Load() > 0 })
}

// TestAnOlderCopyIsNoMovedLog: the directory where the log was remembers more than the one that is
// found elsewhere has. Other replicas have it all, and go before it.
func TestAnOlderCopyIsNoMovedLog(t *testing.T) {
	id := uuid.New()
	from, to := moveLog(t, id, 1)
	if err := from.SaveHighWatermarks(map[string]int64{"t-0": 1000}); err != nil {
		t.Fatal(err)
	}
	if err := from.Close(); err != nil {
		t.Fatal(err)
	}
	from = openDir(t, from.Path())
	defer from.Close()
	store := &ledger{}
	m := newManager(t, store, from, to)
	defer m.Close()
	m.Apply(image(id, 1, from.ID(), withFollower))
	eventually(t, "the replica to say that it lacks records", func() bool { return store.lacking.Load() > 0 })
}
