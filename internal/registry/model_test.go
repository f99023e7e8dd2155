package registry_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"varve/internal/registry/catalog"
	"varve/internal/test/testenv"
)

// Random operations through two brokers keep the registry's promises after every step.
func TestRandomHistories(t *testing.T) {
	t.Parallel()
	for stream := range testenv.Size[uint64](4, 40) {
		random := rand.New(rand.NewPCG(testenv.Seed(t), stream))
		synctest.Test(t, func(t *testing.T) {
			f, ctx := start(t)
			brokers, meanings := []*fixture{f, f.peer()}, map[any]string{}
			check(f.SetConfig(ctx, root, catalog.GlobalScope, catalog.Config{Level: catalog.None}))
			for range 250 {
				i := random.IntN(2)
				brokers[i].randomStep(random)
				brokers[1-i].checkPromises(meanings)
				f.is(brokers[0].everything(), brokers[1].everything())
			}
			f.is(len(meanings) > 10, true)
			f.peer().checkPromises(meanings)
		})
	}
}

func (f *fixture) everything() []catalog.Entry {
	return must(f.Schemas(f.t.Context(), root, catalog.Filter{Prefix: catalog.AllContexts, Deleted: true}))
}

func (f *fixture) randomStep(random *rand.Rand) {
	pick := func() string { return []string{"a", "b", ":.:c", ":.x:a"}[random.IntN(4)] }
	ctx, subject, permanent := f.t.Context(), pick(), random.IntN(2) == 0
	r := record(fmt.Sprint("f", random.IntN(4)))
	if random.IntN(4) == 0 {
		r = wrapper("R", pick(), 1+random.Int32N(2))
	}
	var err error
	switch step := random.IntN(10); {
	case step < 3:
		var e catalog.Entry
		if e, err = f.Register(ctx, root, subject, r); err == nil {
			f.is(must(f.Lookup(ctx, root, subject, r, false)), e)
			f.registers(subject, r, e.ID, e.Version)
		}
	case step < 4:
		check(f.SetMode(ctx, root, subject, catalog.Import, true))
		_, err = f.Register(ctx, root, subject, withID(r, 1+random.Int32N(30), random.Int32N(5)))
		must(f.DeleteMode(ctx, root, subject))
	case step < 7:
		_, err = f.DeleteVersion(ctx, root, subject, random.Int32N(6)-1, permanent)
	default:
		_, err = f.DeleteSubject(ctx, root, subject, permanent)
	}
	if catalog.CodeOf(err) >= catalog.StoreFailed {
		f.t.Fatal(err)
	}
}

// checkPromises requires that clients can fetch every id with its references, and that no id or guid in meanings,
// to which it adds the new ones, is lost or has changed.
func (f *fixture) checkPromises(meanings map[any]string) {
	ctx, resolver := f.t.Context(), f.Resolver(root)
	for _, e := range f.everything() {
		f.is(must(f.SchemaByID(ctx, root, e.ID, e.Subject)).Content, e.Content)
		src := must(resolver.SchemaByID(ctx, e.ID, e.Subject))
		for _, ref := range e.References {
			target := must(f.Version(ctx, root, catalog.Qualify(e.Key().Context, ref.Subject), ref.Version, true))
			f.is(target.Text, src.Dependencies[0].Text)
		}
		for _, name := range []any{e.Key(), e.GUID} {
			if meanings[name] == "" {
				meanings[name] = fmt.Sprint(src)
			}
			f.is(src, meanings[name])
		}
	}
	for name, meaning := range meanings {
		if key, ok := name.(catalog.SchemaKey); ok {
			f.is(must(resolver.SchemaByID(ctx, key.ID, catalog.Qualify(key.Context, ""))), meaning)
		} else {
			f.is(must(resolver.SchemaByGUID(ctx, fmt.Sprint(name))), meaning)
		}
	}
}
