package backup_test

import (
	"context"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/base/vfs"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// A watchedDump is a database with a disk, and a bucket that counts the uploads during a snapshot.
type watchedDump struct {
	tiering.Bucket
	store      *postgres.Store
	file       *vfs.File
	room       int64
	damage     bool
	inSnapshot bool
	earlyPuts  int
}

func (w *watchedDump) Scratch() (*vfs.File, int64, error) { return w.file, w.room, nil }

func (w *watchedDump) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	w.inSnapshot = true
	m, err := w.store.Dump(ctx, since, table)
	if w.inSnapshot = false; w.damage && err == nil {
		_, err = w.file.WriteAt([]byte("damage"), 0)
	}
	return m, err
}

func (w *watchedDump) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if w.inSnapshot {
		w.earlyPuts++
	}
	return w.Bucket.Put(ctx, key, body, o)
}

func TestASnapshotDoesNotWaitForTheBucket(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for name, w := range map[string]*watchedDump{"space": {room: 1 << 30}, "full disk": {},
		"bad disk": {room: 1 << 30, damage: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			// These rows are more than 4 MiB when compressed.
			testpg.Exec(t, r.url, `INSERT INTO bucket_requests (week, since, account, puts, gets, read_bytes)
				SELECT now(), now(), string_agg(md5(i::text), ''), 0, 0, 0
				FROM generate_series(1, 300000) AS i GROUP BY i / 50`)
			var err error
			w.file, err = vfs.OS().Create(filepath.Join(t.TempDir(), "spool"))
			must(t, err)
			w.store, w.Bucket, r.bucket = r.store, r.bucket, w

			writer := backup.New(backup.Config{Bucket: w, Source: w, Scratch: w.Scratch,
				Now: func() (time.Time, bool) { return time.Now(), true }, Logger: slog.New(slog.DiscardHandler)})
			err = writer.Save(t.Context())
			if w.damage {
				if err == nil || !strings.Contains(err.Error(), "local disk has damaged") {
					t.Fatalf("the backup ended with %v", err)
				}
				w.damage = false
				w.file = nil // the next attempt must do without the disk
				must(t, writer.Save(t.Context()))
				return
			}
			if must(t, err); (w.earlyPuts > 0) != (w.room == 0) {
				t.Errorf("%d uploads during the snapshot", w.earlyPuts)
			}
			restored, err := r.restore(t)
			must(t, err)
			if !slices.Equal(rowsOf(t, restored)["bucket_requests"], rowsOf(t, r.store)["bucket_requests"]) {
				t.Error("the restored rows differ")
			}
		})
	}
}
