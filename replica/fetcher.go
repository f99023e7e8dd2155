package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// A Dialer connects to other brokers. Implemented by replica/transport.
type Dialer interface {
	Dial(ctx context.Context, b *metadata.Broker, clientID string) (Conn, error)
}

// A Conn is a connection to another broker. One goroutine may send while another receives; Close
// ends both.
type Conn interface {
	// Send sends a request. ErrLoginEnds: it has not.
	Send(req kmsg.Request) error
	// Receive returns the answer to the oldest request that has none yet. Its bytes stay until the
	// second next call.
	Receive() (kmsg.Response, error)
	Close() error
}

// ErrLoginEnds says that the other broker would soon refuse what comes over a connection, because
// its login is too old. Another connection takes its place.
var ErrLoginEnds = errors.New("the login of the connection ends")

const (
	leastPause = 20 * time.Millisecond // before a partition or a connection is tried again; doubles
	mostPause  = time.Second
	// answerMargin is how late an answer may be before the leader is suspected to be dead.
	answerMargin = time.Second
	// fetchVersion is the version of Fetch between brokers: topics by id, the follower's broker
	// epoch.
	fetchVersion = 17
)

// fetcherID names one of the fetchers of this broker: num.replica.fetchers for each leader.
type fetcherID struct {
	leader metadata.BrokerID
	index  int
}

// fetcher copies the partitions that follow one broker, over one connection, with one fetch session
// (KIP-227). Its goroutine owns everything but the inbox.
//
// A fetch asks from each log's durable end on, and so acknowledges what is below. While a fetch
// waits at the leader, a second one follows it if partitions have come or gone: the leader then
// answers the first one at once.
type fetcher struct {
	m    *Manager
	id   fetcherID
	kick chan struct{} // capacity 1: there is something in the inbox
	mu   struct {
		sync.Mutex
		inbox map[metadata.TopicPartition]*following // nil: to be copied no more
	}
	parts  map[metadata.TopicPartition]*following
	pause  time.Duration // before the next try to connect
	asking slots         // for replicas that ask the leader where to begin
}

func newFetcher(m *Manager, id fetcherID) *fetcher {
	f := &fetcher{m: m, id: id, kick: make(chan struct{}, 1), parts: map[metadata.TopicPartition]*following{},
		asking: newSlots()}
	f.mu.inbox = map[metadata.TopicPartition]*following{}
	return f
}

// post has the fetcher copy a partition, or copy it no more if x is nil. It does nothing if a later
// leader epoch of the partition was posted before.
func (f *fetcher) post(key metadata.TopicPartition, x *following) {
	f.mu.Lock()
	if !x.outdated(f.mu.inbox[key]) {
		f.mu.inbox[key] = x
	}
	f.mu.Unlock()

	// One signal is enough, because the fetcher empties the whole inbox.
	select {
	case f.kick <- struct{}{}:
	default:
	}
}

// run fetches from the leader until the manager closes. It holds a connection only while it has
// partitions. After a failure it pauses, from leastPause up to mostPause, and connects again.
func (f *fetcher) run() {
	for f.m.ctx.Err() == nil {
		f.receive(nil)

		// The fetcher drops partitions that no longer follow in the leader epoch that was posted.
		// Otherwise it would dial for ever a leader that is gone for good.
		maps.DeleteFunc(f.parts, func(_ metadata.TopicPartition, x *following) bool { return !x.p.followsIn(x.epoch) })
		if len(f.parts) == 0 {
			select {
			case <-f.kick:
			case <-f.m.ctx.Done():
			}
			continue
		}

		err := f.connect()
		if f.m.ctx.Err() != nil || err == nil {
			continue
		}

		f.m.metrics.fetcherFailures.Inc()
		f.m.cfg.Logger.Info("fetching from a leader failed, will be tried again", "leader", f.id.leader,
			"partitions", len(f.parts), "error", err)

		// Suspect has a dead leader fenced at once, and not only when its session ends.
		if gone(err) && f.m.cfg.Suspect != nil {
			f.m.cfg.Suspect(f.id.leader)
		}

		f.pause = min(max(2*f.pause, leastPause), mostPause)
		select {
		case <-time.After(f.pause):
		case <-f.m.ctx.Done():
		}
	}
}

// gone reports whether a connection ended, or was refused, as it is when the other process is dead.
func gone(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)
}

// receive empties the inbox. The next request of session s tells the leader what has changed,
// unless s is nil.
func (f *fetcher) receive(s *fetchSession) {
	f.mu.Lock()
	inbox := f.mu.inbox
	f.mu.inbox = map[metadata.TopicPartition]*following{}
	f.mu.Unlock()

	for key, x := range inbox {
		if x == nil {
			delete(f.parts, key)
			if s != nil {
				s.forget(key)
			}
			continue
		}

		// A goroutine that has cut a log posts the partition again, perhaps after a later
		// leader epoch has begun.
		if x.outdated(f.parts[key]) {
			continue
		}

		x.sentIn = unasked // answers that come before it is asked for are about an earlier leader epoch
		f.parts[key] = x
		if s != nil {
			s.ask(key)
			s.checkSoon()
		}
	}
}

