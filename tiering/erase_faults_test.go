package tiering_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// A watchedStack is a stack whose erasers work only when the test says so. After each of their
// passes it compares the receipt with all objects, listed or not.
type watchedStack struct {
	erasingStack
	memory  *testfault.Memory
	sql     *testpg.Session
	topics  int
	erasure uuid.UUID
}

func startWatched(t *testing.T, database string, adjust ...func(*tiering.Config)) *watchedStack {
	t.Helper()
	s := startStackOn(t, database, nil, append(adjust, func(c *tiering.Config) {
		c.MergeRate = func() int64 { return 0 }
	})...)
	s.undelete.Store(int64(time.Hour))
	w := &watchedStack{erasingStack: erasingStack{stack: s}, memory: &testfault.Memory{},
		sql: testpg.Connect(t, database)}
	s.bucket.Bucket = w.memory
	return w
}

// begin makes a topic as fillForErasure does, and asks for its erasure. Failures are t's from now
// on.
func (w *watchedStack) begin(t *testing.T) {
	t.Helper()
	w.t = t
	w.topics++
	w.fillForErasure(fmt.Sprint("topic-", w.topics))
	w.erasure = w.ask()
}

// A link is an eraser's way to Postgres. A test may change it between two passes.
type link struct {
	*postgres.Store
	failures atomic.Int32 // of OpenErasures
}

func (l *link) OpenErasures(ctx context.Context, self metadata.BrokerID) ([]metadata.Erasure, error) {
	open, err := l.Store.OpenErasures(ctx, self)
	if err != nil {
		l.failures.Add(1)
	}
	return open, err
}

// An eraser is a process of the stack's broker.
type eraser struct {
	*tiering.Eraser
	tier *tiering.Manager
	link *link
}

// newEraser returns a process that remembers nothing, and whose doomed objects are due at once.
func (w *watchedStack) newEraser(bucket tiering.Bucket, adjust ...func(*tiering.Config)) eraser {
	l := &link{Store: w.store}
	cfg := tiering.Config{Self: 1, Bucket: bucket, Manifest: l, Ledger: l, Partitions: w.replicas,
		TaskInterval: 5 * time.Millisecond, DeleteGrace: time.Nanosecond}
	for _, f := range adjust {
		f(&cfg)
	}
	tier := tiering.New(cfg)
	return eraser{tiering.NewEraser(tier, tiering.EraserConfig{Store: l,
		Dirs: []*commitlog.Dir{w.partition.Log().Dir()}, ClearCache: func() error { return nil }}), tier, l}
}

