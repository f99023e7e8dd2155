package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/bucketpath"
)

const (
	// readBuffer holds many small requests, in bytes. It is all that an idle connection costs
	// besides its goroutine.
	readBuffer = 4 << 10
	// defaultRequestBytes is socket.request.max.bytes when it is not set.
	defaultRequestBytes = 100 << 20
	// defaultIdle is connections.max.idle.ms when it is not set.
	defaultIdle = 10 * time.Minute
)

// A conn is one client connection. Its goroutine reads requests and starts them in order. If an
// answer takes time, a goroutine of its own waits for it, unless it is an acknowledgement. Answers
// leave in request order: the goroutine that completes the oldest outstanding request writes them
// (see answers).
type conn struct {
	server  *Server
	nc      net.Conn
	in      *bufio.Reader
	answers answers
	host    string // address of the peer, without port
	by      Listener

	// idle is how long the peer may be silent, maxRequest what socket.request.max.bytes says.
	idle       time.Duration
	maxRequest int
	began      time.Time

	// ctx ends when the connection does. newsCtx is for waits for news. It ends earlier, when the
	// connection is to stop: then they answer with what there is.
	ctx     context.Context
	cancel  context.CancelFunc
	newsCtx context.Context
	endNews context.CancelFunc

	stopping atomic.Bool
	waits    sync.WaitGroup
	holders  atomic.Pointer[[]string] // a lock of one of these principals ends the connection

	// The following belong to the goroutine that reads.

	caller   *caller
	login    *login // nil: the listener does not ask for one
	clientID string // of the last request: most connections have only one, so it is copied once
	asked    bool   // there was a request for anything but ApiVersions
	throttle throttle
	granted  grant
	reserved reservation
	account  *account // nil: none yet

	window      bucketpath.Window
	smallBuffer bool // see fitReceiveBuffer
}

// newConn returns the connection of a client that came in by a listener. It lives on when ctx ends:
// see stop and kill.
func (s *Server) newConn(ctx context.Context, nc net.Conn, by Listener) *conn {
	b := s.cfg.Broker()
	if by.TLS != nil {
		nc = tls.Server(nc, by.TLS.Server())
	}

	c := &conn{server: s, nc: nc, in: bufio.NewReaderSize(nc, readBuffer), host: hostOf(nc.RemoteAddr()), by: by,
		idle: idleTime(b.ConnectionsMaxIdleMs), maxRequest: int(b.SocketRequestMaxBytes), began: s.now()}
	if c.maxRequest <= 0 {
		c.maxRequest = defaultRequestBytes
	}

	c.caller = &caller{clientHost: c.host, listener: by.Name, principal: anonymous, connection: c}
	if by.SASL != nil {
		c.login = &login{sasl: by.SASL}
	}

	// When the server stops, requests in flight are finished: the connection outlives ctx.
	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	c.newsCtx, c.endNews = context.WithCancel(c.ctx)

	// An idle peer may stay for ever. One that does not take its answers may not.
	c.answers.init(s, nc, min(c.idle, defaultIdle))
	return c
}

func hostOf(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}

// idleTime returns connections.max.idle.ms as a duration. Negative is for ever, which is some
// years.
func idleTime(ms int64) time.Duration {
	const forever = 10 * 365 * 24 * time.Hour
	switch {
	case ms < 0 || ms > forever.Milliseconds():
		return forever
	case ms == 0:
		return defaultIdle
	}
	return time.Duration(ms) * time.Millisecond
}

// Done closes when the connection has ended. It makes conn a fetch.Connection.
func (c *conn) Done() <-chan struct{} { return c.ctx.Done() }

