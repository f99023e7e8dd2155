package server

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/protocol"
)

const (
	// maxInFlight bounds the requests of one connection that have been started and whose answer the
	// peer has not taken.
	maxInFlight = 100
	// maxHeld bounds the bytes of such requests and their answers, but for one of them, which may
	// be larger.
	maxHeld = 8 << 20
	// flushAbove is how many bytes of answers are gathered before they are sent, whatever else is
	// complete.
	flushAbove = 64 << 10
	// usualEncoded has room for the answer to a Produce of one partition, in bytes.
	usualEncoded = 128
)

// answers sends the answers of one connection in request order. There is no writer goroutine: the
// goroutine that completes the oldest outstanding request writes its answer, and those behind it
// that are complete. So an answer that is ready at once costs no hand-over.
type answers struct {
	server  *Server
	nc      net.Conn
	out     *connWriter
	timeout time.Duration // for the peer to take a step of an answer
	moves   chan struct{} // holds one signal: a step of an answer begins, or one has left

	mu struct {
		sync.Mutex
		head, tail *exchange
		count      int  // of exchanges that have not left
		held       int  // their bytes
		writing    bool // some goroutine writes: only that one may use out
		broken     bool // the connection is lost: answers are dropped
	}
}

// init prepares the answers of a connection whose peer may take timeout for each step.
func (a *answers) init(s *Server, nc net.Conn, timeout time.Duration) {
	a.server = s
	a.nc = nc
	a.out = newConnWriter(nc, timeout)
	a.timeout = timeout
	a.moves = make(chan struct{}, 1)
	a.out.moves = a.moves
}

// awaitRoom waits until one more request may be started. At the bounds the connection is not read,
// so a peer that does not take its answers cannot pile them up. It returns false if the connection
// is over, or if nothing has left for so long that the peer must be taken for gone.
func (a *answers) awaitRoom(ctx context.Context) bool {
	room, broken := a.hasRoom()
	if room || broken {
		return !broken
	}

	// A large answer may take the peer long. Each step of it that the peer takes gives it the
	// whole time again.
	timeout := time.NewTimer(a.timeout)
	defer timeout.Stop()
	for {
		select {
		case <-a.moves:
			timeout.Reset(a.timeout)
		case <-ctx.Done():
			return false
		case <-timeout.C:
			return false
		}

		room, broken := a.hasRoom()
		if room || broken {
			return !broken
		}
	}
}

func (a *answers) hasRoom() (room, broken bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.count < maxInFlight && a.mu.held < maxHeld, a.mu.broken
}

// expect queues x. The connection's reader calls it in request order.
func (a *answers) expect(x *exchange) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.tail == nil {
		a.mu.head = x
	} else {
		a.mu.tail.next = x
	}

	a.mu.tail = x
	a.mu.count++

	// The frame counts until its memory is free: awaitRoom bounds what a peer piles up.
	a.holdLocked(x, len(x.frame.b))
}

// holdLocked notes how many bytes x keeps in memory.
func (a *answers) holdLocked(x *exchange, bytes int) {
	a.mu.held += bytes - x.held
	x.held = bytes
}

// forgetRequest gives the memory of a request back before its answer is there.
func (a *answers) forgetRequest(x *exchange) {
	x.forgetRequest()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.holdLocked(x, 0)
}

// outstanding returns the number of requests whose answer has not left.
func (a *answers) outstanding() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.count
}

// complete sets the answer of x and sends whatever may be sent now.
func (a *answers) complete(x *exchange, r reply) {
	// Nothing will be written when the turn of x comes, which may be far away: its memory is free
	// now.
	if r.noAnswer {
		x.forgetRequest()
	}

	// An answer that has to wait for its turn waits in its smallest form.
	a.mu.Lock()
	if r.message != nil && !a.isNextLocked(x) {
		a.mu.Unlock()
		r = a.encodeEarly(x, r)
		a.mu.Lock()
	}
	x.reply = r
	x.ready = true
	a.holdLocked(x, r.bytes())
	if !a.isNextLocked(x) {
		a.mu.Unlock()
		return
	}

	// From here on this goroutine is the writer, of x and of what becomes complete behind it
	// meanwhile.
	a.mu.writing = true
	a.mu.Unlock()
	a.resumeWriting()
}

// resumeWriting is the work of the writer, which may wait for the peer. When nothing is left to write, it sends what
// was gathered, and looks once more.
func (a *answers) resumeWriting() {
	a.mu.Lock()
	for {
		next := a.popLocked()
		broken := a.mu.broken
		if next == nil && (broken || len(a.out.buf) == 0) {
			a.mu.writing = false
			a.mu.Unlock()
			return
		}
		a.mu.Unlock()

		var lost bool
		if next != nil {
			lost = a.send(next, broken)
		} else {
			lost = a.flush()
		}

		a.mu.Lock()
		a.mu.broken = a.mu.broken || lost
		if next != nil {
			a.signalLeftLocked(next)
		}
	}
}

