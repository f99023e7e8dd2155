package membership

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
)

const (
	// troubleInterval is how often a broker asks its store whether all of it can be used.
	troubleInterval = time.Second
	// The first error of an outage is often only how the last connections ended. What lasts is said
	// after outageCause, and again with every outageReminder.
	outageCause    = 5 * time.Second
	outageReminder = time.Minute
)

// outage notices when the metadata store cannot be reached, or not with all that this broker needs
// of it. It says so when that begins, while it lasts and when it ends, however many calls fail in
// between.
type outage struct {
	logger *slog.Logger
	gauge  interface{ Set(float64) }

	mu struct {
		sync.Mutex
		since   time.Time // zero: reachable
		remind  time.Time // when the log tells the cause again
		watched bool      // watch runs, and alone ends an outage: one call may succeed while others fail
	}
}

// unavailable returns true if err says that the store could not be reached, as opposed to its
// having said no.
func unavailable(err error) bool {
	var u interface{ Unavailable() bool }
	return errors.As(err, &u) && u.Unavailable()
}

// undecided returns true if err says that the store was reached, and changes nothing until the
// brokers have agreed on its history. That is no outage.
func undecided(err error) bool {
	var u interface{ Undecided() bool }
	return errors.As(err, &u) && u.Undecided()
}

// lasts returns true while the store cannot be reached.
func (o *outage) lasts() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.mu.since.IsZero()
}

// observe takes in the result of one call to the store.
func (o *outage) observe(err error, now time.Time) { o.note(err, now, false) }

// A troubled store knows of failures that its callers keep to themselves.
type troubled interface {
	// Trouble returns what keeps the store from working as it should, nil if nothing does.
	Trouble(ctx context.Context) error
}

// watch asks store whether all of it works until ctx ends.
func (o *outage) watch(ctx context.Context, store troubled) {
	o.setWatched(true)
	defer o.setWatched(false)

	tick := time.NewTicker(troubleInterval)
	defer tick.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}

		if err := store.Trouble(ctx); ctx.Err() == nil {
			o.note(err, time.Now(), true)
		}
	}
}

func (o *outage) setWatched(on bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.watched = on
}

// note takes in a result, and tells the operator what has changed with it. whole is true if the
// result is about all that this broker needs of the store.
func (o *outage) note(err error, now time.Time, whole bool) {
	down := unavailable(err) && !undecided(err)
	change, lasted := o.advance(down, whole, now)
	switch change {
	case outageBegins:
		o.gauge.Set(1)
		o.logger.Warn("metadata database unavailable", "error", err,
			"hint", "producing and fetching go on; joining groups, commits of offsets, topics and uploads wait")
	case outageLasts:
		o.logger.Warn("metadata database still unavailable", "took", lasted.Round(time.Second), "error", err)
	case outageEnds:
		o.gauge.Set(0)
		o.logger.Info("metadata database is back", "took", lasted.Round(time.Millisecond))
	}
}

// outageChange is what a result means for an outage, as far as the operator wants to know.
type outageChange int8

const (
	noChange outageChange = iota
	outageBegins
	outageLasts // and it is time to say so again
	outageEnds
)

// advance begins, continues or ends the outage. It returns what the operator has to be told, and
// for how long the outage has lasted.
//
// down is true if the store could not be reached. whole is true if the result comes from watch,
// which asks about all that this broker needs of the store.
func (o *outage) advance(down, whole bool, now time.Time) (change outageChange, lasted time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()

	if o.mu.since.IsZero() {
		if !down {
			return noChange, 0
		}
		o.mu.since = now
		o.mu.remind = now.Add(outageCause)
		return outageBegins, 0
	}

	lasted = now.Sub(o.mu.since)

	// While watch runs, it alone ends an outage: one call may succeed while others fail.
	switch {
	case !down && (whole || !o.mu.watched):
		o.mu.since = time.Time{}
		return outageEnds, lasted
	case down && !now.Before(o.mu.remind):
		o.mu.remind = now.Add(outageReminder)
		return outageLasts, lasted
	}
	return noChange, lasted
}
