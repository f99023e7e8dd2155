package postgres

import (
	"errors"
	"time"
)

const (
	// ClockTolerance is by how much clocks may differ that count as the same: more than one that
	// nobody sets loses in a month, and little for what is kept for days.
	ClockTolerance = 5 * time.Minute
	// slowAnswer is how long Postgres may take to tell its time. Later answers say too little.
	slowAnswer = 10 * time.Second
	// silence is how long an answer is good for. The clocks of two machines part by less than a
	// second meanwhile.
	silence = time.Hour
	// jumpWait is how long a clock that jumped has to go on steadily before it is believed again.
	// Operators have that time to look at it.
	jumpWait = time.Hour
)

// Why nothing may be deleted for its age.
var (
	errClockSilent = errors.New("the metadata database has not told its time for too long")
	errClocksApart = errors.New("this broker's clock and the metadata database's disagree")
	errClockJumped = errors.New("the metadata database's clock jumped, or this machine slept: " +
		"an hour from then on it is believed")
)

// A moment is what this broker's own clocks show.
type moment struct {
	steady time.Duration // since some moment in the past: never set, but it may stand still while the machine sleeps
	wall   time.Time     // may be wrong, and may be set at any time
}

// A sighting is what Postgres' clock showed, and when this broker learned it.
type sighting struct {
	shown time.Time
	heard time.Duration // steady
}

// at is what that clock shows at another moment if nobody sets it. As the answer took a while, it
// really shows a little more: what is deleted by this time goes late, never early.
func (s sighting) at(steady time.Duration) time.Time { return s.shown.Add(steady - s.heard) }

// agrees reports whether two clocks that are read at the same time count as one.
func agrees(a, b time.Time) bool { return a.Sub(b).Abs() <= ClockTolerance }

// A reckoning is what a broker knows of Postgres' clock. The zero value knows nothing. It is
// immutable.
//
// Nothing can tell which of two clocks is right. So a time is believed when two witnesses confirm
// it: the broker's wall clock, which shows the same, and the answers so far, from which the time
// went on steadily. The first finds out that one of the two clocks is wrong; the second, that both
// were set at once, as on one machine.
type reckoning struct {
	// last is the newest answer; zero: there was none yet.
	last sighting
	// steady is the newest answer that both witnesses confirmed, or that went on steadily from such
	// a one; zero: there was none yet.
	steady sighting
	// jumped is when Postgres' clock left the time that goes on from steady (by the steady clock);
	// 0: it did not.
	jumped time.Duration
}

// after returns r with one more answer: shown is the time that it tells. The question was asked at
// the moment asked, by the steady clock, and the answer came now.
func (r reckoning) after(asked time.Duration, now moment, shown time.Time) reckoning {
	if now.steady-asked > slowAnswer {
		return r
	}

	s := sighting{shown: shown, heard: now.steady}
	next := reckoning{last: s, steady: r.steady, jumped: r.jumped}
	known := !r.steady.shown.IsZero()
	confirmed := agrees(shown, now.wall)

	switch {
	case known && agrees(shown, r.steady.at(now.steady)):
		// It went on steadily, or was set right again after a jump.
		next.steady = s
		next.jumped = 0
	case !known && confirmed:
		next.steady = s
	case !known:
	case r.jumped == 0 || !agrees(shown, r.last.at(now.steady)):
		// It jumped, for the first time or again.
		next.jumped = now.steady
	case confirmed && now.steady-r.jumped >= jumpWait:
		next.steady = s
		next.jumped = 0
	}
	return next
}

// read returns what Postgres' clock shows now, zero when it never told. It is no more than
// slowAnswer behind, and never ahead unless that clock was set back. err is why nothing may be
// deleted by it.
func (r reckoning) read(now moment) (shown time.Time, err error) {
	if r.last.shown.IsZero() {
		return time.Time{}, errClockSilent
	}
	shown = r.last.at(now.steady)

	switch {
	case now.steady-r.last.heard > silence:
		err = errClockSilent
	case !agrees(shown, now.wall):
		err = errClocksApart
	case r.jumped != 0:
		err = errClockJumped
	}
	return shown, err
}
