// Package progress logs how far long work has come. The logger travels in the context, so that steps behind
// released interfaces can report, too.
package progress

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"varve/internal/base/wait"
)

// interval is the time before a step's first line, and between two.
const interval = 15 * time.Second

type loggerKey struct{}

// WithLogger returns a context whose steps report to log. In other contexts, or if log is nil, they are silent.
func WithLogger(ctx context.Context, log *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, log)
}

// A Step is work in progress. It is safe for concurrent use.
type Step struct {
	done    atomic.Int64
	stop    context.CancelFunc
	logging sync.WaitGroup
}

// Begin starts a step of total items, 0 if that is unknown. The caller must call End.
func Begin(ctx context.Context, name string, total int) *Step {
	s := &Step{}
	ctx, s.stop = context.WithCancel(ctx)
	if log, _ := ctx.Value(loggerKey{}).(*slog.Logger); log != nil {
		s.logging.Go(func() {
			for began := time.Now(); wait.Sleep(ctx, interval); {
				text := name
				if done := s.done.Load(); total > 0 {
					text = fmt.Sprintf("%s: %d of %d", name, done, total)
				} else if done > 0 {
					text = fmt.Sprintf("%s: %d so far", name, done)
				}
				log.Info("in progress", "step", text, "took", time.Since(began).Round(time.Second))
			}
		})
	}
	return s
}

// Add counts n items as done.
func (s *Step) Add(n int) { s.done.Add(int64(n)) }

// End returns when the step logs no more. It may be called again.
func (s *Step) End() {
	s.stop()
	s.logging.Wait()
}
