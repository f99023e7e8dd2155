package commit

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"varve/internal/table"
	"varve/internal/test/testenv"
)

var errInjected = errors.New("injected fault")

// faultAt returns a hook whose n-th request fails, before or after its effect, and with a crash all later ones too.
func faultAt(n int, after, crash bool) hook {
	var mu sync.Mutex
	return func(_, _ string, do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		if n--; n > 0 || n < 0 && !crash {
			return do()
		}
		if n == 0 && after {
			return cmp.Or(do(), errInjected)
		}
		return errInjected
	}
}

// overtakeAt returns a hook that calls other before the first request of a kind.
func overtakeAt(kind string, other func()) hook {
	once := sync.OnceFunc(other)
	return func(op, _ string, do func() error) error {
		if op == kind {
			once()
		}
		return do()
	}
}

func TestLostCommitResponse(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.convert(10)
	c := r.committer(func(op, _ string, do func() error) error {
		if err := do(); err != nil || op != "commit" {
			return err
		}
		return errInjected
	})
	is(t, c.Publish(r.ctx, table.Table{Topic: r.topic}), errInjected)
	r.ok(c.Sweep(r.ctx))
	r.want(span(0, 10))
	r.wantNoGarbage()
}

// TestFaults has committers crash, lose responses and overtake each other. After each step the current snapshot has
// exactly the live files' offsets, and the oldest one can be read.
func TestFaults(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r, random := newRig(t), rand.New(rand.NewPCG(testenv.Seed(t), 0))
	steps, end := 30, int64(0)
	if testenv.IsAll() {
		steps = 600
	}
	act := func(c *Committer) {
		live := r.files(true, table.Live)
		slices.SortFunc(live, func(a, b table.File) int { return cmp.Compare(a.Ranges[0].Start, b.Ranges[0].Start) })
		var err error
		switch choice := random.IntN(8); {
		case choice < 3 && len(live) > 1:
			e := r.merge(live[random.IntN(len(live)):]...)
			e.ExpireAll = choice == 0
			err = c.Commit(r.ctx, r.table(), e)
		case choice == 3 && len(live) > 0:
			err = cmp.Or(c.Discard(r.ctx, r.table(), live[random.IntN(len(live))]), c.RunOnce(r.ctx))
		default:
			end += 3
			r.convert(end)
			err = c.RunOnce(r.ctx)
		}
		r.pass(time.Duration(random.IntN(20)) * time.Minute)
		for _, err := range []error{err, c.Sweep(r.ctx)} {
			if err != nil && !errors.Is(err, errInjected) && !table.IsRefusal(err) {
				t.Error(err)
			}
		}
	}

	for range steps {
		if random.IntN(3) == 0 {
			act(r.committer(overtakeAt([]string{"get", "intend", "commit"}[random.IntN(3)], func() { act(r.c) })))
		} else {
			act(r.committer(faultAt(1+random.IntN(12), random.IntN(2) == 0, random.IntN(2) == 0)))
		}
		if current := r.table(); current.Readable() {
			var live []table.Range
			for _, f := range r.files(true, table.Live) {
				live = table.Normalize(live, f.Ranges)
			}
			r.want(live...)
			if snapshots := r.metadata().Snapshots; len(snapshots) > 1 {
				r.offsets(current.MetadataKey, snapshots[0].ID)
			}
		}
	}
	r.append(end)
	r.wantNoGarbage()
	r.want(span(0, end))
}
