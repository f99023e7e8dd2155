package server

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/memory"
)

const (
	// smallProduceBytes is the size up to which a Produce never waits for memory. A connection has
	// one in memory at a time.
	smallProduceBytes = 8 << 10
	// largeProduceBytes is more than clients send with their defaults.
	largeProduceBytes = 2 << 20

	// While others wait for its memory, a request may pause for stallTicks, and after as many has to
	// come at a pace that completes it in arrivalTicks. Ticks are counted rather than time, so that
	// a pause of the broker is not held against the client.
	arrivalTick  = time.Second
	stallTicks   = 3
	arrivalTicks = 10

	// responseStall is how long a client may take for a sendStep while others wait for the bucket.
	responseStall = 5 * time.Second
)

// A reservation is the memory of one request, from before it is read until its handler returns. So
// none is held while the broker waits for replicas, or for the client to take a response.
type reservation struct {
	pool  *memory.Pool // nil: the request needs none
	bytes int64
}

func (r *reservation) release() {
	r.pool.Release(r.bytes)
	*r = reservation{}
}

// poolFor returns the pool that a request waits for. That is none for those which others may be
// waiting on: fetches, heartbeats, transaction markers.
func (s *Server) poolFor(a *api, size int) *memory.Pool {
	switch isProduce := a.key == kmsg.Produce; {
	case size > largeProduceBytes, !isProduce && size > largeControlBytes:
		return s.cfg.Memory.LargeRequests
	case isProduce && size > smallProduceBytes:
		return s.cfg.Memory.Requests
	}
	return nil
}

// readRequest waits for memory, and reads the frame whose preamble was peeked. The whole frame is
// reserved at once: half-read frames that wait for more would deadlock.
func (c *conn) readRequest(a *api, size int) (*frame, error) {
	progress := func() { _ = c.nc.SetReadDeadline(c.server.now().Add(frameTimeout)) }
	pool := c.server.poolFor(a, size)
	if pool == nil {
		return readFrame(c.in, size, c.login.firstStep(), a.alias, progress, nil)
	}

	// A size that is only claimed reserves nothing.
	if c.in.Buffered() < readBuffer {
		progress()
		if _, err := c.in.Peek(readBuffer); err != nil {
			return nil, err
		}
	}
	c.fitReceiveBuffer(pool.Waiters())
	if err := pool.Acquire(c.newsCtx, int64(size)); err != nil {
		return nil, err
	}
	c.reserved = reservation{pool, int64(size)}

	pace := arrival{conn: c, size: size}
	return readFrame(c.in, size, c.login.firstStep(), a.alias, pace.beginStep, pace.tick)
}

// An arrival watches the pace of a request that has a reservation.
type arrival struct {
	conn       *conn
	size, have int

	ticks, stepBegan, lastMoved int
}

func (a *arrival) beginStep() {
	a.stepBegan = a.ticks
	a.setDeadline()
}

func (a *arrival) setDeadline() { _ = a.conn.nc.SetReadDeadline(a.conn.server.now().Add(arrivalTick)) }

// tick returns true if the client, of whose request have bytes are there, gets more time.
func (a *arrival) tick(have int) bool {
	a.ticks++
	if have > a.have {
		a.have = have
		a.lastMoved = a.ticks
	}

	isSlow := a.ticks-a.lastMoved >= stallTicks || have < a.size/arrivalTicks*(a.ticks-stallTicks)
	if isSlow && a.conn.reserved.pool.Contended() {
		a.conn.reportStall("the request does not arrive")
		return false
	}
	a.setDeadline()
	return !a.conn.stopping.Load() && a.ticks-a.stepBegan < int(frameTimeout/arrivalTick)
}

// A watchedBody is a response with records from the bucket, whose memory other readers may need.
type watchedBody struct {
	bodyWriter
	conn     *conn
	bytes    int64
	starved  func() bool // others wait for that memory
	timer    *time.Timer
	steps    atomic.Int64 // of the connection's writer, at the last check
	released atomic.Bool
}

// watchResponse counts the bytes that body holds until it is released, and ends the connection if it
// stalls while others starve.
func (c *conn) watchResponse(body bodyWriter, bytes int64, starved func() bool) bodyWriter {
	c.server.cfg.Memory.Responses.Charge(bytes)
	w := &watchedBody{bodyWriter: body, conn: c, bytes: bytes, starved: starved}
	w.steps.Store(c.answers.out.steps.Load() + 1) // to begin the first step is no progress

	// check uses the timer, so it must not run before that is assigned.
	w.timer = time.AfterFunc(time.Hour, w.check)
	w.timer.Reset(responseStall)
	return w
}

func (w *watchedBody) check() {
	steps := w.conn.answers.out.steps.Load()
	switch {
	case w.released.Load():
	case w.steps.Swap(steps) >= steps && w.starved():
		w.conn.reportStall("the response is not read")
		w.conn.kill()
	default:
		w.timer.Reset(responseStall)
	}
}

func (w *watchedBody) release() {
	w.released.Store(true)
	w.timer.Stop()
	w.bodyWriter.release()
	w.conn.server.cfg.Memory.Responses.Release(w.bytes)
}

// reportStall counts a connection that is closed for holding memory, and logs that once a minute.
func (c *conn) reportStall(reason string) {
	c.server.metrics.stalled.Inc()
	if c.server.complaints.note(c.host, reason, c.server.now()) {
		c.server.log.Warn("connection closed: too slow while others wait for memory",
			"peer", c.nc.RemoteAddr().String(), "reason", reason,
			"hint", "the client retries; look at its network, or give the broker more memory")
	}
}
