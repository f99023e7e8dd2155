package server

import (
	"net"
	"strings"
	"sync/atomic"
	"time"

	"varve/metadata"
)

// muteStep is how long a muted connection waits before it looks whether quotas have changed.
const muteStep = time.Second

// A throttle is what quotas mean to one connection. While the client is throttled, its connection
// is muted: nothing more is read from it (KIP-219). That costs a goroutine that sleeps, and nobody
// else waits. All but muted belongs to the goroutine that reads the connection.
type throttle struct {
	// muted is the end of the mute, in nanoseconds since the server was made.
	muted atomic.Int64

	// quotas, caller and clientID are what terms were found for.
	quotas   *metadata.Quotas
	caller   *caller
	clientID string
	terms    *terms
}

// mute has the connection muted until then, if it is not muted for longer. The time counts from
// when the server was made. It is safe for concurrent use.
func (t *throttle) mute(until time.Duration) {
	for {
		// Several requests of the connection may do this at a time: the longest mute wins.
		muted := t.muted.Load()
		if muted >= int64(until) || t.muted.CompareAndSwap(muted, int64(until)) {
			return
		}
	}
}

// currentTerms returns the quotas of the client, nil if it has none. Where nothing has changed
// since the last request, this compares two pointers and a name.
func (c *conn) currentTerms() *terms {
	t := &c.throttle
	s := c.server
	quotas := s.cfg.Image().Quotas
	if t.quotas == quotas && t.caller == c.caller && t.clientID == c.clientID {
		return t.terms
	}

	// The client has logged in anew or changed its name, or some quota is another one.
	s.budgets.close(t.terms)

	// Quotas are for alice, and the principal is User:alice.
	_, user, _ := strings.Cut(string(c.caller.principal), ":")
	t.terms = s.budgets.open(quotas, s.cfg.Broker(), user, c.clientID, s.now())

	t.quotas = quotas
	t.caller = c.caller
	t.clientID = c.clientID
	return t.terms
}

// awaitUnmuted waits while the connection is muted. Other quotas end that: they say anew how long
// the client has to wait. The connection of a client that is muted for longer than it may be idle
// ends: the client may have left, which nobody can see while nothing is read.
func (c *conn) awaitUnmuted() error {
	// Most clients are never muted, and their requests need not read the clock.
	if c.throttle.muted.Load() == 0 {
		return nil
	}

	giveUp := c.server.now().Add(c.idle)
	for {
		now := c.server.now()
		left := time.Duration(c.throttle.muted.Load()) - now.Sub(c.server.made)
		if left <= 0 {
			return nil
		}
		if now.After(giveUp) {
			return net.ErrClosed
		}

		step := time.NewTimer(min(left, muteStep))
		select {
		case <-step.C:
		case <-c.newsCtx.Done():
			step.Stop()
			return net.ErrClosed
		}

		// Other quotas may ask for a shorter pause, or for none.
		if c.server.cfg.Image().Quotas != c.throttle.quotas {
			c.throttle.muted.Store(0)
		}
	}
}