// serve runs the connection until the peer leaves, breaks the protocol or is idle for too long, or
// stop is called. It returns when nothing of the connection runs any more.
func (c *conn) serve() {
	// These run from last to first: once ctx and the connection have ended, the waits return, and
	// nobody uses the budgets any more.
	defer func() { c.server.budgets.close(c.throttle.terms) }()
	defer c.closeAccount()
	defer c.waits.Wait()
	defer c.close()
	defer c.cancel()

	if err := c.encrypt(); err != nil {
		c.explainTLS(err)
		return
	}

	finishLogin := c.limitLogin()
	defer finishLogin()

	for {
		if !c.answers.awaitRoom(c.ctx) {
			return
		}

		// Clients of before Kafka 1.0 send the messages of their login without a header.
		if c.login.inTokens() {
			if err := c.exchangeTokens(); err != nil {
				c.explainEnd(err)
				return
			}
			continue
		}

		x, err := c.next()
		if err != nil {
			c.reserved.release()
			c.explainEnd(err)
			break
		}

		c.asked = c.asked || x.api != apiVersions
		c.start(c.ctx, x)

		// A login takes several round trips. A client that is far away may ask something after it.
		if c.outstays() && !x.api.belongsToLogin() {
			c.stop()
		}
	}

	// A server that stops answers what has been started.
	if c.stopping.Load() {
		c.waits.Wait()
	}
}

// outstays returns true if the peer is better served by the process that has this broker's place
// now.
func (c *conn) outstays() bool {
	return c.server.aside.Load() && c.server.now().Sub(c.began) > asideVisit
}

// close ends the connection: with a reset if the server stops before the client has asked for
// anything.
func (c *conn) close() {
	if c.stopping.Load() && !c.asked {
		reset(c.nc)
		return
	}
	c.nc.Close()
}

// reset ends a connection whose client may just be sending its first request. Some clients take an
// orderly end there for a broker that wants TLS or SASL, and give up the records that they were to
// send. After a reset they try again.
func reset(nc net.Conn) {
	nc = withoutTLS(nc)
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // or the end is an orderly one
	}
	nc.Close()
}

// withoutTLS returns the connection that an encrypted one goes over.
func withoutTLS(nc net.Conn) net.Conn {
	if encrypted, ok := nc.(*tls.Conn); ok {
		return encrypted.NetConn()
	}
	return nc
}

// stop ends reading. What has been started is answered before the connection closes.
func (c *conn) stop() {
	c.stopping.Store(true)
	c.endNews()

	// A deadline in the past wakes the goroutine that reads.
	c.nc.SetReadDeadline(time.Unix(1, 0))
}

// kill ends the connection at once. TLS would tell the peer, and wait for one that takes nothing.
func (c *conn) kill() {
	c.cancel()
	withoutTLS(c.nc).Close()
}

// explainEnd logs why a connection ended if the peer did something wrong, and tells a browser.
func (c *conn) explainEnd(err error) {
	if !errors.Is(err, errFrame) {
		return
	}
	c.server.metrics.broken.Inc()
	c.complainOfPeer(err)

	if errors.Is(err, speaksHTTP) && !c.asked {
		c.nc.SetWriteDeadline(c.server.now().Add(time.Second))
		_, _ = io.WriteString(c.nc, httpAnswer)
		// What is left unread would end the connection with a reset, which takes the answer away.
		_, _ = c.in.Discard(c.in.Buffered())
	}
}

// complainOfPeer tells the log, once a minute, why a connection is closed.
func (c *conn) complainOfPeer(err error) {
	if !c.server.complaints.note(c.host, err.Error(), c.server.now()) {
		return
	}

	about := []any{"peer", c.nc.RemoteAddr().String(), "client", kafkaerr.Shorten(c.clientID), "reason", err}
	var known *stranger
	if errors.As(err, &known) {
		about = append(about, "hint", known.hint)
	}
	c.server.log.Warn("connection closed: not a request that this broker serves", about...)
}

