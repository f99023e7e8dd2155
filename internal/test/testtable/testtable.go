// Package testtable updates and reads the tables of brokers that run in a test's process.
package testtable

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/feed"
	"varve/internal/table/iceberg"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering"
)

// A Table is that of one topic.
type Table struct {
	Store  table.Store
	Bucket tiering.Bucket
	Topic  metadata.TopicID
	Latest bool
}

// Ref identifies the table for a table.Store.
func (x Table) Ref() table.Table { return table.Table{Topic: x.Topic, Latest: x.Latest} }

// Update runs the brokers' jobs until the table has all that a read_committed consumer can read.
func (x Table) Update(t testing.TB, brokers ...*jobs.Manual) (status table.Status) {
	t.Helper()
	err := testwait.Retry(time.Minute, 10*time.Millisecond, func() (err error) {
		for _, job := range []string{feed.FreshJob, feed.HistoryJob, "table-commit", "table-rebuild"} {
			for _, b := range brokers {
				err = errors.Join(err, b.RunOnce(job))
			}
		}
		if err != nil {
			return err
		}
		if status, err = x.Store.Status(t.Context(), x.Ref()); err != nil {
			return err
		}
		done := status.Readable() && status.Known && !status.HasStaged && !status.Building && !status.Rewriting
		for _, p := range status.Partitions {
			done = done && (p.Lag == 0 || p.Cause == table.CauseTransaction || p.Cause == table.CauseGap)
		}
		if !done {
			return fmt.Errorf("readable: %t, partitions: %+v", status.Readable(), status.Partitions)
		}
		return nil
	})
	if err != nil {
		t.Fatal("the table does not catch up:", err)
	}
	return status
}

// Rows reads the current snapshot as an engine does, from the metadata file on. See datafiletest.Rows.
func (x Table) Rows(t testing.TB) (rows []map[string]any) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	current, err := x.Store.Get(t.Context(), x.Ref())
	check(err)
	keys, err := commit.ReadFiles(t.Context(), x.Bucket, current.ServedKey(), 0)
	check(err)
	get := func(key string) []byte {
		body, err := x.Bucket.Get(t.Context(), key, 0, -1)
		check(err)
		file, err := io.ReadAll(body)
		check(errors.Join(err, body.Close()))
		return file
	}
	m, err := iceberg.ParseMetadata(get(current.ServedKey()))
	check(err)
	var fields []iceberg.Field
	check(json.Unmarshal(m.Schemas[len(m.Schemas)-1].Fields, &fields))

	files, deleted := map[string][]map[string]any{}, map[string]bool{}
	for _, key := range keys {
		file := get(key)
		names := datafiletest.Names(t, file)
		for _, row := range datafiletest.Rows(t, file) {
			if table.IsMetadata(key) {
				deleted[path.Base(fmt.Sprint(row["file_path"], row["pos"]))] = true
				continue
			}
			projected := map[string]any{}
			for _, f := range fields {
				projected[f.Name] = row[names[f.ID]]
			}
			files[key] = append(files[key], projected)
		}
	}
	for _, key := range keys {
		for i, row := range files[key] {
			if !deleted[path.Base(fmt.Sprint(key, i))] {
				rows = append(rows, row)
			}
		}
	}
	return rows
}
