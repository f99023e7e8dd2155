// Package jobs runs a broker's periodic work. A Job says what one run does, and a Runner repeats
// it: it owns pauses, jitter, wake-ups, backoff, logging and metrics. Tests call Job.RunOnce.
//
// A job that works on many partitions uses Partitions, so that one of them that fails or is slow
// does not hold up the others.
package jobs

import (
	"context"
	"errors"
	"time"
)

// A Scope says which brokers run a job.
type Scope int

// The scopes.
const (
	EveryBroker Scope = iota
	Controller
)

// ErrSkipped is the result of a run that was not allowed to do its work. It counts neither as a
// success nor as a failure.
var ErrSkipped = errors.New("skipped")

// A Job is work that is repeated.
type Job struct {
	Name  string        // in logs and metrics; unique in a broker
	Every time.Duration // the pause between two runs, give or take a twentieth
	Scope Scope
	// RunOnce returns when its work has finished. Runs do not overlap, except in Round.Wait.
	RunOnce func(ctx context.Context) error

	// Delayed puts a pause before the first run, too.
	Delayed bool
	// MaxBackoff is up to what the pause may grow while runs fail. 0: it stays Every.
	MaxBackoff time.Duration
	// Retry is the pause after a first failure, for jobs that run rarely. It doubles thrice, and then is Every.
	Retry time.Duration
	// Wake ends a pause early. It may be nil.
	Wake Signal
	// Standby is called in place of RunOnce while another broker is the controller. It may be nil.
	Standby func()

	// Warning is logged with Hint as soon as runs fail, and Recovery when they succeed again.
	// Without a Warning, failures are logged at level DEBUG until they have lasted for ten minutes.
	// That suits jobs that log their own, or that fail in outages which others report.
	Warning, Hint, Recovery string
}

// A Signal wakes one job.
type Signal chan struct{}

// NewSignal returns a Signal for Job.Wake.
func NewSignal() Signal { return make(Signal, 1) }

// Notify has a run begin soon, after this call. It never blocks, and calls may share that run.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
