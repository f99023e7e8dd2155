package persister

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"varve/commitlog"
	"varve/internal/share/sharestate"
)

var errAway = errors.New("away")

// fakeStore holds up writes until gate, if any, is closed.
type fakeStore struct {
	Store
	mu      sync.Mutex
	rows    map[sharestate.Key]sharestate.State
	batches []int
	reads   int
	err     error
	gate    chan struct{}
	onClaim func()
}

func (s *fakeStore) ClaimShareStates(_ context.Context, claims []sharestate.Claim) (states []sharestate.State,
	_ []error, _ error) {
	for _, c := range claims {
		s.rows[c.Key] = sharestate.State{Key: c.Key, Sequence: s.rows[c.Key].NextClaim()}
		states = append(states, s.rows[c.Key])
	}
	s.onClaim()
	return states, make([]error, len(claims)), nil
}

func (s *fakeStore) WriteShareStates(_ context.Context, states []sharestate.State) (map[sharestate.Key]bool, error) {
	if s.gate != nil {
		<-s.gate
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, s.err
	}
	s.batches = append(s.batches, len(states))
	written := map[sharestate.Key]bool{}
	for _, state := range states {
		if row := s.rows[state.Key]; row.SameClaim(state) && row.Sequence < state.Sequence {
			s.rows[state.Key], written[state.Key] = state, true
		}
	}
	return written, nil
}

func (s *fakeStore) ShareStatesByKey(context.Context, []sharestate.Key) ([]sharestate.State, error) {
	s.reads++
	return slices.Collect(maps.Values(s.rows)), s.err
}

func (s *fakeStore) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
}

type emptyLog struct{}

func (emptyLog) Epochs() []commitlog.EpochEntry { return nil }
func (emptyLog) End() int64                     { return 0 }

type rig struct {
	*testing.T
	p       *Persister
	store   *fakeStore
	stop    func()
	changed []string
}

func run(t *testing.T, test func(*rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		store := &fakeStore{rows: map[sharestate.Key]sharestate.State{}, onClaim: func() {}}
		r := &rig{T: t, p: New(store), store: store, stop: stop}
		r.p.OnChange(func(key sharestate.Key) { r.changed = append(r.changed, key.Group) })
		go r.p.Run(ctx)
		test(r)
	})
}

func (r *rig) claim(group string) sharestate.State {
	state, err := r.p.Claim(r.Context(), sharestate.Key{Group: group}, 0, emptyLog{})
	r.want(err, nil)
	synctest.Wait()
	return state
}

func (r *rig) write(state sharestate.State, start int64) chan error {
	done := make(chan error, 1)
	state.StartOffset = start
	r.p.Write(state, func(err error) { done <- err })
	synctest.Wait()
	return done
}

func (r *rig) check() error { return r.p.Job().RunOnce(r.Context()) }

func (r *rig) want(got, want error) {
	r.Helper()
	if !errors.Is(got, want) {
		r.Errorf("got %v, want %v", got, want)
	}
}

func TestWritesShareAStatementAndWaitForItsCommit(t *testing.T) {
	run(t, func(r *rig) {
		a, b := r.claim("a"), r.claim("b")
		r.store.gate = make(chan struct{})
		results := []chan error{r.write(a, 1), r.write(a, 2), r.write(b, 1), r.write(a, 3)}
		if slices.ContainsFunc(results, func(done chan error) bool { return len(done) > 0 }) {
			r.Fatal("a write is confirmed before its commit")
		}
		close(r.store.gate)
		for _, done := range results {
			r.want(<-done, nil)
		}
		if !slices.Equal(r.store.batches, []int{1, 2}) || r.store.rows[a.Key].StartOffset != 3 {
			r.Errorf("batches of %d rows have left %+v", r.store.batches, r.store.rows)
		}
	})
}

func TestEndedClaimsCannotWrite(t *testing.T) {
	run(t, func(r *rig) {
		first, second := r.claim("a"), r.claim("a")
		r.want(<-r.write(first, 1), sharestate.ErrFenced)
		r.p.Release(first)
		r.want(<-r.write(second, 1), nil)
		clear(r.store.rows)
		r.want(<-r.write(second, 2), sharestate.ErrFenced)
	})
}

func TestOutage(t *testing.T) {
	run(t, func(r *rig) {
		a := r.claim("a")
		r.store.fail(errAway)
		retried := r.write(a, 1)
		r.store.fail(nil)
		r.want(<-retried, nil)

		r.store.fail(errAway)
		r.want(<-r.write(a, 2), errAway)
		if r.want(r.check(), errAway); r.p.Reachable() {
			r.Error("reachable in an outage")
		}
		r.store.fail(nil)
		if r.want(r.check(), nil); !r.p.Reachable() {
			r.Error("the job has not noticed the end of the outage")
		}

		r.store.fail(errAway)
		pending := r.write(a, 3)
		r.stop()
		r.want(<-pending, errStopped)
		r.want(<-r.write(a, 4), errStopped)
	})
}

func TestAResetIsNoticedDespiteAFailedCheck(t *testing.T) {
	run(t, func(r *rig) {
		a, _ := r.claim("a"), r.claim("b")
		if r.want(r.check(), nil); r.store.reads > 0 {
			r.Error("an idle broker asks Postgres")
		}
		a.StateEpoch++
		r.store.rows[a.Key] = a
		r.p.OnImage(nil)
		r.store.fail(errAway)
		r.want(r.check(), errAway)
		r.store.fail(nil)
		if r.want(r.check(), nil); !slices.Equal(r.changed, []string{"a"}) {
			r.Errorf("changed: %q", r.changed)
		}
	})
}

func TestADeletionOvertakesAClaim(t *testing.T) {
	run(t, func(r *rig) {
		r.store.onClaim = func() {
			clear(r.store.rows)
			r.p.OnImage(nil)
			r.want(r.check(), nil)
		}
		r.claim("a")
		if r.want(r.check(), nil); len(r.changed) != 1 {
			r.Errorf("changed: %q", r.changed)
		}
	})
}
