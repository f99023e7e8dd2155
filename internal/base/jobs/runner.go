package jobs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// warnEvery is how often the log says that a job still fails.
const warnEvery = 10 * time.Minute

// Config of a Runner.
type Config struct {
	// IsController is asked before each run of a job whose scope is Controller.
	IsController func(ctx context.Context) bool
	Logger       *slog.Logger          // may be nil
	Registerer   prometheus.Registerer // may be nil; runners may share one
}

// A Runner repeats jobs. It is safe for concurrent use.
type Runner struct {
	cfg     Config
	metrics metrics
}

// NewRunner returns a Runner, and registers its metrics.
func NewRunner(cfg Config) *Runner {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	return &Runner{cfg: cfg, metrics: newMetrics(cfg.Registerer)}
}

// Run repeats the jobs until ctx ends, and returns when all runs have. Each job has its own
// goroutine, so one that hangs holds up no other.
func (r *Runner) Run(ctx context.Context, jobs ...Job) {
	if m, ok := ctx.Value(manualKey{}).(*Manual); ok {
		m.hold(ctx, r, jobs)
		return
	}

	var running sync.WaitGroup
	for _, job := range jobs {
		l := &loop{Job: job, runner: r, failed: r.metrics.failures.WithLabelValues(job.Name)}
		running.Go(func() { l.run(ctx) })
	}
	running.Wait()
}

// standsBy reports whether job is for another broker now, and calls its Standby then.
func (r *Runner) standsBy(ctx context.Context, job Job) bool {
	if job.Scope != Controller || r.cfg.IsController(ctx) {
		return false
	}
	if job.Standby != nil {
		job.Standby()
	}
	return true
}

// A loop is a job that is being repeated.
type loop struct {
	Job
	runner *Runner
	failed prometheus.Counter

	mu struct {
		sync.Mutex
		streak streak
	}
}

// A streak is a series of consecutive failures.
type streak struct {
	failures int
	warned   bool
	warnAt   time.Time // when the next warning is due
}

// releaseKey is the context key of a function with which a run lets the next pause begin before it
// returns.
type releaseKey struct{}

func (l *loop) run(ctx context.Context) {
	var runs sync.WaitGroup
	defer runs.Wait()

	if l.Delayed {
		l.pause(ctx)
	}
	for ctx.Err() == nil {
		released := make(chan struct{})
		release := sync.OnceFunc(func() { close(released) })
		runs.Go(func() {
			defer release()
			l.runOnce(context.WithValue(ctx, releaseKey{}, release))
		})
		<-released
		l.pause(ctx)
	}
}

// pause waits until the next run is due, or ctx ends.
func (l *loop) pause(ctx context.Context) {
	l.mu.Lock()
	failures := l.mu.streak.failures
	l.mu.Unlock()

	every := l.Every
	if l.Retry > 0 && failures > 0 && failures <= maxDoublings {
		every = min(every, l.Retry<<(failures-1))
	}

	timer := time.NewTimer(max(jitter(every), min(backoff(failures, l.Every), l.MaxBackoff)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.Wake:
	case <-ctx.Done():
	}
}

func (l *loop) runOnce(ctx context.Context) {
	lastSuccess := l.runner.metrics.lastSuccess
	if l.runner.standsBy(ctx, l.Job) {
		l.endStreak()
		lastSuccess.DeleteLabelValues(l.Name) // it would only grow old here
		return
	}

	switch err := l.RunOnce(ctx); {
	case ctx.Err() != nil || errors.Is(err, ErrSkipped):
	case err != nil:
		l.failed.Inc()
		l.logFailure(ctx, err)
	default:
		lastSuccess.WithLabelValues(l.Name).SetToCurrentTime()
		if l.endStreak().warned {
			l.runner.cfg.Logger.Log(ctx, slog.LevelInfo, cmp.Or(l.Recovery, "a job succeeds again"), "job", l.Name)
		}
	}
}

// endStreak forgets the failures so far, and returns them.
func (l *loop) endStreak() streak {
	l.mu.Lock()
	defer l.mu.Unlock()
	ended := l.mu.streak
	l.mu.streak = streak{}
	return ended
}

// extendStreak counts a failure, and reports whether a warning is due.
func (l *loop) extendStreak(now time.Time) (warn bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.mu.streak
	if s.failures++; s.failures == 1 && l.Warning == "" {
		s.warnAt = now.Add(warnEvery)
	}
	if now.Before(s.warnAt) {
		return false
	}
	s.warned = true
	s.warnAt = now.Add(warnEvery)
	return true
}

func (l *loop) logFailure(ctx context.Context, err error) {
	level := slog.LevelDebug
	if l.extendStreak(time.Now()) {
		level = slog.LevelWarn
	}
	log := l.runner.cfg.Logger.With("job", l.Name, "error", err)
	if l.Hint != "" {
		log = log.With("hint", l.Hint)
	}
	log.Log(ctx, level, cmp.Or(l.Warning, "a job fails and will be tried again"))
}