// completeUnsent sets the answer of x, and sends nothing. writeWithoutWaiting must follow.
func (a *answers) completeUnsent(x *exchange, r reply) {
	if r.message != nil {
		r = a.encodeEarly(x, r)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	x.reply = r
	x.ready = true
	a.holdLocked(x, r.bytes())
}

// writeWithoutWaiting sends the answers whose turn has come, as far as that cannot block. If it returns false, the
// caller has become the writer, and has resumeWriting called on a goroutine that may wait.
func (a *answers) writeWithoutWaiting() (isDone bool) {
	a.mu.Lock()
	if a.mu.writing || !a.isHeadReadyLocked() {
		a.mu.Unlock()
		return true
	}

	a.mu.writing = true
	for a.isHeadReadyLocked() && a.isOnlyGatheredLocked(a.mu.head) {
		x := a.popLocked()
		a.mu.Unlock()
		a.send(x, false)
		a.mu.Lock()
		a.signalLeftLocked(x)
	}
	a.mu.Unlock()
	isSent := a.out.tryFlush()

	a.mu.Lock()
	defer a.mu.Unlock()
	isDone = isSent && !a.isHeadReadyLocked()
	a.mu.writing = !isDone
	return isDone
}

func (a *answers) isHeadReadyLocked() bool { return a.mu.head != nil && a.mu.head.ready }

// isOnlyGatheredLocked reports whether send would only copy the answer of x into the writer's buffer.
func (a *answers) isOnlyGatheredLocked(x *exchange) bool {
	size := len(x.reply.encoded)
	return !a.mu.broken && !x.reply.close && size > 0 && size <= copyBelow && len(a.out.buf)+size < flushAbove
}

// isNextLocked returns true if the answer of x can be written now, by the caller.
func (a *answers) isNextLocked(x *exchange) bool { return !a.mu.writing && a.mu.head == x }

// signalLeftLocked makes room for another request in the place of x.
func (a *answers) signalLeftLocked(x *exchange) {
	a.mu.count--
	a.holdLocked(x, 0)

	// One signal is enough for any number of answers: awaitRoom counts what is left by itself.
	select {
	case a.moves <- struct{}{}:
	default:
	}
}

// encodeEarly encodes an answer whose turn has not come: its size is known then, and the request's
// memory is free.
func (a *answers) encodeEarly(x *exchange, r reply) reply {
	b, err := a.encode(make([]byte, 0, usualEncoded), x, r.message)
	if err != nil {
		return reply{close: true}
	}
	x.forgetRequest()
	return reply{encoded: b, close: r.close}
}

// popLocked takes the oldest exchange if its answer is there.
func (a *answers) popLocked() *exchange {
	if !a.isHeadReadyLocked() {
		return nil
	}
	x := a.mu.head
	a.mu.head = x.next
	if a.mu.head == nil {
		a.mu.tail = nil
	}
	return x
}

// flush sends what was gathered, and reports whether the connection is lost.
func (a *answers) flush() (lost bool) {
	if err := a.out.flush(); err != nil {
		a.nc.Close()
		return true
	}
	return false
}

// send writes the answer of x, unless the connection is broken, and reports whether it is lost. The
// memory of x is free then.
func (a *answers) send(x *exchange, broken bool) (lost bool) {
	defer x.forgetRequest()
	if x.reply.body != nil {
		defer x.reply.body.release()
	}
	if broken {
		return true
	}

	size, err := a.write(x)
	if x.metrics != nil {
		x.metrics.done(x.started, size)
		x.account.sent(size)
	}

	// The client gets the last answer before the end: it may say why its login was refused.
	if err != nil || x.reply.close {
		a.out.flush()
		a.nc.Close()
		return true
	}
	return false
}

// write hands the answer of x to the connection's writer, and returns its size in bytes.
func (a *answers) write(x *exchange) (size int, err error) {
	defer a.recoverEncoding(x, &err)
	before := len(a.out.buf)
	switch r := x.reply; {
	case r.body != nil:
		r.body.setThrottle(x.bill.throttleMillis())

		// The size goes out first. If the records turn out shorter, the connection has to end.
		tags := x.headerTags()
		size = 4 + tags + r.body.size()
		a.out.buf = appendHeader(a.out.buf, size, x.correlationID, tags)
		if err := r.body.write(a.out); err != nil {
			return 0, fmt.Errorf("sending %s: %w", x.api.key.Name(), err)
		}
		size += sizePrefix
	case r.encoded != nil:
		size = len(r.encoded)
		err = a.out.sendPiece(commitlog.Piece{Mem: r.encoded})
	case r.message != nil:
		a.out.buf, err = a.encode(a.out.buf, x, r.message)
		size = len(a.out.buf) - before
	}

	if err == nil && len(a.out.buf) >= flushAbove {
		err = a.out.flush()
	}
	return size, err
}

// encode appends the answer of x to b: size, header and body.
func (a *answers) encode(b []byte, x *exchange, m kmsg.Response) (out []byte, err error) {
	out = b
	defer a.recoverEncoding(x, &err)
	m.SetVersion(x.version)
	if throttled, ok := m.(kmsg.SetThrottleResponse); ok && x.bill != nil {
		throttled.SetThrottle(x.bill.throttleMillis())
	}

	// The size stands in front, and is known only when the body is encoded.
	whole, isTruncated := protocol.AppendResponse(appendHeader(b, 0, x.correlationID, x.headerTags()), m)
	if isTruncated {
		a.server.log.Warn("truncated strings in a response", "api", x.api.key.Name(), "max_bytes", protocol.MaxString)
	}
	binary.BigEndian.PutUint32(whole[len(b):], uint32(len(whole)-len(b)-sizePrefix))
	return whole, nil
}

// recoverEncoding makes an error of a panic in the encoding of an answer. It is to be deferred.
func (a *answers) recoverEncoding(x *exchange, err *error) {
	if p := recover(); p != nil {
		*err = a.server.panicked(p, x.api.key)
	}
}
