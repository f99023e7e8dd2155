package backup_test

import (
	"context"
	"io"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"varve/backup"
	"varve/metadata"
)

// A watchedSource calls dumped after each dump.
type watchedSource struct {
	backup.Source
	dumped func(segmentsSince time.Time)
}

func (s watchedSource) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	defer s.dumped(since)
	return s.Source.Dump(ctx, since, table)
}

func TestFlushDeletesNoNewerCheckpoint(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	overtake := func(time.Time) {
		r.join(t, 2)
		must(t, r.writer.Flush(t.Context()))
	}
	must(t, r.writerOf(watchedSource{r.store, overtake}, true).Flush(t.Context()))

	if indexes, err := filepath.Glob(filepath.Join(r.dir, "backup", "*")); len(indexes) != 2 {
		t.Errorf("%q, %v; want the checkpoints of both brokers", indexes, err)
	}
}

func TestFlushReadsOnlyChangesWhenAFullCheckpointIsDue(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.upload(t, 0, 100) // more than an index holds itself
	r.save(t)
	r.upload(t, 1000, 1)

	wantChanges := func(since time.Time) {
		if since.IsZero() {
			t.Error("all segments are read")
		}
	}
	nextWeek := func() (time.Time, bool) { return time.Now().AddDate(0, 0, 7), true }
	must(t, backup.New(backup.Config{Bucket: r.bucket, Source: watchedSource{r.store, wantChanges}, Now: nextWeek,
		Logger: slog.New(slog.DiscardHandler)}).Flush(t.Context()))

	restored, err := r.restore(t)
	must(t, err)
	if n := len(rowsOf(t, restored)["remote_segment"]); n != len(rowsOf(t, r.store)["remote_segment"]) {
		t.Errorf("%d segments are restored", n)
	}
}
