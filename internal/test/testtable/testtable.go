// Package testtable updates and reads the tables of brokers that run in a test's process.
package testtable

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/feed"
	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering"
)

// A Table is that of one topic.
type Table struct {
	Store  table.Store
	Bucket tiering.Bucket
	Topic  metadata.TopicID
}

// Update runs the brokers' jobs until the table has all that a read_committed consumer can read.
func (x Table) Update(t testing.TB, brokers ...*jobs.Manual) (status table.Status) {
	t.Helper()
	err := testwait.Retry(time.Minute, 10*time.Millisecond, func() (err error) {
		for _, job := range []string{feed.FreshJob, feed.HistoryJob, "table-commit"} {
			for _, b := range brokers {
				err = errors.Join(err, b.RunOnce(job))
			}
		}
		if err != nil {
			return err
		}
		if status, err = x.Store.Status(t.Context(), x.Topic); err != nil {
			return err
		}
		done := status.Readable() && status.Known && !status.HasStaged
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
	current, err := x.Store.Get(t.Context(), x.Topic)
	check(err)
	keys, err := commit.ReadFiles(t.Context(), x.Bucket, current.MetadataKey, 0)
	check(err)
	for _, key := range keys {
		info, err := x.Bucket.Stat(t.Context(), key)
		check(err)
		body, err := x.Bucket.Get(t.Context(), key, 0, info.Size)
		check(err)
		file, err := io.ReadAll(body)
		check(errors.Join(err, body.Close()))
		rows = append(rows, datafiletest.Rows(t, file)...)
	}
	return rows
}
