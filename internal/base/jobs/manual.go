package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
)

// A Manual has jobs that run only when it is told to: tests of whole brokers choose the order, and
// wait for no interval. The zero value is ready for use. It is safe for concurrent use.
type Manual struct {
	mu struct {
		sync.Mutex
		jobs map[string]func() error
	}
}

type manualKey struct{}

// WithManual returns a context with which runners hand their jobs to m, and do not repeat them.
func WithManual(ctx context.Context, m *Manual) context.Context {
	return context.WithValue(ctx, manualKey{}, m)
}

// IsManual reports whether ctx comes from WithManual.
func IsManual(ctx context.Context) bool { return ctx.Value(manualKey{}) != nil }

// Names returns the sorted names of the jobs that runners have handed over so far.
func (m *Manual) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.mu.jobs))
}

// RunOnce runs a job, and returns its error. It is ErrSkipped if the job is for the controller and
// this broker is not, or if its runner has ended.
func (m *Manual) RunOnce(name string) error {
	m.mu.Lock()
	run := m.mu.jobs[name]
	m.mu.Unlock()
	if run == nil {
		return fmt.Errorf("there is no job %q", name)
	}
	return run()
}

// hold is Runner.Run.
func (m *Manual) hold(ctx context.Context, r *Runner, jobs []Job) {
	var running sync.Mutex
	m.mu.Lock()
	if m.mu.jobs == nil {
		m.mu.jobs = map[string]func() error{}
	}
	for _, job := range jobs {
		m.mu.jobs[job.Name] = func() error {
			running.Lock()
			defer running.Unlock()
			if ctx.Err() != nil || r.standsBy(ctx, job) {
				return ErrSkipped
			}
			return job.RunOnce(ctx)
		}
	}
	m.mu.Unlock()

	<-ctx.Done()
	running.Lock() // waits for the last run
	defer running.Unlock()
}
