package metadata

import (
	"errors"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TestCheckRegistration: who may register as broker 1, and what that means.
func TestCheckRegistration(t *testing.T) {
	mine := uuid.New()
	other := uuid.New()
	ask := func(change func(*Registration)) Registration {
		r := Registration{ID: 1, Incarnation: mine, Host: "a", Port: 9092, Dirs: []DirID{dirA, dirB}}
		change(&r)
		return r
	}
	asItIs := func(*Registration) {}
	known := func(incarnation uuid.UUID, live bool, dirs ...DirID) *Registered {
		return &Registered{Broker: Broker{ID: 1, Dirs: dirs}, Incarnation: incarnation, LeaseLive: live}
	}

	for _, c := range []struct {
		name string
		old  *Registered
		r    Registration
		want RegistrationKind
		err  *kerr.Error
	}{
		{"new", nil, ask(asItIs), Replace, nil},
		{"the same process", known(mine, true, dirA, dirB), ask(asItIs), Amend, nil},
		{"after its session", known(other, false, dirX), ask(asItIs), Replace, nil},
		{"another live one", known(other, true, dirX), ask(asItIs), 0, kerr.DuplicateBrokerRegistration},
		{"a live one with one of two directories", known(other, true, dirA), ask(asItIs), 0,
			kerr.DuplicateBrokerRegistration},
		{"restarted with its directories", known(other, true, dirB, dirA), ask(asItIs), Replace, nil},
		{"replaced by its successor", known(other, true, dirA, dirB), ask(func(r *Registration) { r.Rejoin = true }), 0,
			kerr.DuplicateBrokerRegistration},
		{"no directory", nil, ask(func(r *Registration) { r.Dirs = nil }), 0, kerr.InvalidRegistration},
		{"a directory twice", nil, ask(func(r *Registration) { r.Dirs = []DirID{dirA, dirA} }), 0,
			kerr.InvalidRegistration},
		{"a reserved directory", nil, ask(func(r *Registration) { r.Dirs = []DirID{uuid.Nil} }), 0,
			kerr.InvalidRegistration},
		{"no address", nil, ask(func(r *Registration) { r.Host = "" }), 0, kerr.InvalidRegistration},
		{"bad id", nil, ask(func(r *Registration) { r.ID = NoBroker }), 0, kerr.InvalidRegistration},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := CheckRegistration(c.old, c.r)
			if got != c.want || (c.err == nil) != (err == nil) || (c.err != nil && !errors.Is(err, c.err)) {
				t.Errorf("got %v %v, want %v %v", got, err, c.want, c.err)
			}
		})
	}
}

// TestCheckGenerations: an older copy of a directory is told from one whose broker had not told the
// latest generation.
func TestCheckGenerations(t *testing.T) {
	for name, c := range map[string]struct {
		known, shown int64 // known -1: never seen
		stale, ahead bool
	}{
		"never seen":                           {-1, 0, false, false},
		"never seen, but old":                  {-1, 7, false, false},
		"as it was left":                       {3, 3, false, false},
		"its broker died before it was told":   {3, 4, false, false},
		"and that as it stopped":               {3, 5, false, false},
		"an older copy":                        {3, 2, true, false},
		"a copy from before generations":       {3, 0, true, false},
		"the database went back in time":       {3, 6, false, true},
		"from before generations, as it is":    {0, 0, false, false},
		"begun by a broker that never came on": {0, 1, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			known := map[DirID]int64{dirB: 5}
			if c.known >= 0 {
				known[dirA] = c.known
			}
			stale, ahead := CheckGenerations(known, Registration{Dirs: []DirID{dirA, dirB},
				Generations: map[DirID]int64{dirA: c.shown, dirB: 5}})
			if len(stale) > 0 != c.stale || len(ahead) > 0 != c.ahead || len(stale)+len(ahead) > 1 {
				t.Errorf("stale %v, ahead %v", stale, ahead)
			}
		})
	}
}
