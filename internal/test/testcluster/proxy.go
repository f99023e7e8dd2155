package testcluster

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A Cut is what a Proxy does to the connections that it does not pass on.
type Cut int8

const (
	// Refused connections are closed, and so are new ones, at once: a process or a firewall says
	// no.
	Refused Cut = iota
	// Silent connections stay open and nothing comes through, in either direction, until Heal: a
	// network that swallows packets. What was sent meanwhile arrives then, as TCP's retransmissions
	// would.
	Silent
)

// reopen is how often a Proxy looks whether its target listens again.
const reopen = 20 * time.Millisecond

// A Proxy passes TCP connections on to an address, until it is told not to. While nobody listens
// there, nobody listens at the proxy's address either. It is safe for concurrent use.
type Proxy struct {
	addr         *net.TCPAddr
	running      sync.WaitGroup
	transactions atomic.Int64

	mu struct {
		sync.Mutex
		changed  *sync.Cond
		target   string
		listener net.Listener
		conns    map[*proxied]bool
		cut      bool
		how      Cut
		pids     []int // whose connections are cut; nil: everybody's
		round    int   // counts Cut
		delay    time.Duration
		closed   bool
	}
}

// proxied is one connection through a Proxy.
type proxied struct {
	client, server net.Conn // server is nil until it is connected
	port           int      // the client's
	judged         int      // in which round cut was found out
	cut            bool
}

// StartProxy runs a proxy to target until the test ends.
func StartProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", FreeAddress(t))
	if err != nil {
		t.Fatal(err)
	}

	p := &Proxy{addr: l.Addr().(*net.TCPAddr)}
	p.mu.target = target
	p.mu.listener = l
	p.mu.changed = sync.NewCond(&p.mu)
	p.mu.conns = map[*proxied]bool{}

	p.running.Go(p.accept)
	t.Cleanup(p.close)
	return p
}

// Addr is where the proxy listens: host:port.
func (p *Proxy) Addr() string { return p.addr.String() }

// Forward passes new connections on to another address, as a name in DNS that has moved. Those that
// are open stay where they are.
func (p *Proxy) Forward(target string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.target = target
}

// Target returns the address behind the proxy.
func (p *Proxy) Target() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.target
}

// Cut stops passing on the connections of the processes given, or all without any. It replaces an
// earlier Cut.
func (p *Proxy) Cut(how Cut, pids ...int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.cut = true
	p.mu.how = how
	p.mu.pids = slices.Clone(pids)
	p.mu.round++

	// Silent connections stay open. What they carry waits in pass.
	if how == Refused {
		for c := range p.mu.conns {
			if p.cutsLocked(c) {
				c.close()
			}
		}
	}

	p.mu.changed.Broadcast()
}

// Delay holds up everything that comes back from the target for d, one read after the other.
func (p *Proxy) Delay(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.delay = d
}

// Heal passes everything on again, at once.
func (p *Proxy) Heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.cut = false
	p.mu.delay = 0
	p.mu.changed.Broadcast()
}

// cutsLocked returns true if c is one of the connections that are cut. For each Cut it finds out
// only once which process c belongs to.
func (p *Proxy) cutsLocked(c *proxied) bool {
	if !p.mu.cut || len(p.mu.pids) == 0 {
		return p.mu.cut
	}
	if c.judged != p.mu.round {
		c.judged = p.mu.round
		c.cut = ownsConnection(p.mu.pids, c.port, p.addr.Port)
	}
	return c.cut
}

func (p *Proxy) accept() {
	for l := p.mu.listener; l != nil; l = p.listenAgain() {
		p.acceptFrom(l)
	}
}

// listenAgain waits until somebody listens at the target, and returns a listener for the proxy's
// address. It returns nil if the proxy is closed.
func (p *Proxy) listenAgain() net.Listener {
	for {
		time.Sleep(reopen)
		p.mu.Lock()
		closed := p.mu.closed
		target := p.mu.target
		p.mu.Unlock()
		if closed {
			return nil
		}

		there, err := net.DialTimeout("tcp", target, 5*time.Second)
		if err != nil {
			continue
		}
		_ = there.Close()

		l, err := net.Listen("tcp", p.Addr())
		if err != nil {
			continue
		}

		p.mu.Lock()
		p.mu.listener = l
		closed = p.mu.closed
		p.mu.Unlock()
		if closed {
			_ = l.Close()
			return nil
		}
		return l
	}
}

