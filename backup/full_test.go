package backup_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// hookedParts calls before ahead of the upload of each part.
type hookedParts struct {
	tiering.Bucket
	before func() error
}

func (b hookedParts) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if strings.HasPrefix(key, "backup-parts/") {
		if err := b.before(); err != nil {
			return err
		}
	}
	return b.Bucket.Put(ctx, key, body, o)
}

// TestALongFullBackup: each of the two parts of the daily backup takes an interval, in which a segment is uploaded.
func TestALongFullBackup(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, c := range map[string]struct {
		failAt, deposeAt int // the number of a part
		segments         int // of those uploaded meanwhile, in the newest backup
	}{"slow": {segments: 2}, "failing": {failAt: 1, segments: 1}, "deposed": {deposeAt: 1},
		"deposed at the end": {deposeAt: 2, segments: 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			testpg.Exec(t, r.url, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
					leader_epoch, state, uploader, changed_at)
				SELECT gen_random_uuid(), topic_id, 0, n, n + 1, 0, 1, 1, 'epoch'
				FROM topic, generate_series(1, 300) AS n;
				INSERT INTO grp (group_id, shard) SELECT md5(i::text)::bytea, 0 FROM generate_series(1, 300) AS i`)
			must(t, r.writerOf(earlier{r.store, 24 * time.Hour}, true).Save(t.Context()))
			newest := func() (*backup.Checkpoint, int) {
				last, err := backup.VerifyNewest(t.Context(), r.bucket)
				must(t, err)
				i := slices.IndexFunc(last.Tables, func(t backup.Table) bool { return t.Name == "remote_segment" })
				return last, strings.Count(last.Tables[i].Rows, "\n")
			}
			old, _ := newest()

			parts, clock := 0, time.Now()
			w := backup.New(backup.Config{Source: r.store, Interval: time.Minute, Logger: slog.New(slog.DiscardHandler),
				Now:    func() (time.Time, bool) { return time.Now(), true },
				OnDuty: func(context.Context) bool { return parts != c.deposeAt },
				Bucket: hookedParts{r.bucket, func() error {
					if _, n := newest(); n != parts {
						t.Errorf("after %d intervals the newest backup has %d new segments", parts, n)
					}
					parts, clock = parts+1, clock.Add(time.Minute)
					r.upload(t, int64(1000*parts), 1)
					if parts == c.failAt {
						return errors.New("refused")
					}
					return nil
				}}})
			w.SetClock(func() time.Time { return clock })

			err := w.Save(t.Context())
			last, n := newest()
			if ok := name == "slow"; (err == nil) != ok || last.Renewed.After(old.Renewed) != ok || n != c.segments {
				t.Errorf("%d new segments, renewed at %v, %v", n, last.Renewed, err)
			}
		})
	}
}
