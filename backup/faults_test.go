package backup_test

import (
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

const month = 31 * 24 * time.Hour

// A backedUp cluster has so many offsets that its checkpoints have parts.
type backedUp struct{ *testfault.Cluster }

// newBackedUp returns one with two checkpoints of long ago, which have other offsets each. Since
// then the offsets have become 3. The groups never change.
func newBackedUp(t *testing.T) backedUp {
	t.Helper()
	c := backedUp{testfault.NewCluster(t)}
	c.Create(t, "flights", 1)
	c.SQL.Exec(t, `INSERT INTO grp (group_id, shard) SELECT md5(i::text)::bytea, 0 FROM generate_series(1, 300) AS i;
		INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT group_id, topic_id, 0, 1, 0, '', now() FROM grp, topic`)
	for _, ago := range []time.Duration{2 * month, month} {
		must(t, writerOn(c.Bucket, earlier{c.Store, ago}).Save(t.Context()))
		c.Bucket.Age(month)
		c.SQL.Exec(t, `UPDATE grp_offset SET off = off + 1`)
	}
	return c
}

// earlier is a database as it was read some time ago.
type earlier struct {
	*postgres.Store
	ago time.Duration
}

func (e earlier) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	m, err := e.Store.Dump(ctx, since, table)
	m.TakenAt = m.TakenAt.Add(-e.ago)
	return m, err
}

func writerOn(bucket tiering.Bucket, source backup.Source) *backup.Writer {
	now := func() (time.Time, bool) {
		switch source := source.(type) {
		case earlier:
			return time.Now().Add(-source.ago), true
		case *diary:
			return source.now, true
		}
		return time.Now(), true
	}
	w := backup.New(backup.Config{Bucket: bucket, Source: source, Logger: slog.New(slog.DiscardHandler), Now: now})
	w.SetPatience(time.Hour) // one call thins all out, even on a slow machine
	return w
}

// tick does what a controller does each minute.
func tick(ctx context.Context, w *backup.Writer) error {
	if err := w.Save(ctx); err != nil {
		return err
	}
	w.ThinOut(ctx)
	return nil
}

func mustTick(t *testing.T, w *backup.Writer) {
	t.Helper()
	must(t, tick(t.Context(), w))
}

// offsetReader is a Target that reads all rows, and keeps only the offset that the groups have.
type offsetReader struct{ offset string }

func (r *offsetReader) Fill(_ context.Context, _ int,
	tables func(func(string, []string, io.Reader) error) error) error {
	return tables(func(name string, columns []string, rows io.Reader) error {
		text, err := io.ReadAll(rows)
		if err == nil && name == "grp_offset" {
			r.offset = strings.Split(string(text), "\t")[slices.Index(columns, "off")]
		}
		return err
	})
}

// offsets reads each checkpoint that the bucket lists, and returns the offsets that they have, the
// newest first. It fails the test if one of them is not whole.
func (c backedUp) offsets(t *testing.T) (all []string, parts []string) {
	t.Helper()
	var until time.Time
	var damage strings.Builder
	for range c.Bucket.Keys("backup/") {
		var r offsetReader
		read, err := backup.Rebuild(t.Context(), c.Bucket, &r, until, slog.New(slog.NewTextHandler(&damage, nil)))
		if err != nil || damage.Len() > 0 {
			t.Fatalf("%v\n%s", err, &damage)
		}

		all = append(all, r.offset)
		until = read.TakenAt.Add(-time.Millisecond)
		for _, table := range read.Tables {
			for _, part := range table.Parts {
				parts = append(parts, part.Key)
			}
		}
	}
	return all, parts
}

// TestFaultsOfABackup: a controller writes a checkpoint and thins out the older ones. Each write
// fails in each way, or waits while a second controller does the same. Every checkpoint in the
// bucket is whole at once, and the newest is the last one or the new one. The next controller
// leaves no object that no checkpoint names.
func TestFaultsOfABackup(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	c := newBackedUp(t)
	rewind := c.Mark(t)

	// A checkpoint commits nothing. With Postgres gone, it ends in the middle of its tables.
	kinds := append([]testfault.Kind{testfault.Stalled}, testfault.Failures...)
	testfault.Each(t, kinds, func(t *testing.T, p *testfault.Process) {
		rewind(t)
		err := p.RunWithStore(t, c.URL, func(ctx context.Context, store *postgres.Store) error {
			return tick(ctx, writerOn(p.Bucket(c.Bucket), store))
		}, func() { mustTick(t, writerOn(c.Bucket, c.Store)) })
		if all, _ := c.offsets(t); all[0] != "3" && (all[0] != "2" || err == nil) {
			t.Fatalf("the checkpoints have the offsets %q, %v", all, err)
		}

		c.Bucket.Age(2 * time.Hour)
		c.SQL.Exec(t, `UPDATE grp_offset SET off = 4`)
		mustTick(t, writerOn(c.Bucket, c.Store))
		all, named := c.offsets(t)
		if all[0] != "4" || slices.Contains(all, "1") || slices.Contains(all, "2") {
			t.Errorf("in the end the checkpoints have the offsets %q", all)
		}
		for _, key := range c.Bucket.Keys("backup-parts/") {
			if !slices.Contains(named, key) {
				t.Errorf("no checkpoint names %s", key)
			}
		}
	})
}

