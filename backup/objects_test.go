package backup_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// withoutChanges is a Source that reads iceberg_object as a whole.
type withoutChanges struct{ *postgres.Store }

func (s withoutChanges) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	return s.Store.Dump(ctx, since, func(name string, columns []string, rows func(io.Writer) error) error {
		return table(name, columns, func(w io.Writer) error { return rows(struct{ io.Writer }{w}) })
	})
}

// TestOnlyChangedFilesOfTablesAreRead uses plain SQL, as older brokers do.
func TestOnlyChangedFilesOfTablesAreRead(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const insert = `INSERT INTO iceberg_object (key, topic_id, table_id, state, changed_at)
		SELECT n, md5('')::uuid, md5('')::uuid, 2, `
	testpg.Exec(t, r.url, insert+`'epoch' FROM generate_series(1, 2000) AS n;
		INSERT INTO iceberg_deletion VALUES (now() - interval '49 hours', 'expired')`)

	// The deletions since this checkpoint are not all known any more.
	must(t, r.writerOf(earlier{r.store, 50 * time.Hour}, false).Save(t.Context()))
	for _, step := range []struct {
		sql     string
		source  backup.Source
		changes int // -1: the whole table
	}{
		{`DELETE FROM iceberg_object WHERE key = '9'; DELETE FROM iceberg_deletion WHERE key = '9'`, r.store, -1},
		{`SELECT 'the daily backup is due'`, r.store, -1},
		{`DELETE FROM iceberg_object WHERE key IN ('1', '2'); UPDATE iceberg_object SET ends = '{7}' WHERE key = '3'`,
			r.store, 3},
		{insert + `now() FROM generate_series(2001, 2200) AS n`, r.store, 203},
		{insert + `now() FROM (VALUES (2)) AS v (n); DELETE FROM iceberg_object WHERE key = '2001'`, r.store, 406},
		{`DELETE FROM iceberg_object WHERE key = '4'`, withoutChanges{r.store}, -1},
	} {
		testpg.Exec(t, r.url, step.sql)
		must(t, r.writerOf(step.source, false).Save(t.Context()))

		var restored objectReader
		c, err := backup.Rebuild(t.Context(), r.bucket, &restored, time.Time{}, nil)
		must(t, err)
		if !slices.Equal(restored, rowsOf(t, r.store)["iceberg_object"]) {
			t.Errorf("%s: the backup has other rows", step.sql)
		}
		table := c.Tables[slices.IndexFunc(c.Tables, func(t backup.Table) bool { return t.Name == "iceberg_object" })]
		changes := strings.Count(table.Rows, "\n")
		for _, part := range table.Parts[table.Since.Changes:] {
			changes += int(part.Rows)
		}
		if whole := table.Since.Whole.Equal(c.TakenAt); whole != (step.changes < 0) || changes > max(step.changes, 0) {
			t.Errorf("%s: %d changes, whole: %v", step.sql, changes, whole)
		}
	}
	if testpg.Count(t, r.url, `SELECT count(*) FROM iceberg_deletion WHERE key = 'expired'`) > 0 {
		t.Error("old deletions stay")
	}
}

// An objectReader is a Target that keeps iceberg_object as rowsOf does.
type objectReader []string

func (r *objectReader) Fill(_ context.Context, _ int,
	tables func(func(string, []string, io.Reader) error) error) error {
	return tables(func(name string, columns []string, rows io.Reader) error {
		text, err := io.ReadAll(rows)
		if name == "iceberg_object" {
			*r = slices.Sorted(strings.SplitSeq(strings.Join(columns, "\t")+"\n"+string(text), "\n"))
		}
		return err
	})
}
