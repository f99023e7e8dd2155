package backup_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// stored returns how many bytes the bucket has.
func (r *rig) stored(t *testing.T) (bytes int64) {
	t.Helper()
	err := r.bucket.List(t.Context(), "", "", func(o tiering.ObjectInfo) bool {
		bytes += o.Size
		return true
	})
	must(t, err)
	return bytes
}

// TestAMinuteTakesFewBytes: 10,000 partitions with a million segments may cost 1 MB a minute. This
// is a hundredth of that cluster, in which each partition uploads a segment an hour.
func TestAMinuteTakesFewBytes(t *testing.T) {
	t.Parallel()
	const partitions, segments, mostBytes = 100, 100, 10_000
	r := newRig(t)
	assignment := make([][]metadata.BrokerID, partitions)
	for i := range assignment {
		assignment[i] = []metadata.BrokerID{1}
	}
	made, err := r.store.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "many", Assignment: assignment}}, false)
	if err != nil || made[0].Err != nil {
		t.Fatal(err, made)
	}
	testpg.Exec(t, r.url, fmt.Sprintf(`INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset,
			end_offset, leader_epoch, state, uploader, changed_at)
		SELECT gen_random_uuid(), '%s', p, s * 10, s * 10 + 10, 0, 1, 1, now() - (%d - s) * interval '1 hour'
		FROM generate_series(0, %d) AS p, generate_series(0, %[2]d - 1) AS s`, made[0].ID, segments, partitions-1))
	r.save(t)

	before := r.stored(t)
	r.upload(t, 0, 2)
	r.save(t)
	if got := r.stored(t) - before; got == 0 || got > mostBytes {
		t.Errorf("%d bytes after the first checkpoint of %d, want at most %d", got, before, mostBytes)
	}
}

// abreast is a bucket that answers no read until n of them wait.
type abreast struct {
	tiering.Bucket
	n int

	mu      sync.Mutex
	waiting int
	all     chan struct{} // closed when they do
}

func (b *abreast) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	b.mu.Lock()
	b.waiting++
	if b.waiting == b.n {
		close(b.all)
	}
	b.mu.Unlock()

	select {
	case <-b.all:
		return b.Bucket.Get(ctx, key, offset, length)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// TestLateSegmentsAreReadSideBySide: each request takes its time, and thousands of segments may be
// younger than a checkpoint. They are adopted in the order of their offsets all the same.
func TestLateSegmentsAreReadSideBySide(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const late = 8
	r := newRig(t)
	for i := range int64(late) {
		r.put(t, tiering.Bundle{Segment: segmentOf(r.topic, 10*i)})
	}

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	d, err := backup.Reconcile(ctx, &abreast{Bucket: r.bucket, n: late, all: make(chan struct{})}, r.store)
	if err != nil || len(d.Adopted) != late {
		t.Fatalf("%+v, %v", d, err)
	}
	for i, seg := range d.Adopted {
		if seg.BaseOffset != int64(10*i) {
			t.Errorf("segment %d begins at offset %d", i, seg.BaseOffset)
		}
	}
}

// TestIndexesComeBack: a restore makes the indexes and constraints of segments after their rows.
// They are those that the migrations make.
func TestIndexesComeBack(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const digest = `SELECT hashtext(string_agg(made, ';' ORDER BY made)) FROM (
		SELECT pg_get_indexdef(indexrelid) AS made FROM pg_index WHERE indrelid = 'remote_segment'::regclass
		UNION ALL SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint
			WHERE conrelid = 'remote_segment'::regclass) AS all_of_them`
	r := newRig(t)
	r.upload(t, 0, 3)
	r.save(t)

	url := testpg.EmptyURL(t)
	_, err := backup.Rebuild(t.Context(), r.bucket, postgres.Refill{URL: url}, time.Time{},
		slog.New(slog.DiscardHandler))
	must(t, err)
	if testpg.Count(t, url, digest) != testpg.Count(t, r.url, digest) {
		t.Error("the restored table has other indexes or constraints")
	}
}
