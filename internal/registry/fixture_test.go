package registry_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/registry"
	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/security"
)

var root = registry.Broker{}

// A database holds the changes of several brokers, serialized.
type database struct {
	mu      sync.Mutex
	changes [][]byte
}

// A fakeLog learns of other brokers' changes only when it asks.
type fakeLog struct {
	db       *database
	state    *catalog.State
	applied  int
	queries  atomic.Int64
	updating atomic.Bool
	fault    atomic.Pointer[func(context.Context) error] // runs between a query and its response
}

func (l *fakeLog) State() *catalog.State { return l.state }

func (l *fakeLog) inject(fault func(context.Context) error) { l.fault.Store(&fault) }

func healthy(context.Context) error { return nil }

func (l *fakeLog) CatchUp(ctx context.Context) error {
	l.queries.Add(1)
	l.db.mu.Lock()
	end := len(l.db.changes)
	l.db.mu.Unlock()
	if err := (*l.fault.Load())(ctx); err != nil {
		return err
	}
	l.db.mu.Lock()
	defer l.db.mu.Unlock()
	l.applyUpTo(end)
	return nil
}

func (l *fakeLog) applyUpTo(end int) {
	for ; l.applied < end; l.applied++ {
		var changes []catalog.Change
		check(json.Unmarshal(l.db.changes[l.applied], &changes))
		l.state.Apply(changes...)
	}
}

func (l *fakeLog) Update(ctx context.Context,
	decide func(*catalog.State, catalog.NextID) ([]catalog.Change, error)) error {
	if err := (*l.fault.Load())(ctx); err != nil {
		return err
	}
	l.db.mu.Lock()
	defer l.db.mu.Unlock()
	l.updating.Store(true)
	defer l.updating.Store(false)
	l.applyUpTo(len(l.db.changes))
	changes, err := decide(l.state, func(context string) (int32, error) { return l.state.MaxID(context) + 1, nil })
	if err == nil && len(changes) > 0 {
		l.db.changes = append(l.db.changes, must(json.Marshal(changes)))
		l.applyUpTo(len(l.db.changes))
	}
	return err
}

type fixture struct {
	*registry.Service
	t   testing.TB
	log *fakeLog
}

func (db *database) broker(t testing.TB, cfg registry.Config) *fixture {
	log := &fakeLog{db: db, state: catalog.NewState()}
	log.inject(healthy)
	if cfg.Log = log; cfg.Parse == nil {
		cfg.Parse = formats.Parse
	}
	return &fixture{registry.New(cfg), t, log}
}

func start(t testing.TB) (*fixture, context.Context) {
	return new(database).broker(t, registry.Config{}), t.Context()
}

func (f *fixture) peer() *fixture { return f.log.db.broker(f.t, registry.Config{}) }

// registers requires a registration to result in an id and a version.
func (f *fixture) registers(subject string, r catalog.Request, id, version int32) catalog.Entry {
	f.t.Helper()
	e, err := f.Register(f.t.Context(), root, subject, r)
	if err != nil || e.ID != id || e.Version != version {
		f.t.Fatalf("%s: got id %d, version %d, %v; want id %d, version %d", subject, e.ID, e.Version, err, id, version)
	}
	return e
}

// fails returns a function that requires the results of a call to have an error code, and returns the message.
func (f *fixture) fails(code int) func(any, error) string {
	return func(_ any, err error) string {
		f.t.Helper()
		if catalog.CodeOf(err) != code {
			f.t.Fatalf("got error %d (%v), want %d", catalog.CodeOf(err), err, code)
		}
		return fmt.Sprint(err)
	}
}

// is compares printed forms.
func (f *fixture) is(got, want any) {
	f.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		f.t.Fatalf("got %v, want %v", got, want)
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func text(text string) catalog.Request { return catalog.Request{Content: catalog.Content{Text: text}} }

// record has an int field for each name, with a default if the name ends in "?".
func record(names ...string) catalog.Request {
	fields := make([]string, len(names))
	for i, name := range names {
		fields[i] = fmt.Sprintf(`{"name": %q, "type": "int"}`, name)
		if name, ok := strings.CutSuffix(name, "?"); ok {
			fields[i] = fmt.Sprintf(`{"name": %q, "type": "int", "default": 0}`, name)
		}
	}
	return text(`{"type": "record", "name": "R", "fields": [` + strings.Join(fields, ", ") + `]}`)
}

// wrapper is a record around the type inner, which it refers to.
func wrapper(inner, subject string, version int32) catalog.Request {
	r := text(`{"type":"record","name":"W` + inner + `","fields":[{"name":"f","type":"` + inner + `"}]}`)
	r.References = []schema.Reference{{Name: inner, Subject: subject, Version: version}}
	return r
}

func withID(r catalog.Request, id, version int32) catalog.Request {
	r.ID, r.Version = id, version
	return r
}

func property(name, value string) *catalog.Metadata {
	return &catalog.Metadata{Properties: map[string]string{name: value}}
}

func withProperty(r catalog.Request, name, value string) catalog.Request {
	r.Metadata = property(name, value)
	return r
}

// A user has permissions such as "READ orders".
type user struct{ permissions, audit []string }

func allowed(permissions ...string) *user { return &user{permissions: permissions} }

func (u *user) May(op kmsg.ACLOperation, on security.Resource) bool {
	return slices.Contains(u.permissions, op.String()+" "+on.Name)
}

func (u *user) Require(op kmsg.ACLOperation, on security.Resource) error {
	if u.May(op, on) {
		return nil
	}
	u.audit = append(u.audit, "denied "+op.String()+" "+on.Name)
	return errors.New(u.audit[len(u.audit)-1])
}

func (u *user) Audit(_ kmsg.ACLOperation, _ security.Resource, detail string, _ error) {
	u.audit = append(u.audit, detail)
}