// TestThinningInABucketThatListsLate: the store does not list the newest checkpoint yet. It keeps
// all of its parts.
func TestThinningInABucketThatListsLate(t *testing.T) {
	t.Parallel()
	c := newBackedUp(t)
	w := writerOn(c.Bucket, c.Store)
	must(t, w.Save(t.Context()))
	newest := c.Bucket.Keys("backup/")[2]
	c.Bucket.Unlist(newest)
	w.ThinOut(t.Context())

	c.Bucket.Relist(newest)
	if all, _ := c.offsets(t); !slices.Equal(all, []string{"3", "2"}) {
		t.Errorf("the checkpoints have the offsets %q", all)
	}
}

// groupParts returns the objects that have the groups.
func (c backedUp) groupParts() []string {
	return slices.DeleteFunc(c.Bucket.Keys("backup-parts/"), func(key string) bool {
		return !strings.Contains(key, "/grp-")
	})
}

// TestDailyBackupsShareNothing: else a part whose rows never change would be in every backup, and
// its loss would leave none. Backups of the same day do share it.
func TestDailyBackupsShareNothing(t *testing.T) {
	t.Parallel()
	c := newBackedUp(t)
	before := len(c.groupParts())
	for _, step := range []struct {
		ago   time.Duration
		parts int
	}{{24 * time.Hour, 1}, {12 * time.Hour, 1}, {2 * time.Hour, 1}, {0, 2}} {
		must(t, writerOn(c.Bucket, earlier{c.Store, step.ago}).Save(t.Context()))
		if n := len(c.groupParts()) - before; n != step.parts {
			t.Errorf("%v ago the groups were stored %d times, want %d", step.ago, n, step.parts)
		}
	}
}

// archive is a bucket in which a lifecycle rule has archived some objects: they are listed, and
// cannot be read.
type archive struct {
	tiering.Bucket
	keys []string
}

func (a archive) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if slices.Contains(a.keys, key) {
		return nil, &tiering.ObjectError{Op: "get", Key: key,
			Err: &tiering.Refusal{Status: 403, Code: "InvalidObjectState"}}
	}
	return a.Bucket.Get(ctx, key, offset, length)
}

// TestAPartThatAllBackupsShareIsLost: its rows never change, so no checkpoint of the day would
// store them again. The controller notices it, and the next checkpoint is whole.
func TestAPartThatAllBackupsShareIsLost(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, spoil := range map[string]func(c backedUp, keys []string) tiering.Bucket{
		"deleted": func(c backedUp, keys []string) tiering.Bucket {
			_ = c.Bucket.Delete(context.Background(), keys)
			return c.Bucket
		},
		"damaged": func(c backedUp, keys []string) tiering.Bucket {
			for _, key := range keys {
				c.Bucket.Damage(key)
			}
			return c.Bucket
		},
		"archived": func(c backedUp, keys []string) tiering.Bucket { return archive{c.Bucket, keys} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newBackedUp(t)
			must(t, writerOn(c.Bucket, earlier{c.Store, 2 * time.Hour}).Save(t.Context()))
			bucket := spoil(c, c.groupParts())

			w := writerOn(bucket, c.Store)
			mustTick(t, w)
			if n := len(c.Bucket.Keys("backup/")); n != 4 {
				t.Errorf("%d checkpoints are left: older ones went while the newest was damaged", n)
			}
			mustTick(t, w)
			wantGroupsRestored(t, bucket)
		})
	}
}

// TestTheLastBackupIsArchived: brokers were stopped for so long that a lifecycle rule has archived
// all objects. They write backups again all the same.
func TestTheLastBackupIsArchived(t *testing.T) {
	t.Parallel()
	c := newBackedUp(t)
	bucket := archive{c.Bucket, c.Bucket.Keys("backup")}
	must(t, writerOn(bucket, c.Store).Save(t.Context()))
	wantGroupsRestored(t, bucket)
}

// wantGroupsRestored restores the newest backup of a backedUp cluster.
func wantGroupsRestored(t *testing.T, bucket tiering.Bucket) {
	t.Helper()
	url := testpg.URL(t)
	_, err := backup.Rebuild(t.Context(), bucket, postgres.Refill{URL: url}, time.Time{}, slog.New(slog.DiscardHandler))
	must(t, err)
	if n := testpg.Count(t, url, `SELECT count(*) FROM grp_offset WHERE off = 3`); n != 300 {
		t.Errorf("%d groups have their offsets", n)
	}
}