// next reads and decodes one request.
func (c *conn) next() (*exchange, error) {
	p, err := c.awaitFrame()
	if err != nil {
		return nil, err
	}

	// Up to here the frame has taken no memory, whatever size it claims.
	a := registry[p.key]
	if err := c.checkPreamble(a, p); err != nil {
		return nil, err
	}

	// The next request of a throttled client stays unread until the pause is over (KIP-219).
	if err := c.awaitUnmuted(); err != nil {
		return nil, err
	}

	if err := c.login.check(a, p, c.server.now()); err != nil {
		c.auditLogin(a.key.Name(), kerr.IllegalSaslState, err.Error())
		return nil, err
	}

	f, err := c.readRequest(a, p.size)
	if err != nil {
		return nil, err
	}
	x := &exchange{api: a, version: p.version, frame: f, started: c.server.now()}

	// Only ApiVersions gets this far in a version that is not served (see checkPreamble).
	if !a.serves(p.version) {
		return x, x.refuseVersion()
	}

	if err := c.acquireSlot(x, p); err != nil {
		f.release()
		return nil, err
	}

	if err := c.decode(x); err != nil {
		c.releaseSlot(x, reply{})
		f.release()
		return nil, err
	}

	x.bill = c.billFor(x)
	x.request.bill = x.bill
	c.countRequest(x, sizePrefix+p.size)
	return x, nil
}

// awaitFrame waits for the next frame, up to the idle time. A peer that waits for answers is not
// idle, and has all that time again when it has got them.
func (c *conn) awaitFrame() (preamble, error) {
	for {
		wantsAnswers := false
		if c.in.Buffered() < sizePrefix+fixedHeader {
			wantsAnswers = c.answers.outstanding() > 0
			c.nc.SetReadDeadline(c.server.now().Add(c.idle))
		}
		// Stop sets a deadline that has passed. The one above may have come after it.
		if c.stopping.Load() {
			return preamble{}, net.ErrClosed
		}

		// Only a peer that has begun nothing and waited for nothing has been idle.
		p, err := peekPreamble(c.in, c.maxRequest)
		silent := errors.Is(err, os.ErrDeadlineExceeded) && c.in.Buffered() == 0
		if silent && wantsAnswers && !c.stopping.Load() {
			continue
		}
		return p, err
	}
}

// checkPreamble refuses a frame before memory is spent on it. a is its API, nil if there is none.
// An ApiVersions request of any version passes: it is answered, so that the client learns what is
// served.
func (c *conn) checkPreamble(a *api, p preamble) error {
	if a == nil || !a.serves(p.version) && a != apiVersions {
		err := explainRequest(a, p)
		// Anything else may be a secret, such as a password of SASL.
		if errors.As(err, new(*stranger)) {
			begun, _ := c.in.Peek(c.in.Buffered())
			c.clientID = clientIDIn(begun)
		}
		return err
	}
	if a.key != kmsg.Produce && p.size > maxControlBytes {
		return fmt.Errorf("%w: %s of %d bytes", errFrame, a.key.Name(), p.size)
	}
	return nil
}

