package backup_test

import (
	"context"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestAClockThatWasAhead: Postgres' clock was a year ahead when a backup was made. That backup is
// not the newest one for a year.
func TestAClockThatWasAhead(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	must(t, r.writerOf(wrongClock{r.store, 1}, false).Save(t.Context()))
	r.upload(t, 0, 1)
	r.save(t)

	restored, err := r.restore(t)
	must(t, err)
	if live, err := restored.LiveSegments(t.Context(), r.topic, 0, 10); err != nil || len(live) != 1 {
		t.Errorf("%v, %v: this is of the earlier backup", live, err)
	}
}

// TestAnOldDiskIsPutBack: somebody puts back a year-old disk of Postgres, whose clock is as old at
// first. The backups of this year stay: they undo the mistake.
func TestAnOldDiskIsPutBack(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.save(t)
	must(t, r.writerOf(wrongClock{r.store, -1}, false).Save(t.Context()))
	if indexes, err := filepath.Glob(filepath.Join(r.dir, "backup", "*")); err != nil || len(indexes) != 2 {
		t.Errorf("%v, %v: there were two backups", indexes, err)
	}
}

// wrongClock is a database whose clock is some years ahead.
type wrongClock struct {
	*postgres.Store
	years int
}

func (w wrongClock) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	m, err := w.Store.Dump(ctx, since, table)
	m.TakenAt = m.TakenAt.AddDate(w.years, 0, 0)
	return m, err
}

// TestAClockThatWasBehind: a segment was replaced while Postgres' clock was an hour behind. So the
// next backup does not have that, but has the new segment. The new one counts after a restore.
func TestAClockThatWasBehind(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	r.upload(t, 0, 100) // more than an index holds itself
	r.save(t)
	live, err := r.store.LiveSegments(t.Context(), r.topic, 0, 1)
	must(t, err)
	must(t, r.store.DisownSegments(t.Context(), r.topic, 1, 0, []uuid.UUID{live[0].ID}, "test"))
	testpg.Exec(t, r.url, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour' WHERE state = 2`)
	r.upload(t, 0, 1)
	r.save(t)

	restored, err := r.restore(t)
	must(t, err)
	after, err := restored.LiveSegments(t.Context(), r.topic, 0, 1000)
	if err != nil || len(after) != 100 || after[0].ID == live[0].ID {
		t.Errorf("%d live segments, the first was replaced: %v, %v", len(after), after[0].ID == live[0].ID, err)
	}
}
