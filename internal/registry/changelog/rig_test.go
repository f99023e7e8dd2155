package changelog

import (
	"context"
	"io"
	"net/url"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/tiering"
	"varve/tiering/file"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testpg.Main(m)) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A testBucket counts requests, and is its own Owner.
type testBucket struct {
	tiering.Bucket
	puts, gets, lists atomic.Int64

	onPut func(land func() error) error // nil: the PUT lands
	taken bool
}

func (b *testBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	b.puts.Add(1)
	land := func() error { return b.Bucket.Put(context.WithoutCancel(ctx), key, body, o) }
	if hook := b.onPut; hook != nil {
		b.onPut = nil
		return hook(land)
	}
	return land()
}

func (b *testBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	b.gets.Add(1)
	return b.Bucket.Get(ctx, key, offset, length)
}

func (b *testBucket) List(ctx context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	b.lists.Add(1)
	return b.Bucket.List(ctx, prefix, after, f)
}

func (b *testBucket) Evicted() bool { return false }

func (b *testBucket) ProveOwnership(context.Context) error {
	if b.taken {
		return &tiering.OwnerError{}
	}
	return nil
}

// A rig is a database and a bucket.
type rig struct {
	t        testing.TB
	url, dir string
	bucket   *testBucket // nil: there is none
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	return rigOn(t, testpg.URL(t))
}

func rigOn(t testing.TB, database string) *rig {
	r := &rig{t: t, url: database, dir: t.TempDir()}
	bucket, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: r.dir})
	must(t, err)
	r.bucket = &testBucket{Bucket: bucket}
	return r
}

func (r *rig) sql(text string) { testpg.Exec(r.t, r.url, text) }

func (r *rig) save() {
	r.sql(`CREATE TABLE saved_entry AS TABLE registry_entry; CREATE TABLE saved_head AS TABLE registry_head`)
}

func (r *rig) putBack() {
	r.sql(`DELETE FROM registry_entry; INSERT INTO registry_entry TABLE saved_entry;
		DELETE FROM registry_head; INSERT INTO registry_head TABLE saved_head`)
}

func (r *rig) newHistory() {
	r.sql(`UPDATE history SET history_id = gen_random_uuid(), settled_at = clock_timestamp()`)
}

// restore goes back to what was saved, and starts a broker that remembers nothing.
func (r *rig) restore() broker {
	r.putBack()
	r.newHistory()
	return r.start()
}

func (r *rig) abandonPending() { r.sql(`UPDATE registry_head SET appended_at = 'epoch'`) }

// delayPut has the next PUT fail, and returns what makes it land after all.
func (r *rig) delayPut() func() {
	var late func() error
	r.bucket.onPut = func(land func() error) error { late = land; return tiering.ErrUnavailable }
	return func() { must(r.t, late()) }
}

type broker struct {
	*Log
	t     testing.TB
	store *postgres.Store
}

func (r *rig) start() broker {
	store, err := postgres.Open(r.t.Context(), postgres.Config{URL: r.url})
	must(r.t, err)
	r.t.Cleanup(store.Close)
	cfg := Config{Store: store.Registry()}
	if r.bucket != nil {
		cfg.Bucket, cfg.Owner = r.bucket, r.bucket
	}
	b := broker{New(cfg), r.t, store}
	must(r.t, b.Load(r.t.Context()))
	return b
}

func registration(subject string, version, id int32, text string) []catalog.Change {
	return []catalog.Change{
		{Schema: &catalog.Schema{Context: catalog.ContextOf(subject), ID: id,
			Content: catalog.Content{Type: schema.Avro, Text: text}}},
		{Version: &catalog.Version{Subject: subject, Version: version, ID: id}}}
}

func (b broker) change(changes ...catalog.Change) error {
	return b.Update(b.t.Context(), func(*catalog.State, func(string) (int32, error)) ([]catalog.Change, error) {
		return changes, nil
	})
}

// try adds a version to the subject s.
func (b broker) try(text string) (id int32, err error) {
	err = b.Update(b.t.Context(), func(s *catalog.State, next func(string) (int32, error)) ([]catalog.Change, error) {
		id, err = next(catalog.DefaultContext)
		return registration("s", int32(s.Stats().Versions)+1, id, text), err
	})
	return id, err
}

func (b broker) register(text string) int32 {
	b.t.Helper()
	id, err := b.try(text)
	must(b.t, err)
	return id
}

func (b broker) fails(text string) int32 {
	b.t.Helper()
	id, err := b.try(text)
	if err == nil {
		b.t.Fatalf("%s was acknowledged", text)
	}
	return id
}

// has checks what an id means; "" is nothing.
func (b broker) has(id int32, want string) {
	b.t.Helper()
	must(b.t, b.CatchUp(b.t.Context()))
	got := ""
	if s := b.State().Schema(catalog.SchemaKey{Context: catalog.DefaultContext, ID: id}); s != nil {
		got = s.Text
	}
	if got != want {
		b.t.Fatalf("id %d is %q, want %q", id, got, want)
	}
}

// lists checks the live versions of the subject s, whose texts are letters.
func (b broker) lists(want string) {
	b.t.Helper()
	must(b.t, b.CatchUp(b.t.Context()))
	got := ""
	for _, v := range b.State().Versions("s", catalog.Filter{}) {
		got += b.State().Entry(v).Text
	}
	if got != want {
		b.t.Fatalf("the versions are %q, want %q", got, want)
	}
}
