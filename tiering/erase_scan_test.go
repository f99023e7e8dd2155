package tiering_test

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/internal/base/memory"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// scannedBucket counts the GETs of each object, and the listings of segments. hook may be nil.
type scannedBucket struct {
	tiering.Bucket
	hook  func(ctx context.Context, key string) error
	gets  sync.Map
	lists atomic.Int32
}

func (b *scannedBucket) counter(key string) *atomic.Int32 {
	n, _ := b.gets.LoadOrStore(key, new(atomic.Int32))
	return n.(*atomic.Int32)
}

func (b *scannedBucket) reads(rows ...metadata.RemoteSegment) (counts []int32) {
	for _, row := range rows {
		counts = append(counts, b.counter(tiering.LogKey(&row)).Load())
	}
	return counts
}

func (b *scannedBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if b.counter(key).Add(1); b.hook != nil {
		if err := b.hook(ctx, key); err != nil {
			return nil, err
		}
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

func (b *scannedBucket) List(ctx context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	b.lists.Add(1)
	return b.Bucket.List(ctx, prefix, after, f)
}

// uploadKeys makes a segment of each key, and returns all live ones.
func (w *watchedStack) uploadKeys(keys ...string) []metadata.RemoteSegment {
	for _, key := range keys {
		w.appendKeys(key)
		w.upload()
	}
	return w.live()
}

func (w *watchedStack) askFor(key string, dryRun, fullScan bool) uuid.UUID {
	w.t.Helper()
	id, _, _, err := w.store.StartErasureScan(w.t.Context(), postgres.ErasureRequest{Topic: w.partition.Key().TopicID,
		Keys: [][]byte{[]byte(key)}, DryRun: dryRun}, fullScan)
	must(w.t, err)
	return id
}

func (w *watchedStack) finishAll(e eraser, ids ...uuid.UUID) {
	w.t.Helper()
	eventually(w.t, func() bool {
		must(w.t, e.EraseOnce(w.t.Context()))
		return !slices.ContainsFunc(ids, func(id uuid.UUID) bool { return w.state(id).DoneAt == nil })
	})
}

func TestErasuresOfATopicShareTheirReads(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	w.appendKeys(erasedKey, "other")
	live := w.uploadKeys("a", "b", erasedKey, "other", "c")
	bucket, other := &scannedBucket{Bucket: w.memory}, w.askFor("other", false, false)
	w.finishAll(w.newEraser(bucket), w.ask(), other)
	if reads := bucket.reads(live[1], live[4]); slices.Max(reads) != 1 {
		t.Errorf("the clean segments were read %d times", reads)
	}
	if got := w.keysIn(w.live()...); got != "2:a 3:b 6:c" || w.localKeys() != got || w.objectsWithKey() != nil {
		t.Errorf("the bucket has %s, and the key in %q", got, w.objectsWithKey())
	}
}

func TestAnErasureEndsWhileAnotherHangsAndADroppedDryRunStops(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	slow := w.uploadKeys("a")[0]
	dryRun := w.askFor("a", true, false)
	var cancelled atomic.Bool
	bucket := &scannedBucket{Bucket: w.memory, hook: func(ctx context.Context, key string) error {
		if key == tiering.LogKey(&slow) {
			<-ctx.Done()
			cancelled.Store(true)
		}
		return ctx.Err()
	}}
	w.background(w.newEraser(bucket).Run)
	eventually(t, func() bool { return bucket.reads(slow)[0] > 0 })

	w.create("second", nil)
	w.uploadKeys(erasedKey)
	w.erasure = w.ask()
	eventually(t, w.isDone)
	must(t, w.store.DropDryRun(t.Context(), dryRun))
	eventually(t, cancelled.Load)
}

func TestAnErasureReadsPartitionsInParallelWithinItsLimits(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	w.uploadKeys("a")
	must(t, w.store.AddPartitions(t.Context(), "events", [][]metadata.BrokerID{{1}}, 1, false))
	second := metadata.TopicPartition{TopicID: w.partition.Key().TopicID, Partition: 1}
	eventually(t, func() (ok bool) {
		p, err := w.replicas.Partition(second)
		w.partition = p
		return err == nil && p.Leading()
	})
	w.uploadKeys("b")
	w.erasure = w.askFor("c", true, false)

	pool := memory.NewPool(1)
	pool.Charge(1)
	m := w.newEraser(w.memory, func(c *tiering.Config) { c.Memory = &memory.Budget{Erasure: pool} }).tier
	var throttled atomic.Bool
	e := tiering.NewEraser(m, tiering.EraserConfig{Store: w.store, Rate: func() int64 {
		throttled.Store(true)
		return 1 << 30
	}})
	must(t, e.Jobs()[0].RunOnce(t.Context())) // sets both ends
	w.background(e.Run)
	eventually(t, func() bool { return pool.Waiters() == 2 })
	pool.Release(1)
	eventually(t, w.isDone)
	if pool.Used() != 0 || !throttled.Load() {
		t.Errorf("%d bytes are held; throttled: %v", pool.Used(), throttled.Load())
	}
}

// The segments are copies of one object, in three pages. Each pass is that of a new process.
func TestAnErasureReadsAndListsALongHistoryOnce(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const segments = 2000
	w := startWatched(t, testpg.URL(t))
	data := w.object(w.uploadKeys("a")[0])
	w.appendKeys(slices.Repeat([]string{"a"}, segments-1)...)
	w.sql.Exec(t, `INSERT INTO remote_segment SELECT r.* FROM remote_segment AS s, generate_series(1, $1 - 1) AS n,
		jsonb_populate_record(s, jsonb_build_object('segment_id', md5(n::text), 'base_offset', n, 'end_offset', n + 1))
		AS r`, segments)
	live, err := w.store.LiveSegments(t.Context(), w.partition.Key(), 0, segments)
	must(t, err)
	for i := range live {
		w.putBytes(&live[i], data)
	}
	unknown := live[960]
	unknown.ID = uuid.New()
	w.putBytes(&unknown, data)

	id, bucket := w.ask(), &scannedBucket{Bucket: w.memory}
	finishRound := func(round int) {
		eventually(t, func() bool {
			must(t, w.newEraser(bucket).EraseOnce(t.Context()))
			return w.state(id).Partitions[0].BucketRound >= round
		})
	}
	finishRound(1)
	must(t, w.store.NoteFinding(t.Context(), id, metadata.Finding{Partition: 7, Name: "elsewhere", Records: 1}))
	finishRound(3)
	reads := bucket.reads(append(live, unknown)...)
	if slices.Min(reads) != 1 || slices.Max(reads) != 1 || bucket.lists.Load() != 3 {
		t.Errorf("%d to %d reads, and %d listings", slices.Min(reads), slices.Max(reads), bucket.lists.Load())
	}
}

func TestAnErasureSkipsOnlyWhatASoundFilterExcludes(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	w.uploadKeys("unfiltered")
	w.set("varve.tier.key.filters", "true")
	live := w.uploadKeys("lost", "a", "b", erasedKey)
	must(t, w.memory.Delete(t.Context(), []string{tiering.IdxKey(&live[1])}))

	bucket := &scannedBucket{Bucket: w.memory}
	w.erasure = w.ask()
	w.finish(w.newEraser(bucket))
	skipped, _, err := w.store.ErasureFilters(t.Context(), w.erasure)
	must(t, err)
	reads := bucket.reads(live[:4]...) // one of two filters may have a false positive
	if reads[0] != 1 || reads[1] != 1 || skipped == 0 || skipped != int64(2-reads[2]-reads[3]) {
		t.Errorf("%d reads, %d skipped", reads, skipped)
	}
	if n := testpg.Value[int](t, w.sql, `SELECT count(filter_hashes) FROM erasure`); n != 0 {
		t.Error("the hashes outlast the erasure")
	}

	bucket = &scannedBucket{Bucket: w.memory}
	w.finishAll(w.newEraser(bucket), w.ask(), w.askFor(erasedKey, false, true))
	if reads := bucket.reads(live[:4]...); slices.Min(reads) == 0 {
		t.Errorf("a full scan has %d reads", reads)
	}
}

func TestAnErasureWaitsForAFilterWithoutRecords(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	w.set("varve.tier.key.filters", "true")
	row := w.uploadKeys(erasedKey)[0]
	w.sql.Exec(t, `DELETE FROM remote_segment`)
	must(t, w.memory.Delete(t.Context(), []string{tiering.LogKey(&row)}))

	e := w.newEraser(w.memory)
	w.erasure = w.ask()
	eventually(t, func() bool {
		return w.pass(e) || strings.Contains(w.state(w.erasure).Brokers[0].Doing, tiering.IdxKey(&row))
	})
	w.wantWaiting(e)
	must(t, w.memory.Delete(t.Context(), []string{tiering.IdxKey(&row)}))
	w.finish(e)
}
