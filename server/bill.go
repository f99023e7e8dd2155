package server

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/peerclient"
)

// A bill is what one request uses of its client's quotas. nil: there is no quota for the client, or
// the request is free. It belongs to the goroutine that works on the request.
type bill struct {
	*terms
	conn *conn

	// length is how long the client is throttled for the request: the longest of the pauses that
	// its quotas ask for. until is when that ends, and cause the quota.
	length time.Duration
	until  time.Time
	cause  *budget
}

// billFor returns where to charge the request of x. What brokers ask each other is free, and so
// is what belongs to a login.
func (c *conn) billFor(x *exchange) *bill {
	a := x.api
	t := c.currentTerms()
	if t == nil || a.belongsToLogin() || c.isFromBroker(x) {
		return nil
	}
	x.billSpace = bill{terms: t, conn: c}
	return &x.billSpace
}

// isFromBroker reports whether a broker has sent x. Any client can send what brokers send: only its
// permission shows that it is one.
func (c *conn) isFromBroker(x *exchange) bool {
	return x.api.isOfBrokers(x.request.Request) && c.server.allows(x.request, toActAsBroker, theCluster)
}

// isOfBrokers returns true if r is one that brokers send to each other.
func (a *api) isOfBrokers(r kmsg.Request) bool {
	if fetch, ok := r.(*kmsg.FetchRequest); ok {
		return isFollowers(fetch)
	}
	if produce, ok := r.(*kmsg.ProduceRequest); ok {
		return peerclient.Marked(produce)
	}
	return a.brokersFrom > 0 && r.GetVersion() >= a.brokersFrom || a.needs.has(toActAsBroker)
}

// handleCharged has a request handled, and charges its client for the records in it and for the
// time that the handler takes. The time in which an answer is waited for later is free. The
// connection is muted before the answer is there: otherwise the next request would be read.
func (c *conn) handleCharged(ctx context.Context, x *exchange) reply {
	defer c.pauseForDisks(x)
	b := x.bill
	if b == nil {
		return c.handle(ctx, x)
	}
	began := c.server.now()

	// The quota counts the whole request, not only its records.
	if x.api.key == kmsg.Produce && b.produce != nil {
		b.pause(b.produce, b.produce.spend(float64(sizePrefix+len(x.frame.b)), began), began)
	}

	r := c.handle(ctx, x)
	if b.time != nil {
		b.chargeTime(c.server.now().Sub(began))
	}
	return r
}

// chargeTime charges time in which the broker has worked on the request. b may be nil.
func (b *bill) chargeTime(d time.Duration) {
	if b != nil && b.time != nil {
		now := b.conn.server.now()
		b.pause(b.time, min(b.time.spend(d.Seconds(), now), b.longestTimePause), now)
	}
}

// chargeFetched charges an answer with records, by its size in bytes. b may be nil.
func (b *bill) chargeFetched(bytes int) {
	if b != nil && b.fetch != nil {
		now := b.conn.server.now()
		b.pause(b.fetch, b.fetch.spend(float64(bytes), now), now)
	}
}

// pauseIfOwing throttles the client, and returns true, if it has had more records than its quota
// allows. b may be nil.
func (b *bill) pauseIfOwing() bool {
	if b == nil || b.fetch == nil {
		return false
	}
	now := b.conn.server.now()
	return b.pause(b.fetch, b.fetch.spendIfAny(0, now), now)
}

// mostFetched returns how many bytes an answer to the client should have at most. b may be nil.
func (b *bill) mostFetched() int {
	if b == nil || b.fetch == nil {
		return math.MaxInt
	}
	return max(1, b.fetchBytes)
}

// chargeMutations charges the partitions that a request creates or deletes (KIP-599). If strict,
// the client knows THROTTLING_QUOTA_EXCEEDED: it gets that, and nothing is charged, while its quota
// is used up. b may be nil.
func (b *bill) chargeMutations(partitions int, strict bool) error {
	if b == nil || b.mutations == nil {
		return nil
	}
	now := b.conn.server.now()

	// An older client does not know the error. It is served, and has to pause afterwards.
	if !strict {
		b.pause(b.mutations, b.mutations.spend(float64(partitions), now), now)
		return nil
	}

	if b.pause(b.mutations, b.mutations.spendIfAny(float64(partitions), now), now) {
		return kerr.ThrottlingQuotaExceeded
	}
	return nil
}

// pause mutes the connection from now on because of a budget. It returns false if that is for less
// than clients can be told of: then there is no pause.
func (b *bill) pause(of *budget, length time.Duration, now time.Time) bool {
	if length < shortestPause {
		return false
	}

	if length > b.length {
		b.length = length
		b.until = now.Add(length)
		b.cause = of
		b.conn.throttle.mute(b.until.Sub(b.conn.server.made))
	}
	return true
}

// countPause counts the pause when the request is answered. b may be nil.
func (b *bill) countPause() {
	if b != nil && b.length > 0 {
		b.conn.server.metrics.throttled.note(b.cause.share, b.length, b.until)
	}
}

// throttleMillis returns what is left of the pause, as the answer tells it. b may be nil.
func (b *bill) throttleMillis() int32 {
	if b == nil || b.length == 0 {
		return 0
	}
	left := b.until.Sub(b.conn.server.now())
	return int32(max(1, math.Ceil(left.Seconds()*1000))) // 0 would say that the client is not throttled
}