// acceptFrom serves the connections of l until l is closed.
func (p *Proxy) acceptFrom(l net.Listener) {
	for {
		client, err := l.Accept()
		if err != nil {
			return // closed
		}

		c := &proxied{client: client, port: client.RemoteAddr().(*net.TCPAddr).Port}

		// close only ends the connections that are in the map. One that is accepted after
		// that has to be refused here.
		p.mu.Lock()
		refuse := p.mu.closed || p.cutsLocked(c) && p.mu.how == Refused
		if !refuse {
			p.mu.conns[c] = true
		}
		p.mu.Unlock()

		if refuse {
			c.close()
			continue
		}
		p.running.Go(func() { p.serve(c) })
	}
}

// serve passes one connection on until either side ends it.
func (p *Proxy) serve(c *proxied) {
	defer func() {
		p.mu.Lock()
		delete(p.mu.conns, c)
		c.close()
		p.mu.Unlock()
	}()

	// A connection that begins during a silent cut reaches the target only when that is over.
	if !p.pass(c) {
		return
	}
	server, err := net.DialTimeout("tcp", p.Target(), 5*time.Second)
	if err != nil {
		// The client hears of the refusal as a reset. Those that come later are refused.
		_ = c.client.(*net.TCPConn).SetLinger(0)
		p.stopListening()
		return
	}

	// The proxy may have been closed meanwhile, and then did not close this side.
	p.mu.Lock()
	c.server = server
	closed := p.mu.closed
	p.mu.Unlock()
	if closed {
		return
	}

	var back sync.WaitGroup
	back.Go(func() { p.copy(c, c.client, server) })
	p.copy(c, server, c.client)
	back.Wait()
}

// copy passes bytes from src to dst, and ends the connection when there are no more.
func (p *Proxy) copy(c *proxied, dst io.Writer, src io.Reader) {
	buf := make([]byte, 64<<10)
	for {
		n, err := src.Read(buf)
		if src == c.server {
			p.transactions.Add(int64(bytes.Count(buf[:n], readyAndIdle)))
			time.Sleep(p.delay())
		}

		// Bytes that were read during a silent cut wait here, and arrive after it.
		if n > 0 && !p.pass(c) {
			break
		}
		if _, werr := dst.Write(buf[:n]); err != nil || werr != nil {
			break
		}
	}

	p.mu.Lock()
	c.close()
	p.mu.Unlock()
}

// readyAndIdle is the message with which Postgres ends its response to a transaction, also one of a single statement.
var readyAndIdle = []byte("Z\x00\x00\x00\x05I")

// Transactions returns how many have ended behind a proxy to Postgres without TLS.
func (p *Proxy) Transactions() int64 { return p.transactions.Load() }

func (p *Proxy) delay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.delay
}

// pass waits while c is cut silently; false: c is to end.
func (p *Proxy) pass(c *proxied) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.mu.closed && p.mu.how == Silent && p.cutsLocked(c) {
		p.mu.changed.Wait()
	}
	return !p.mu.closed && !p.cutsLocked(c)
}

// stopListening has new connections refused until the target listens again.
func (p *Proxy) stopListening() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.mu.listener.Close()
}

func (p *Proxy) close() {
	p.stopListening()

	p.mu.Lock()
	p.mu.closed = true
	for c := range p.mu.conns {
		c.close()
	}

	// A silent cut holds connections in pass until they are woken.
	p.mu.changed.Broadcast()
	p.mu.Unlock()
	p.running.Wait()
}

// close ends both sides. It may be called again.
func (c *proxied) close() {
	_ = c.client.Close()
	if c.server != nil {
		_ = c.server.Close()
	}
}
