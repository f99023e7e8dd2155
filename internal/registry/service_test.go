package registry_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/base/memory"
	"varve/internal/registry"
	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

func TestWritesAreVisibleThroughOtherBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, ctx := start(t)
		g := f.peer()
		f.registers("s", record(), 1, 1)
		must(g.SchemaByID(ctx, root, 1, ""))
		must(g.SchemaByID(ctx, root, 1, "s"))
		f.is(g.log.queries.Load(), 1)
		f.registers("s", record("a?"), 2, 2)
		f.is(must(g.Version(ctx, root, "s", catalog.Latest, false)).ID, 2)
		f.registers(":.x:t", text(`"int"`), 1, 1)
		f.is(must(g.SchemaByID(ctx, root, 1, "t")).Text, `"int"`)
		check(f.SetConfig(ctx, root, "", catalog.Config{Level: catalog.Full}))
		f.is(must(g.Config(ctx, root, "", false)).Level, catalog.Full)
		must(f.DeleteSubject(ctx, root, "s", false))
		f.is(must(g.Subjects(ctx, root, catalog.Filter{})), "[]")
		must(f.DeleteSubject(ctx, root, "s", true))
		f.fails(catalog.SchemaNotFound)(g.SchemaByID(ctx, root, 1, ""))
	})
}

func TestMissesShareAQueryThatBeginsAfterThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, ctx := start(t)
		f.log.inject(func(context.Context) error { advance(time.Millisecond); return nil })
		var wg sync.WaitGroup
		wg.Go(func() { must(f.Contexts(ctx, root)) })
		synctest.Wait() // its query is too early for this:
		f.peer().registers("s", record(), 1, 1)
		for id := range int32(500) {
			wg.Go(func() {
				if _, err := f.SchemaByID(ctx, root, id, ""); catalog.IsNotFound(err) != (id != 1) {
					t.Errorf("id %d: %v", id, err)
				}
			})
		}
		wg.Wait()
		f.is(f.log.queries.Load(), 2)
	})
}

func TestReadsGoOnWithoutPostgres(t *testing.T) {
	t.Parallel()
	for _, fault := range []func(context.Context) error{
		func(context.Context) error { return errors.New("refused") },
		func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		synctest.Test(t, func(t *testing.T) {
			f, ctx := start(t)
			f.registers("s", record(), 1, 1)
			f.log.inject(fault)
			f.peer().registers("s", record("a?"), 2, 2)

			limited, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
			defer cancel()
			for range 100 {
				must(f.Version(limited, root, "s", catalog.Latest, false))
				must(f.SchemaByID(limited, root, 1, ""))
				must(f.Register(limited, root, "s", record()))
			}
			check(limited.Err())

			unavailable := f.fails(catalog.Unavailable)
			unavailable(f.SchemaByID(ctx, root, 2, ""))
			unavailable(f.Version(ctx, root, "s", 2, false))
			unavailable(f.Lookup(ctx, root, "s", wrapper("R", "s", 2), false))
			unavailable(f.CheckCompatibility(ctx, root, "new", 0, record()))
			unavailable(f.Register(ctx, root, "s", record("a")))
			_, err := f.Resolver(root).SchemaByID(ctx, 2, "")
			f.is(err == nil || errors.Is(err, serde.ErrNotFound), false)

			f.log.inject(healthy)
			advance(time.Minute)
			f.is(must(f.Version(ctx, root, "s", catalog.Latest, false)).ID, 2)
		})
	}
}

func TestTrapConcurrentRegistrationsKeepIDsApart(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	var wg sync.WaitGroup
	for _, g := range []*fixture{f, f, f.peer(), f.peer()} {
		wg.Go(func() {
			for i := range int32(30) {
				e := must(g.Register(ctx, root, "s", record(fmt.Sprintf("f%d?", i))))
				if e.ID != i+1 || e.Version != i+1 || must(f.SchemaByID(ctx, root, e.ID, "")).Text != e.Text {
					t.Errorf("schema %d became %+v", i, e)
				}
			}
		})
	}
	wg.Wait()
}

func TestParsingIsLazyAndOutsideOfUpdates(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	check(f.SetConfig(ctx, root, "", catalog.Config{Level: catalog.FullTransitive}))
	for i := range int32(10) {
		f.registers("s", record(fmt.Sprintf("f%d?", i)), i+1, i+1)
	}
	var g *fixture
	parses := 0
	g = f.log.db.broker(t, registry.Config{Memory: memory.NewPool(32 << 10), // caches one schema
		Parse: func(src schema.Source) (schema.Schema, error) {
			parses++
			f.is(g.log.updating.Load(), false)
			return formats.Parse(src)
		}})
	must(g.SchemaByID(ctx, root, 3, ""))
	must(g.Lookup(ctx, root, "s", record("f3?"), false))
	g.registers("s", record("f3?"), 4, 4)
	f.is(parses, 1)
	g.registers("s", record(), 11, 11)
	f.is(parses, 12)
}

func TestParsersAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int64
		f := new(database).broker(t, registry.Config{Parse: func(src schema.Source) (schema.Schema, error) {
			begun.Add(1)
			advance(time.Second)
			return formats.Parse(src)
		}})
		var wg sync.WaitGroup
		defer wg.Wait()
		for i := range 20 {
			wg.Go(func() { must(f.CheckCompatibility(t.Context(), root, "s", 0, record(fmt.Sprint("f", i)))) })
		}
		synctest.Wait()
		f.is(begun.Load(), 4)
	})
}

func TestFullRegistryRefusesOnlyGrowth(t *testing.T) {
	t.Parallel()
	pool := memory.NewPool(1200)
	f, ctx := new(database).broker(t, registry.Config{Memory: pool}), t.Context()
	f.registers("s", record(), 1, 1)
	f.fails(catalog.TooLarge)(f.Register(ctx, root, "s", record("a?")))
	f.peer().registers("s", record("a?"), 2, 2)
	f.registers("s", record("a?"), 2, 2)
	must(f.DeleteSubject(ctx, root, "s", false))
	check(f.SetMode(ctx, root, "", catalog.ReadOnly, false))
	f.is(pool.Used(), f.log.state.Stats().Bytes)
}

func TestRegistryBeyondItsMemoryWarnsAndCanBeAdministered(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.registers("s", record(), 1, 1)
	var log strings.Builder
	small := f.log.db.broker(t,
		registry.Config{Memory: memory.NewPool(100), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	must(small.SchemaByID(ctx, root, 1, ""))
	f.fails(0)(nil, small.SetConfig(ctx, root, "s", catalog.Config{Level: catalog.FullTransitive}))
	large := catalog.Config{DefaultMetadata: property("k", strings.Repeat("v", 1000))}
	f.fails(catalog.TooLarge)(nil, small.SetConfig(ctx, root, "s", large))
	f.fails(0)(nil, small.SetMode(ctx, root, "s", catalog.ReadOnly, false))
	f.fails(catalog.TooLarge)(nil, small.SetMode(ctx, root, "new", catalog.ReadOnly, false))
	f.is(strings.Count(log.String(), "level=WARN"), 1)
}

func TestReplacedConfigsCountTowardsTheLimit(t *testing.T) {
	t.Parallel()
	f := new(database).broker(t, registry.Config{Memory: memory.NewPool(300_000)})
	var err error
	for i := 0; i < 30 && err == nil; i++ {
		large := property(fmt.Sprint(i), strings.Repeat("v", 10_000))
		err = f.SetConfig(t.Context(), root, "s", catalog.Config{DefaultMetadata: large})
	}
	f.fails(catalog.TooLarge)(nil, err)
}

func TestResolverNeedsPermissionOnReferences(t *testing.T) {
	t.Parallel()
	f, ctx := start(t)
	f.registers("secret", record("salary"), 1, 1)
	f.registers("mine", wrapper("R", "secret", 1), 2, 1)
	f.deletePermanently("mine")
	_, err := f.Resolver(allowed("READ mine")).SchemaByID(ctx, 2, "")
	f.is(errors.Is(err, serde.ErrForbidden), true)
	must(f.Resolver(allowed("READ mine", "READ secret")).SchemaByID(ctx, 2, ""))
}

func BenchmarkHundredThousandVersions(b *testing.B) {
	const versions = 100_000
	f, ctx := start(b)
	n := 0
	register := func() {
		n++
		must(f.Register(ctx, root, fmt.Sprintf("topic%d-value", n%10_000), record(fmt.Sprintf("f%d?", n))))
	}
	for range versions {
		register()
	}
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	before, loaded := heap(), f.peer()
	check(loaded.log.CatchUp(ctx))
	b.Logf("bytes a version: %.0f, estimated %d", (heap()-before)/versions, loaded.log.state.Stats().Bytes/versions)
	b.Run("id", func(b *testing.B) {
		for i := int32(0); b.Loop(); i++ {
			must(loaded.SchemaByID(ctx, root, i%versions+1, ""))
		}
	})
	b.Run("register", func(b *testing.B) {
		for b.Loop() {
			register()
		}
	})
}

// advance moves synctest's clock.
func advance(d time.Duration) { time.Sleep(d) } //lint:allow test-sleep the clock is fake
