package commit

import (
	"bytes"
	"context"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"varve/internal/base/memory"
	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/work"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testpg.Main(m)) }

func is(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func equal[T any](t testing.TB, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %+v\nwant %+v", got, want)
	}
}

// A hook runs in the place of a request, which do makes.
type hook func(op, key string, do func() error) error

type hookedBucket struct {
	tiering.Bucket
	hook hook
}

func (b hookedBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	return b.hook("put", key, func() error { return b.Bucket.Put(ctx, key, body, o) })
}

func (b hookedBucket) Get(ctx context.Context, key string, offset, n int64) (body io.ReadCloser, err error) {
	err = b.hook("get", key, func() (err error) {
		body, err = b.Bucket.Get(ctx, key, offset, n)
		return err
	})
	return body, err
}

func (b hookedBucket) Delete(ctx context.Context, keys []string) error {
	return b.hook("delete", strings.Join(keys, " "), func() error { return b.Bucket.Delete(ctx, keys) })
}

type hookedStore struct {
	table.Store
	hook hook
}

func (s hookedStore) Intend(ctx context.Context, t table.Table, ttl time.Duration, keys ...string) error {
	return s.hook("intend", "", func() error { return s.Store.Intend(ctx, t, ttl, keys...) })
}

func (s hookedStore) Commit(ctx context.Context, t table.Table, e table.Edit) error {
	return s.hook("commit", "", func() error { return s.Store.Commit(ctx, t, e) })
}

func (s hookedStore) Discard(ctx context.Context, t table.Table, d table.Discard) error {
	return s.hook("discard", "", func() error { return s.Store.Discard(ctx, t, d) })
}

func (s hookedStore) Abandon(ctx context.Context, keys ...string) error {
	return s.hook("abandon", "", func() error { return s.Store.Abandon(ctx, keys...) })
}

func (s hookedStore) Forget(ctx context.Context, keys []string) error {
	return s.hook("forget", "", func() error { return s.Store.Forget(ctx, keys) })
}

// A rig is a cluster whose topics all have the same settings. Its helpers are about the topic "orders".
type rig struct {
	*testfault.Cluster
	t        *testing.T
	ctx      context.Context
	store    table.Store
	c        *Committer
	image    *metadata.Image
	topic    metadata.TopicID
	epoch    int32
	settings config.Table
	now      time.Time
	requests atomic.Int64 // of c
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{Cluster: testfault.NewCluster(t), t: t, ctx: t.Context(), now: time.Now(),
		settings: config.Table{Enabled: true, CommitInterval: 30 * time.Second, SnapshotRetention: time.Hour}}
	r.store = r.Store.Tables()
	r.Create(t, "orders", 1)
	log := r.Lead(t, "orders", 0)
	r.topic, r.epoch = log.TopicID, log.Epoch
	r.loadImage()
	r.c = r.committer(func(_, _ string, do func() error) error {
		r.requests.Add(1)
		return do()
	})
	r.run()
	return r
}

func (r *rig) committer(h hook) *Committer {
	return New(Config{Self: 1, Store: hookedStore{r.store, h}, Bucket: hookedBucket{r.Bucket, h},
		Location: func() iceberg.Location { return "s3://b/tables/" },
		Version:  r.Store.Version, Grace: time.Minute, Memory: memory.NewPool(32 << 20),
		Now:        func() time.Time { return r.now },
		CheckOwner: func(ctx context.Context) error { return buckets.CheckClaim(ctx, r.Bucket, r.Owner) },
		Topics: func() (_ *metadata.Image, topics []work.Topic) {
			for _, t := range r.image.Topics {
				if r.settings.Enabled {
					topics = append(topics, work.Topic{Topic: t, Config: &config.Topic{Table: r.settings}})
				}
			}
			return r.image, topics
		}})
}

func (r *rig) ok(err error) {
	r.t.Helper()
	is(r.t, err, nil)
}

func (r *rig) loadImage() {
	r.t.Helper()
	var err error
	r.image, err = r.Store.Snapshot(r.ctx)
	r.ok(err)
}

func (r *rig) run() {
	r.t.Helper()
	r.ok(r.c.RunOnce(r.ctx))
}

// pass lets time pass for the committers and in Postgres.
func (r *rig) pass(d time.Duration) {
	r.now = r.now.Add(d)
	testpg.Value[int](r.t, r.SQL, `WITH moved AS (UPDATE iceberg_object SET delete_at = delete_at - $1::interval)
		SELECT 1`, d)
}

func (r *rig) table() *table.Table {
	r.t.Helper()
	t, err := r.store.Get(r.ctx, table.Table{Topic: r.topic})
	r.ok(err)
	return &t
}

func (r *rig) metadata() *iceberg.Metadata {
	r.t.Helper()
	m, err := read(r.ctx, r.Bucket, r.table().MetadataKey, iceberg.ParseMetadata)
	r.ok(err)
	return m
}

func (r *rig) files(dataOnly bool, states ...table.State) (files []table.File) {
	r.t.Helper()
	for o, err := range r.store.Objects(r.ctx, table.Filter{DataOnly: dataOnly, States: states}) {
		r.ok(err)
		files = append(files, o.File)
	}
	return files
}

func span(start, end int64) table.Range { return table.Range{Start: start, End: end} }

func (r *rig) upload(ranges ...table.Range) table.File {
	r.t.Helper()
	var file bytes.Buffer
	t := r.table()
	w := datafile.NewWriter(&file, t.Schema)
	for _, part := range ranges {
		for offset := part.Start; offset < part.End; offset++ {
			w.Column(table.FieldOffset).SetLong(offset)
			w.Column(table.FieldTimestamp).SetLong(offset * 1e6)
			r.ok(w.EndRow())
		}
	}
	r.ok(w.Close())
	key, err := r.c.Upload(r.ctx, t, bytes.NewReader(file.Bytes()), w.Size())
	r.ok(err)
	return table.File{Key: key, Ranges: ranges, Bytes: w.Size(), Rows: table.Count(ranges)}
}

// convert stages the offsets below end that are not claimed.
func (r *rig) convert(end int64) (f table.File) {
	r.t.Helper()
	claims, err := r.store.Claims(r.ctx, *r.table())
	r.ok(err)
	if missing := table.Subtract([]table.Range{span(0, end)}, claims.Ranges); len(missing) > 0 {
		f = r.upload(missing...)
		r.ok(r.store.Stage(r.ctx, *r.table(), table.Conversion{File: &f,
			Positions: []table.Position{{LeaderEpoch: r.epoch, HighWatermark: end}}}))
	}
	return f
}

func (r *rig) append(end int64) table.File {
	r.t.Helper()
	f := r.convert(end)
	r.run()
	return f
}

func (r *rig) merge(files ...table.File) Edit {
	var ranges []table.Range
	for _, f := range files {
		ranges = table.Normalize(ranges, f.Ranges)
	}
	return Edit{Add: []table.File{r.upload(ranges...)}, Remove: files}
}

// offsets reads a snapshot as an engine does. It fails if an offset has two rows.
func (r *rig) offsets(metadataKey string, snapshot int64) []table.Range {
	r.t.Helper()
	keys, err := ReadFiles(r.ctx, r.Bucket, metadataKey, snapshot)
	r.ok(err)
	var rows []table.Range
	for _, key := range keys {
		data := r.object(key)
		r.ok(datafile.ScanKeys(r.ctx, bytes.NewReader(data), int64(len(data)), func(_ int32, o int64, _ []byte) bool {
			rows = append(rows, span(o, o+1))
			return true
		}))
	}
	equal(r.t, table.Count(table.Normalize(rows)), int64(len(rows)))
	return table.Normalize(rows)
}

func (r *rig) object(key string) []byte {
	r.t.Helper()
	body, err := r.Bucket.Get(r.ctx, key, 0, -1)
	r.ok(err)
	defer body.Close()
	data, err := io.ReadAll(body)
	r.ok(err)
	return data
}

func (r *rig) want(ranges ...table.Range) {
	r.t.Helper()
	t := r.table()
	equal(r.t, t.Readable(), true)
	equal(r.t, r.offsets(t.MetadataKey, 0), ranges)
}

// wantNoGarbage lets all retention end. Then the bucket and Postgres must have the current snapshot alone.
func (r *rig) wantNoGarbage() {
	r.t.Helper()
	for range 2 {
		r.pass(2 * time.Hour)
		r.run()
		r.ok(r.c.Sweep(r.ctx))
	}
	want, err := ReadFiles(r.ctx, r.Bucket, r.table().MetadataKey, 0)
	r.ok(err)
	want = append(want, r.table().MetadataKey)
	if s := r.metadata().Current(); s != nil {
		want = append(want, keyOf(s.ManifestList))
		for _, m := range r.manifests() {
			want = append(want, keyOf(m.Path))
		}
	}
	slices.Sort(want)
	equal(r.t, r.Bucket.Keys(table.Prefix), want)
	equal(r.t, len(r.files(false)), len(want))
}

func (r *rig) manifests() []iceberg.Manifest {
	r.t.Helper()
	manifests, err := read(r.ctx, r.Bucket, r.metadata().Current().ManifestList, iceberg.ReadManifestList)
	r.ok(err)
	return manifests
}