// acquireSlot waits for the turn of a large request without records: decoding makes it many times
// larger, so the server has one of them at a time, and one of slow APIs.
func (c *conn) acquireSlot(x *exchange, p preamble) error {
	if x.api.key == kmsg.Produce || p.size <= largeControlBytes {
		return nil
	}

	slot := c.server.largeSlot
	if x.api.slow {
		slot = c.server.slowSlot
	}

	select {
	case slot <- struct{}{}:
		x.slot = slot
		return nil
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

// releaseSlot lets the next large request be decoded, if x is one. Then it also encodes the answer
// r of x: request and message take many times more memory, and the peer may take its time.
func (c *conn) releaseSlot(x *exchange, r reply) reply {
	if x.slot == nil {
		return r
	}
	if r.message != nil {
		r = c.answers.encodeEarly(x, r)
	}
	<-x.slot
	x.slot = nil
	return r
}

// decode parses header and body of x's frame.
func (c *conn) decode(x *exchange) (err error) {
	defer c.server.survive(x.api.key, &err)
	body := kmsg.RequestForKey(int16(x.api.key))
	body.SetVersion(x.version)
	h, err := parseHeader(x.frame.b, body.IsFlexible())
	if err != nil {
		return err
	}

	// The name is a slice of the frame. A copy is made only when the client changes its name.
	if c.clientID != string(h.clientID) {
		c.clientID = string(h.clientID)
	}

	x.correlationID = h.correlationID
	x.flexible = body.IsFlexible()
	x.request = &request{Request: body, clientID: c.clientID, caller: c.caller}
	return decodeBody(body, h.body, x.api.alias)
}

// start has a request handled. If its answer comes later, another goroutine completes it.
func (c *conn) start(ctx context.Context, x *exchange) {
	c.server.metrics.inFlight.Inc()
	c.answers.expect(x)
	if x.ready { // refused already
		c.reserved.release()
		c.complete(x, x.reply)
		return
	}

	// A slow API keeps its slot until it is answered, or its large requests would pile up in waits.
	r := c.guard(x.api.key, func() reply { return c.handleCharged(ctx, x) })
	if r.wait == nil || !x.api.slow {
		r = c.releaseSlot(x, r)
	}
	if r.requestDone {
		c.answers.forgetRequest(x)
	}
	c.reserved.release()

	if r.acknowledgement != nil {
		r.acknowledgement.begin(ctx, c, x)
		return
	}
	if r.wait == nil {
		c.complete(x, r)
		return
	}

	// A long poll ends when the server stops. Other waits may go on until the connection ends.
	if r.forNews {
		ctx = c.newsCtx
	}
	c.waits.Go(func() {
		for r.wait != nil {
			wait := r.wait
			r = c.guard(x.api.key, func() reply { return wait(ctx) })
		}
		c.complete(x, c.releaseSlot(x, r))
	})
}

// handle passes a request to its handler, if the client has the right that its API asks for.
func (c *conn) handle(ctx context.Context, x *exchange) reply {
	if err := c.server.authorize(x.api, x.request); err != nil {
		return answer(x.api.refuse(x.request.Request, err))
	}

	refused, complete := c.server.screen(x.api, x.request)
	if refused != nil {
		return answer(refused)
	}

	if x.api.current && !altersOnlyLoggers(x.request.Request) {
		c.server.refresh(ctx)
	}
	return afterwards(x.api.handle(ctx, c.server, x.request), complete)
}

// guard keeps a panic of a handler from taking the broker down: it ends the connection.
func (c *conn) guard(key kmsg.Key, f func() reply) (r reply) {
	defer func() {
		if p := recover(); p != nil {
			_ = c.server.panicked(p, key)
			r = reply{close: true}
		}
	}()
	return f()
}

// survive makes an error of a panic in the code of one API. It is to be deferred.
func (s *Server) survive(key kmsg.Key, err *error) {
	if p := recover(); p != nil {
		*err = s.panicked(p, key)
	}
}

// panicked logs and counts a panic in the code of one API.
func (s *Server) panicked(p any, key kmsg.Key) error {
	s.metrics.panics.Inc()
	s.log.Error("panic in a request handler", "api", key.Name(), "panic", p, "stack", string(debug.Stack()),
		"hint", "its connection was closed, all others go on; report it with the stack")
	return fmt.Errorf("panic in %s: %v", key.Name(), p)
}

// complete hands over the answer to x.
func (c *conn) complete(x *exchange, r reply) {
	// How much a fetch uses of its quota is known only now.
	if r.body != nil {
		x.bill.chargeFetched(r.body.size())
	}
	if r.remoteBytes > 0 {
		r.body = c.watchResponse(r.body, r.remoteBytes, c.server.cfg.Fetcher.Starved)
	}
	x.bill.countPause()
	c.answers.complete(x, r)
	c.server.metrics.inFlight.Dec()
}
