package tiering_test

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/test/testpg"
	"varve/tiering"
)

// A driver is what a stack needs to call the jobs of its tier. Nothing happens in between, unless
// the test calls runConcurrently.
type driver struct {
	slow       hanging
	running    sync.WaitGroup
	hung       map[string]chan struct{} // by job: closed when its run in the hanging store has ended
	concurrent bool
}

// run runs the named jobs once, or all of them, without backoff. A run that meets the hanging store
// stays there, and its job is left out until it has ended.
func (s *stack) run(names ...string) {
	for _, job := range s.tier.Jobs() {
		if s.hung[job.Name] != nil || len(names) > 0 && !slices.Contains(names, job.Name) {
			continue
		}
		ctx, done := s.t.Context(), make(chan struct{})
		s.running.Go(func() {
			defer close(done)
			s.tier.EndBackoff()
			_ = job.RunOnce(ctx) // tests look at what it has done
		})
		select {
		case <-done:
		case <-s.slow.reached:
			s.hung[job.Name] = done
		}
	}
}

// passes runs all jobs n times, for tests of what must not happen.
func (s *stack) passes(n int) {
	for range n {
		s.run()
	}
}

// runUntil runs all jobs, and again until ok returns true: one job may need the result of another,
// or an image that is still on its way.
func (s *stack) runUntil(ok func() bool) {
	s.t.Helper()
	eventually(s.t, func() bool {
		if !s.concurrent {
			s.run()
		}
		return ok()
	})
}

// awaitLive runs the jobs until n segments are live.
func (s *stack) awaitLive(n int) {
	s.t.Helper()
	s.runUntil(func() bool { return len(s.live()) == n })
}

// runConcurrently has the jobs run as in a broker. Each job has a test that does so, for the race
// detector.
func (s *stack) runConcurrently() (stop func()) {
	s.concurrent = true
	return s.background(s.tier.Run)
}

// expireIntents makes unfinished uploads so old that the sweeper takes them for given up.
func (s *stack) expireIntents() {
	s.t.Helper()
	testpg.Exec(s.t, s.database, `
		UPDATE history SET settled_at = settled_at - interval '5 hours' WHERE isfinite(settled_at);
		UPDATE remote_segment SET changed_at = changed_at - interval '5 hours' WHERE state = 0`)
}

// hanging is a store that does not answer a Put while it hangs: what it was sent is there when it
// goes on.
type hanging struct {
	tiering.Bucket
	hangs   atomic.Pointer[chan struct{}] // closed when it goes on; nil: it answers
	puts    atomic.Int32                  // that hang, or did
	reached chan struct{}                 // gets a value when a Put begins to hang
}

// hang has the store hang until goOn is called, which returns when the runs that hung have ended.
func (s *stack) hang() (goOn func()) {
	c := make(chan struct{})
	s.slow.hangs.Store(&c)
	return func() {
		s.slow.hangs.Store(nil)
		close(c)
		s.running.Wait()
		clear(s.hung)
		select {
		case <-s.slow.reached: // by a Put that was not of run
		default:
		}
	}
}

func (b *hanging) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if c := b.hangs.Load(); c != nil {
		b.puts.Add(1)
		jobs.Signal(b.reached).Notify()
		select {
		case <-*c:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return b.Bucket.Put(ctx, key, body, o)
}

// TestEveryJobReportsItsSuccess: Run runs each of them, and the manual says what it does.
func TestEveryJobReportsItsSuccess(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	s.runConcurrently()
	s.background(s.eraser.Run)
	manual, err := os.ReadFile("../docs/internals/jobs.md")
	must(t, err)
	for _, job := range append(s.tier.Jobs(), s.eraser.Jobs()...) {
		eventually(t, func() bool { return metric(t, s.reg, "varve_job_last_success_timestamp_seconds", job.Name) > 0 })
		if !strings.Contains(string(manual), "| `"+job.Name+"` |") {
			t.Errorf("docs/internals/jobs.md does not list the job %s", job.Name)
		}
	}
}

// TestAFailingUploadBacksOff: the job fails while the partition is left out, and says which one it
// is. A new leader epoch ends the backoff.
func TestAFailingUploadBacksOff(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal, func(c *tiering.Config) { c.TaskInterval = time.Hour })
	s.bucket.Bucket = timingOut{s.slow.Bucket}
	s.produce(1000)
	all := s.tier.Jobs()
	upload := all[slices.IndexFunc(all, func(j jobs.Job) bool { return j.Name == "upload" })]
	for range 4 {
		if err := upload.RunOnce(t.Context()); err == nil || !strings.HasPrefix(err.Error(), "events-0: ") {
			t.Fatal(err)
		}
	}
	if tries, failing := s.errors("copy"), s.counted("varve_tier_copy_failing_partitions"); tries != 2 || failing != 1 {
		t.Errorf("%v attempts, and %v partitions fail", tries, failing)
	}

	s.bucket.Bucket = s.slow.Bucket
	s.raiseEpochs()
	must(t, upload.RunOnce(t.Context()))
	if failing := s.counted("varve_tier_copy_failing_partitions"); len(s.live()) != 1 || failing != 0 {
		t.Errorf("%d segments are live, and %v partitions fail", len(s.live()), failing)
	}
}