// objectsWithKey lists the objects that have the key, whether the bucket lists them or not.
func (w *watchedStack) objectsWithKey() (keys []string) {
	for _, key := range w.memory.Keys("") {
		if body, err := w.memory.Get(context.Background(), key, 0, -1); err == nil {
			if data, _ := io.ReadAll(body); bytes.Contains(buckettest.Content(data), []byte(erasedKey)) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// isDone reports whether the receipt says so, and fails the test if an object has the key all the
// same. Any goroutine may call it.
func (w *watchedStack) isDone() bool {
	state, err := w.store.ErasureState(w.t.Context(), w.erasure)
	if err != nil {
		w.t.Error(err)
		return true
	}
	if left := w.objectsWithKey(); state.DoneAt != nil && left != nil {
		w.t.Errorf("the receipt says done, and %q have the key", left)
	}
	return state.DoneAt != nil
}

// pass has e do one pass, and reports whether the erasure is done.
func (w *watchedStack) pass(e eraser) bool {
	w.t.Helper()
	must(w.t, e.EraseOnce(w.t.Context()))
	return w.isDone()
}

// passesToEnd is more passes than an erasure takes when nothing is in its way.
const passesToEnd = 5

// wantWaiting has e work, and fails the test if the erasure ends.
func (w *watchedStack) wantWaiting(e eraser) {
	w.t.Helper()
	for range passesToEnd {
		if w.pass(e) {
			w.t.Fatal("the erasure has not waited")
		}
	}
}

// finish has e work until the erasure ends. The claims of earlier deletions have run out by then.
func (w *watchedStack) finish(e eraser) {
	w.t.Helper()
	w.sql.Exec(w.t, `UPDATE remote_segment SET claimed_until = NULL WHERE state = 2 AND reason = $1`,
		metadata.ReasonErased)
	eventually(w.t, func() bool { return w.pass(e) })
}

// wantErased fails the test unless the key is gone from the topic of begin, all other records are
// there, and the receipt has so many files and objects.
func (w *watchedStack) wantErased(places int) {
	w.t.Helper()
	removed, err := w.store.Removed(w.t.Context(), w.partition.Key().TopicID, time.Hour)
	if err != nil || len(removed) != 1 {
		w.t.Fatalf("%d segments can be restored, %v", len(removed), err)
	}
	got := fmt.Sprint(w.objectsWithKey(), w.holders(), w.keysIn(removed[0].RemoteSegment), "|", w.keysIn(w.live()...),
		"|", w.localKeys())
	if want := "[] []0:a|3:b|0:a 3:b 4:c"; got != want {
		w.t.Errorf("%s, want %s", got, want)
	}

	receipt, err := w.store.ErasedPlaces(w.t.Context(), w.erasure)
	if err != nil || len(receipt) != places {
		w.t.Errorf("the receipt has %+v, %v", receipt, err)
	}
}

// filledPlaces is how many files and objects of fillForErasure have the key.
const filledPlaces = 6

// work has e work until the erasure ends, or Postgres is away. Any goroutine may call it.
func (w *watchedStack) work(ctx context.Context, e eraser) error {
	for !w.isDone() {
		if err := e.EraseOnce(ctx); err != nil {
			return err
		}
	}
	return nil
}

// TestFaultsOfAnErasureWithoutPostgres: Postgres goes away before each write of an erasure. The
// broker goes on with the bucket and its disk. When Postgres is back, the same process ends the
// erasure with all that it remembers.
func TestFaultsOfAnErasureWithoutPostgres(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	testfault.Each(t, []testfault.Kind{testfault.PostgresGone}, func(t *testing.T, p *testfault.Process) {
		w.begin(t)
		e := w.newEraser(p.Bucket(w.memory))
		err := p.RunWithStore(t, w.database, func(ctx context.Context, store *postgres.Store) error {
			e.link.Store = store
			return w.work(ctx, e)
		}, nil)
		if p.Calm() {
			must(t, err)
		}

		e.link.Store = w.store
		w.finish(e)
		w.wantErased(filledPlaces)
	})
}

// beforePut is a store that calls a function before each Put.
type beforePut struct {
	tiering.Bucket
	call func()
}

func (b beforePut) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	b.call()
	return b.Bucket.Put(ctx, key, body, o)
}

// TestARunningEraserOutlastsPostgres: Postgres refuses all connections from the middle of the first
// rewrite on. The eraser keeps asking, and ends the erasure by itself when Postgres is back.
func TestARunningEraserOutlastsPostgres(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	address, err := url.Parse(w.database)
	must(t, err)
	proxy := testcluster.StartProxy(t, address.Host)
	address.Host = proxy.Addr()
	store, err := postgres.Open(t.Context(), postgres.Config{URL: address.String(),
		Undelete: func() time.Duration { return time.Hour }})
	must(t, err)
	t.Cleanup(store.Close)

	w.begin(t)
	var cut atomic.Bool
	e := w.newEraser(beforePut{w.memory, sync.OnceFunc(func() {
		proxy.Cut(testcluster.Refused)
		cut.Store(true)
	})})
	e.link.Store = store
	stop := w.background(e.Run)
	eventually(t, func() bool { return cut.Load() && e.link.failures.Load() >= passesToEnd })
	if w.isDone() {
		t.Fatal("the erasure has ended without Postgres")
	}

	proxy.Heal()
	eventually(t, w.isDone)
	stop()
	w.wantErased(filledPlaces)
}

// TestFaultsOfAnErasureInABucketThatStalls: each write to the bucket waits, while a second process
// works on the erasure. The receipt waits for a deletion that hangs, until the second process takes
// it over. The write that arrives afterwards does no harm.
func TestFaultsOfAnErasureInABucketThatStalls(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	testfault.Each(t, []testfault.Kind{testfault.Stalled}, func(t *testing.T, p *testfault.Process) {
		w.begin(t)
		first := w.newEraser(p.Bucket(w.memory))
		second := w.newEraser(w.memory)
		must(t, p.Run(t, func(ctx context.Context) error { return w.work(ctx, first) }, func() {
			for range passesToEnd {
				w.pass(second)
			}
			w.finish(second)
			w.wantErased(filledPlaces)
		}))

		must(t, second.tier.Sweep(t.Context()))
		w.wantErased(filledPlaces)
	})
}

// lateList is a store whose listing has the keys that the test says, whether they exist or not.
type lateList struct {
	tiering.Bucket
	keys []string
}

func (b *lateList) List(_ context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	for _, key := range b.keys {
		if strings.HasPrefix(key, prefix) && key > after && !f(tiering.ObjectInfo{Key: key}) {
			break
		}
	}
	return nil
}

// TestErasureInABucketThatListsLate: the listing lacks objects, or still has deleted ones. The
// erasure goes by the rows of Postgres, and waits for no object that is gone.
func TestErasureInABucketThatListsLate(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))

	t.Run("no object is listed yet", func(t *testing.T) {
		w.begin(t)
		w.finish(w.newEraser(&lateList{Bucket: w.memory}))
		w.wantErased(filledPlaces)
	})

	t.Run("deleted objects are still listed", func(t *testing.T) {
		w.begin(t)
		e := w.newEraser(&lateList{w.memory, w.memory.Keys("")})

		// The old objects go before the second round lists the bucket.
		eventually(t, func() bool { return w.pass(e) || w.state(w.erasure).Round > 1 })
		eventually(t, func() bool {
			must(t, e.tier.Sweep(t.Context()))
			return w.objectsWithKey() == nil
		})
		w.finish(e)
		w.wantErased(filledPlaces)
	})

	t.Run("an unknown object is listed from the second round on", func(t *testing.T) {
		w.begin(t)
		bucket := &lateList{w.memory, w.memory.Keys("")}
		unknown := w.live()[0]
		data := w.object(unknown)
		unknown.ID = uuid.New()
		w.putBytes(&unknown, data)

		e := w.newEraser(bucket)
		eventually(t, func() bool { return w.pass(e) || w.state(w.erasure).Round > 1 })
		bucket.keys = w.memory.Keys("")
		w.wantWaiting(e)
		eventually(t, func() bool {
			return w.pass(e) || strings.Contains(w.state(w.erasure).Brokers[0].Doing, unknown.ID.String())
		})

		must(t, w.memory.Delete(t.Context(), []string{tiering.LogKey(&unknown)}))
		w.finish(e)
		w.wantErased(filledPlaces + 1)
	})
}