// connect fetches over one connection until it breaks, there is nothing more to fetch, or another
// process has registered as the leader.
func (f *fetcher) connect() error {
	b := f.m.image.Load().Brokers[f.id.leader]
	if b == nil {
		return fmt.Errorf("broker %d is not registered", f.id.leader)
	}

	ctx, cancel := context.WithCancel(f.m.ctx)
	defer cancel()
	conn, err := f.m.cfg.Dialer.Dial(ctx, b, fmt.Sprintf("broker-%d-fetcher-%d", f.m.cfg.Self, f.id.index))
	if err != nil {
		return err
	}

	// The deferred calls run from the last to the first: they close the connection, which
	// ends the reader, and then wait for it.
	answers := make(chan received)
	var reader sync.WaitGroup
	defer reader.Wait()
	defer conn.Close()
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // ends what the reader waits for
	defer stop()

	reader.Go(func() { receiveAll(ctx, conn, answers) })
	return f.session(ctx, conn, b.Epoch, answers)
}

type received struct {
	resp kmsg.Response
	err  error
}

func receiveAll(ctx context.Context, conn Conn, to chan<- received) {
	for {
		resp, err := conn.Receive()
		select {
		case to <- received{resp, err}:
		case <-ctx.Done():
			return
		}
		if err != nil {
			return
		}
	}
}

// replaced reports whether the leader has registered since it was known as epoch. It may be another
// process then, at another address, while the one before goes on answering.
func (f *fetcher) replaced(epoch metadata.BrokerEpoch) bool {
	b := f.m.image.Load().Brokers[f.id.leader]
	return b != nil && b.Epoch != epoch
}

// session drives one fetch session with the leader, whose broker epoch is epoch. It returns nil if
// nothing is left to fetch, if the leader has registered again, or if the connection's login ends.
//
// While an answer is late, session reports the leader as a suspect, once per answerMargin. It
// returns an error when no answer has come for replica.socket.timeout.ms.
func (f *fetcher) session(ctx context.Context, conn Conn, epoch metadata.BrokerEpoch, answers <-chan received) error {
	s := &fetchSession{f: f, dirty: map[metadata.TopicPartition]bool{}}
	s.readDone = make(chan *bucketRead)
	for key := range f.parts {
		s.ask(key)
	}

	// A leader without new records may keep a fetch for ReplicaFetchWaitMax. Its answer is
	// late only after that.
	patience := f.m.cfg.Broker().ReplicaFetchWaitMax + answerMargin
	limit := max(f.m.cfg.Broker().ReplicaSocketTimeout, patience)
	silence := time.NewTimer(limit)
	defer silence.Stop()
	doubt := time.NewTimer(patience)
	defer doubt.Stop()
	retry := time.NewTimer(0)
	defer retry.Stop()

	for {
		f.receive(s)
		now := time.Now()
		s.rebalance(now)
		retry.Reset(time.Until(s.askDue(now)))
		if len(f.parts) == 0 && s.inFlight == 0 || f.replaced(epoch) {
			return nil
		}

		// The fetcher usually sends when it waits for neither an answer nor the disks. If
		// partitions have come or gone, it sends at once, even behind one request that waits at the
		// leader. For that the leader must have given the session its id.
		if s.inFlight == 0 && s.newsAwaited == nil || s.inFlight <= 1 && s.id != 0 && len(s.dirty) > 0 {
			err := conn.Send(s.request())
			if errors.Is(err, ErrLoginEnds) {
				return nil
			}
			if err != nil {
				return err
			}
		}

		next, readDone := answers, s.readDone
		if s.newsAwaited != nil {
			next, readDone = nil, nil // the next answer waits while the disks write what the last one brought
		}

		select {
		case <-silence.C:
			return fmt.Errorf("%w: no answer for %v", context.DeadlineExceeded, limit)
		case <-doubt.C:
			doubt.Reset(answerMargin)
			if s.inFlight > 0 && f.m.cfg.Suspect != nil {
				f.m.cfg.Suspect(f.id.leader)
			}
		case <-s.newsAwaited:
			s.acknowledgeDurable()
		case <-s.gathered:
			s.startRead(ctx)
		case r := <-readDone:
			s.finishRead(ctx, r, time.Now())
		case r := <-next:
			silence.Reset(limit)
			doubt.Reset(patience)
			if r.err != nil {
				return r.err
			}
			s.inFlight--
			if err := s.answered(ctx, r.resp.(*kmsg.FetchResponse)); err != nil {
				return err
			}
			f.pause = 0
		case <-f.kick:
		case <-retry.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// retryLater has a partition asked for again after a pause.
func (x *following) retryLater(now time.Time) {
	x.pause = min(max(2*x.pause, leastPause), mostPause)
	x.retryAt = now.Add(x.pause)
}

func compareKeys(a, b metadata.TopicPartition) int {
	return cmp.Or(slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
}
