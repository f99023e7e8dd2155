package transport

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/replica"
)

// lineSilence is after how long without an answer a connection counts as lost. Other brokers answer
// within some 10 s, and TCP alone would go on for a quarter of an hour.
const lineSilence = 15 * time.Second

// Peers asks other brokers questions, many at the same time. It keeps one connection to each
// broker, on which answers come in the order of the questions. Close ends it. Its methods are safe
// for concurrent use.
type Peers struct {
	dialer   replica.Dialer
	clientID string
	image    func() *metadata.Image

	mu struct {
		sync.Mutex
		lines map[metadata.BrokerID]*line
	}
}

// NewPeers returns a Peers that finds brokers in the image. clientID is what their logs and metrics
// show.
func NewPeers(d replica.Dialer, clientID string, image func() *metadata.Image) *Peers {
	p := &Peers{dialer: d, clientID: clientID, image: image}
	p.mu.lines = map[metadata.BrokerID]*line{}
	return p
}

// Ask returns the answer of a broker, or an error if it cannot be reached before ctx ends. The
// answer may be kept.
func (p *Peers) Ask(ctx context.Context, broker metadata.BrokerID, req kmsg.Request) (kmsg.Response, error) {
	answer, err := p.send(ctx, broker, req)

	// The question was not sent, so no broker gets it twice.
	for errors.Is(err, replica.ErrLoginEnds) {
		answer, err = p.send(ctx, broker, req)
	}
	if err != nil {
		return nil, err
	}

	select {
	case a := <-answer:
		return a.resp, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// send sends a question to a broker. A connection on which that fails is dropped.
func (p *Peers) send(ctx context.Context, broker metadata.BrokerID, req kmsg.Request) (<-chan answer, error) {
	l, err := p.line(ctx, broker)
	if err != nil {
		return nil, err
	}
	answer, err := l.ask(req)
	if err != nil {
		p.drop(broker, l, err)
		return nil, err
	}
	return answer, nil
}

// Close ends all connections. Questions that have no answer yet fail.
func (p *Peers) Close() {
	p.mu.Lock()
	lines := p.mu.lines
	p.mu.lines = map[metadata.BrokerID]*line{}
	p.mu.Unlock()

	for _, l := range lines {
		l.end(errClosed)
	}
}

var errClosed = errors.New("the connection was closed")

// line returns the connection to a broker. It makes a new one if there is none, if that is lost, or
// if the broker has registered again since: it may have another address.
//
// A broker that is fenced may just stand still. When it goes on, it finds what it was asked before:
// a repetition on another connection could overtake that, and the late marker would end the next
// transaction.
func (p *Peers) line(ctx context.Context, broker metadata.BrokerID) (*line, error) {
	b := p.image().Brokers[broker]
	if b == nil {
		return nil, errors.New("no such broker")
	}

	p.mu.Lock()
	known := p.mu.lines[broker]
	p.mu.Unlock()

	if known != nil && known.epoch == b.Epoch && (b.Fenced || !known.silent()) {
		return known, nil
	}

	conn, err := p.dialer.Dial(ctx, b, p.clientID)
	if err != nil {
		return nil, err
	}
	l := &line{conn: conn, epoch: b.Epoch}

	// Somebody else may have been faster.
	p.mu.Lock()
	other := p.mu.lines[broker]
	if other != nil && other != known {
		p.mu.Unlock()
		_ = conn.Close()
		return other, nil
	}
	p.mu.lines[broker] = l
	p.mu.Unlock()

	if known != nil {
		known.end(errClosed)
	}
	go func() { p.drop(broker, l, l.listen()) }()
	return l, nil
}

// drop forgets a connection that has failed, and fails what was asked on it.
func (p *Peers) drop(broker metadata.BrokerID, l *line, err error) {
	p.mu.Lock()
	if p.mu.lines[broker] == l {
		delete(p.mu.lines, broker)
	}
	p.mu.Unlock()
	l.end(err)
}

// A line is a connection with the questions that have no answer yet.
type line struct {
	conn  replica.Conn
	epoch metadata.BrokerEpoch // of the registration that it was made for

	sending sync.Mutex // held while a question is sent, taken before mu
	mu      struct {
		sync.Mutex
		waiting []chan<- answer
		since   time.Time // when the first of them became the first
		ended   error
	}
}

type answer struct {
	resp kmsg.Response
	err  error
}

// silent returns true if the oldest question has waited for so long that its answer will not come.
func (l *line) silent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.waiting) > 0 && time.Since(l.mu.since) > lineSilence
}

// ask sends a question. The channel brings its answer, or the reason why there is none.
func (l *line) ask(req kmsg.Request) (<-chan answer, error) {
	c := make(chan answer, 1)

	// Answers come in the order of the questions. So no other question may come between the
	// place in the queue and the sending.
	l.sending.Lock()
	defer l.sending.Unlock()

	l.mu.Lock()
	if l.mu.ended != nil {
		l.mu.Unlock()
		return nil, l.mu.ended
	}

	if len(l.mu.waiting) == 0 {
		l.mu.since = time.Now()
	}
	l.mu.waiting = append(l.mu.waiting, c)
	l.mu.Unlock()
	return c, l.conn.Send(req)
}

// listen hands out answers until the connection ends, and returns why it did.
func (l *line) listen() error {
	for {
		resp, err := l.receive()
		if err != nil {
			return err
		}

		l.mu.Lock()
		if len(l.mu.waiting) == 0 {
			l.mu.Unlock()
			return errClosed
		}

		next := l.mu.waiting[0]
		l.mu.waiting = l.mu.waiting[1:]
		l.mu.since = time.Now()
		l.mu.Unlock()
		next <- answer{resp: resp}
	}
}

// receive returns the next answer in memory of its own. Those of a connection point into buffers that it reuses, with
// their records and tagged fields, while those who have asked may still read them.
func (l *line) receive() (kmsg.Response, error) {
	borrowed, err := l.conn.Receive()
	if err != nil {
		return nil, err
	}
	own := kmsg.ResponseForKey(borrowed.Key())
	own.SetVersion(borrowed.GetVersion())
	return own, own.ReadFrom(borrowed.AppendTo(nil))
}

// end closes the connection, and fails what has no answer.
func (l *line) end(err error) {
	l.mu.Lock()
	waiting := l.mu.waiting
	l.mu.waiting = nil
	if l.mu.ended == nil {
		l.mu.ended = err
	}
	l.mu.Unlock()

	_ = l.conn.Close()
	for _, c := range waiting {
		c <- answer{err: err}
	}
}
