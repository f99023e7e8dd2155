package backup_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"varve/backup"
)

// TestAPendingRestoreHoldsBackups: checkpoints, journals and parts from before a restore outlast the
// time for which any is kept, and go after the acceptance. Later ones are thinned out meanwhile.
func TestAPendingRestoreHoldsBackups(t *testing.T) {
	t.Parallel()
	d := dueDiary(t)
	w := writerOn(d.Bucket, d)
	d.commit(t, w)
	w.ThinOut(t.Context())
	d.Bucket.Store("backup-parts/of-an-index-that-is-away", nil)
	before := d.Bucket.Keys("backup")
	if len(d.Bucket.Keys(journals)) == 0 {
		t.Fatal("there is no journal")
	}
	left := func() int {
		now := d.Bucket.Keys("backup")
		return len(slices.DeleteFunc(slices.Clone(before), func(key string) bool { return !slices.Contains(now, key) }))
	}

	// The store's clock is the real one, and Postgres's that of the diary.
	d.now = time.Now().UTC().Truncate(time.Second)
	d.SQL.Exec(t, fmt.Sprintf(`UPDATE cluster SET restored_at = '%s', previous_backups = '{}'`,
		d.now.Format(time.RFC3339)))
	passMonths := func() {
		for range 2 {
			d.SQL.Exec(t, `UPDATE grp_offset SET off = off + 1`)
			d.save(t, w, 40*24*time.Hour)
		}
		w.ThinOut(t.Context())
	}
	indexes := len(d.Bucket.Keys("backup/"))
	passMonths()
	if n := len(d.Bucket.Keys("backup/")); left() != len(before) || n != indexes+1 {
		t.Errorf("%d of %d objects are left, and there are %d indexes, want %d", left(), len(before), n, indexes+1)
	}

	_, err := d.Store.AcceptRestore(t.Context())
	must(t, err)
	passMonths()
	if left() > 0 {
		t.Errorf("%d objects are left after the acceptance", left())
	}
}

// TestAPendingRestoreHoldsBackupsFromTheFuture: the clock of the lost Postgres was ahead.
func TestAPendingRestoreHoldsBackupsFromTheFuture(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	must(t, r.writerOf(wrongClock{r.store, 1}, false).Save(t.Context()))
	previous, err := backup.Previous(t.Context(), r.bucket)
	must(t, err)
	_, err = r.store.HoldObjects(t.Context(), previous)
	must(t, err)

	hasFuture := func() bool {
		r.save(t)
		times, err := backup.Previous(t.Context(), r.bucket)
		must(t, err)
		return times[0].Equal(previous[0])
	}
	if !hasFuture() {
		t.Error("the backup from before the restore is gone")
	}
	_, err = r.store.AcceptRestore(t.Context())
	must(t, err)
	if hasFuture() {
		t.Error("it still passes for the newest after the acceptance")
	}
}
