package purgatory

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/base/wait"
)

// A trace has the calls that operations have got, in order.
type trace struct {
	mu    sync.Mutex
	calls []string
}

func (tr *trace) add(call string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.calls = append(tr.calls, call)
}

func (tr *trace) want(t *testing.T, calls ...string) {
	t.Helper()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if !slices.Equal(tr.calls, calls) {
		t.Errorf("got %q, want %q", tr.calls, calls)
	}
	tr.calls = nil
}

type tracedOperation struct {
	name  string
	trace *trace
	due   atomic.Bool
}

func (o *tracedOperation) IsDue() bool { return o.due.Load() }

func (o *tracedOperation) Finish() { o.trace.add("finish " + o.name) }

func (o *tracedOperation) Resume(isExpired bool) bool {
	if isExpired {
		o.trace.add("expire " + o.name)
	} else {
		o.trace.add("resume " + o.name)
	}
	return true
}

// withParked parks an operation under each name, for an hour.
func withParked(t *testing.T, names []string, test func(*testing.T, *Purgatory[string], *trace, []*tracedOperation)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var p Purgatory[string]
		var ops []*tracedOperation
		tr := &trace{}
		for _, name := range names {
			ops = append(ops, &tracedOperation{name: name, trace: tr})
			p.Park(t.Context(), time.Now().Add(time.Hour), name, ops[len(ops)-1])
		}
		test(t, &p, tr, ops)
	})
}

func TestABatchResumesOnItsOwnGoroutine(t *testing.T) {
	withParked(t, []string{"a", "b", "c"}, func(t *testing.T, p *Purgatory[string], tr *trace, ops []*tracedOperation) {
		p.Batch(func() {
			ops[0].due.Store(true)
			ops[2].due.Store(true)
			for _, op := range ops {
				p.Touch(op.name)
			}
			synctest.Wait()
			tr.want(t)
		})
		tr.want(t, "resume a", "resume c", "finish a", "finish c")
		if p.Len() != 1 {
			t.Errorf("%d are parked", p.Len())
		}
	})
}

func TestATouchOutsideABatchResumes(t *testing.T) {
	withParked(t, []string{"a"}, func(t *testing.T, p *Purgatory[string], tr *trace, ops []*tracedOperation) {
		ops[0].due.Store(true)
		p.Touch("a")
		p.Touch("a")
		synctest.Wait()
		tr.want(t, "resume a", "finish a")

		// This time the touch has come first.
		p.Park(t.Context(), time.Now().Add(time.Hour), "a", ops[0])
		synctest.Wait()
		tr.want(t, "resume a", "finish a")
	})
}

func TestABatchThatHangsHoldsUpNobodyForLong(t *testing.T) {
	withParked(t, []string{"a"}, func(t *testing.T, p *Purgatory[string], tr *trace, ops []*tracedOperation) {
		p.Batch(func() {
			ops[0].due.Store(true)
			p.Touch("a")
			wait.Sleep(t.Context(), 2*sweepInterval)
			tr.want(t, "resume a", "finish a")
		})
	})
}

func TestALargeBatchIsResumedWhole(t *testing.T) {
	names := slices.Repeat([]string{"a"}, 3*maxResumed+1)
	withParked(t, names, func(t *testing.T, p *Purgatory[string], tr *trace, ops []*tracedOperation) {
		for _, op := range ops {
			op.due.Store(true)
		}
		p.Batch(func() { p.Touch("a") })
		synctest.Wait()
		if len(tr.calls) != 2*len(ops) {
			t.Errorf("%d calls for %d operations", len(tr.calls), len(ops))
		}
	})
}

func TestParkedOperationsExpire(t *testing.T) {
	withParked(t, []string{"a"}, func(t *testing.T, p *Purgatory[string], tr *trace, _ []*tracedOperation) {
		ctx, cancel := context.WithCancel(t.Context())
		p.Park(ctx, time.Now().Add(time.Hour), "b", &tracedOperation{name: "b", trace: tr})
		wait.Sleep(t.Context(), time.Minute)
		tr.want(t)

		cancel()
		wait.Sleep(t.Context(), 2*sweepInterval)
		tr.want(t, "expire b", "finish b")
		wait.Sleep(t.Context(), time.Hour)
		tr.want(t, "expire a", "finish a")

		p.mu.Lock()
		defer p.mu.Unlock()
		if m := &p.mu.parking; m.sweeping || len(m.byKey) > 0 {
			t.Errorf("something is left: %+v", m)
		}
	})
}
