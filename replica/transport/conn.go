// Package transport carries requests from one broker to another: the Kafka protocol over TCP, as a
// client speaks it. It implements replica.Dialer.
//
// A connection is for one owner: one goroutine sends while another receives, answers come in the
// order of the requests. Its read buffers are reused, so an answer's bytes stay only until the
// second next one is received: the owner handles one while the next one is read.
package transport

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"varve/metadata"
	"varve/replica"
)

const (
	dialTimeout = 2 * time.Second
	sendTimeout = 10 * time.Second
	// firstRead is how much room an answer gets by its size alone, bytes. A larger one, which holds
	// a batch of message.max.bytes, gets more as it comes.
	firstRead  = 64 << 20
	readBuffer = 64 << 10
)

// Dialer connects to brokers by their advertised addresses. The zero value is ready.
type Dialer struct {
	// Listener is the one that brokers have for each other. Empty: metadata.DefaultListener.
	Listener string
	// TLS returns the configuration for a connection to a host. Nil: connections are not encrypted.
	TLS func(host string) *tls.Config
	// Login is how this broker logs in to others. Nil: it does not.
	Login sasl.Mechanism
}

// Dial connects; clientID is what the other broker's log and metrics show.
func (d Dialer) Dial(ctx context.Context, b *metadata.Broker, clientID string) (replica.Conn, error) {
	listener := cmp.Or(d.Listener, metadata.DefaultListener)
	at, found := b.Endpoint(listener)
	if !found {
		return nil, fmt.Errorf("broker %d has no listener %s for other brokers", b.ID, listener)
	}

	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	addr := net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))

	nc, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err == nil && d.TLS != nil {
		nc, err = encrypt(ctx, nc, d.TLS(at.Host))
	}
	if err != nil {
		return nil, fmt.Errorf("broker %d: %w", b.ID, err)
	}

	c := &conn{nc: nc, in: bufio.NewReaderSize(nc, readBuffer),
		format: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
	if d.Login != nil {
		if err := c.logIn(ctx, d.Login, addr); err != nil {
			_ = c.Close()
			return nil, fmt.Errorf("broker %d: %w", b.ID, err)
		}
	}
	return c, nil
}

type conn struct {
	nc     net.Conn
	in     *bufio.Reader
	format *kmsg.RequestFormatter
	out    []byte    // the sender's
	bufs   [2][]byte // the receiver's, in turn
	turn   int

	// renewAt is when another connection should take the place of this one, because its login ends
	// soon after that. Zero: the login does not end. login is the last request that was a part of
	// it.
	renewAt time.Time
	login   int32

	mu struct {
		sync.Mutex
		next    int32
		waiting []expected
	}
}

// expected is a request that has no answer yet.
type expected struct {
	correlationID int32
	resp          kmsg.Response
}

func (c *conn) expect(req kmsg.Request) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.next++

	// An answer does not name its version. It has that of the request.
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	c.mu.waiting = append(c.mu.waiting, expected{c.mu.next, resp})
	return c.mu.next
}

func (c *conn) oldest() (expected, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.waiting) == 0 {
		return expected{}, false
	}

	e := c.mu.waiting[0]
	c.mu.waiting = c.mu.waiting[1:]
	return e, true
}

// outlived returns true if the login ends soon, and no answer would be lost with the connection.
// Each connection is good for one request at least.
func (c *conn) outlived() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.renewAt.IsZero() && time.Now().After(c.renewAt) && len(c.mu.waiting) == 0 && c.mu.next > c.login
}

// Send sends req in its version.
func (c *conn) Send(req kmsg.Request) error {
	if c.outlived() {
		return replica.ErrLoginEnds
	}

	c.out = c.format.AppendRequest(c.out[:0], req, c.expect(req))
	if c.out == nil {
		return fmt.Errorf("a field of %s is too long", kmsg.NameForKey(req.Key()))
	}

	// Without a deadline a broker that stands still would keep the sender waiting.
	if err := c.nc.SetWriteDeadline(time.Now().Add(sendTimeout)); err != nil {
		return err
	}
	_, err := c.nc.Write(c.out)
	return err
}

// read reads n bytes into one of two buffers, in turn.
func (c *conn) read(n int) ([]byte, error) {
	c.turn ^= 1
	b := c.bufs[c.turn][:0]

	// The size may be wrong. So the buffer gets large only as bytes arrive (firstRead).
	for len(b) < n {
		have := len(b)
		most := min(n, max(firstRead, 2*len(b)))
		b = slices.Grow(b, most-have)[:most]
		if _, err := io.ReadFull(c.in, b[have:]); err != nil {
			return nil, err
		}
	}
	c.bufs[c.turn] = b
	return b, nil
}

// Receive returns the answer to the oldest request.
func (c *conn) Receive() (kmsg.Response, error) {
	var head [4]byte
	if _, err := io.ReadFull(c.in, head[:]); err != nil {
		return nil, err
	}

	size := binary.BigEndian.Uint32(head[:])
	if size < 4 || size > math.MaxInt32 {
		return nil, fmt.Errorf("answer of %d bytes", size)
	}
	b, err := c.read(int(size))
	if err != nil {
		return nil, err
	}

	e, ok := c.oldest()
	if id := int32(binary.BigEndian.Uint32(b)); !ok || id != e.correlationID {
		return nil, fmt.Errorf("an answer with correlation id %d, which was not asked for", id)
	}

	b = b[4:]
	if e.resp.IsFlexible() {
		if len(b) == 0 || b[0] != 0 { // no broker sends tags in the header
			return nil, fmt.Errorf("answer with tagged fields in its header")
		}
		b = b[1:]
	}
	if err := e.resp.ReadFrom(b); err != nil {
		return nil, fmt.Errorf("decoding %T: %w", e.resp, err)
	}
	return e.resp, nil
}

// Close ends the connection: what waits in Send or Receive returns. What is still on its way to the
// other broker does not arrive later, when it may have been sent again.
func (c *conn) Close() error {
	nc := c.nc
	if encrypted, ok := nc.(*tls.Conn); ok {
		nc = encrypted.NetConn()
	}

	// With a linger time of 0 the kernel drops what it has not sent yet.
	if tcp, ok := nc.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // it has failed already if that does
	}
	return nc.Close()
}
