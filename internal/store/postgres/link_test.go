package postgres_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
)

// A link is a network between a test and Postgres. It may be slow, and it may forget connections:
// both ends believe in them, and nothing comes through any more, as when a firewall loses its
// state.
type link struct {
	url       string // of the database, through the link
	delay     time.Duration
	received  atomic.Int64 // bytes from Postgres
	requests  atomic.Int64 // writes to Postgres
	forgotten atomic.Int32 // grows with forget
}

// newLink makes a link to the database at direct; delay is for each direction.
func newLink(t *testing.T, direct string, delay time.Duration) *link {
	t.Helper()
	u, err := url.Parse(direct)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := passOn(t, listener, u.Host, delay)
	u.Host = listener.Addr().String()
	l.url = u.String()
	return l
}

// passOn passes on what comes to a listener to the server at target.
func passOn(t *testing.T, listener net.Listener, target string, delay time.Duration) *link {
	t.Helper()
	l := &link{delay: delay}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	t.Cleanup(func() { cancel(); _ = listener.Close(); wg.Wait() })
	wg.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", target)
			if err != nil {
				_ = client.Close()
				continue
			}
			born := l.forgotten.Load()
			stop := context.AfterFunc(ctx, func() { _ = client.Close(); _ = server.Close() })
			wg.Go(func() { l.carry(server, client, born, func(int) { l.requests.Add(1) }) })
			wg.Go(func() { defer stop(); l.carry(client, server, born, func(n int) { l.received.Add(int64(n)) }) })
		}
	})
	return l
}

// forget lets nothing through any more on the connections that there are. New ones work.
func (l *link) forget() { l.forgotten.Add(1) }

// carry passes on what src says, late, until it ends.
func (l *link) carry(dst, src net.Conn, born int32, count func(bytes int)) {
	type chunk struct {
		due  time.Time
		data []byte
	}
	chunks := make(chan chunk, 1024)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for c := range chunks {
			<-time.After(time.Until(c.due))
			if l.forgotten.Load() == born {
				_, _ = dst.Write(c.data)
			}
		}
		if l.forgotten.Load() == born {
			_ = dst.Close()
		}
	}()

	for err := error(nil); err == nil; {
		buf := make([]byte, 64<<10)
		n := 0
		if n, err = src.Read(buf); n > 0 {
			count(n)
			chunks <- chunk{time.Now().Add(l.delay), buf[:n]}
		}
	}
	close(chunks)
	<-done
	_, _ = io.Copy(io.Discard, src)
}

// sessionEnd is until when a broker's session lasts. It must not have ended.
func sessionEnd(t *testing.T, s *postgres.Store, id metadata.BrokerID) time.Time {
	t.Helper()
	now, err := s.Sessions(t.Context())
	if err != nil || now.Now.After(now.Brokers[id]) {
		t.Fatal("the session ended", err)
	}
	return now.Brokers[id]
}

// A broker whose connections to Postgres are half open makes others in time: its session does not
// end.
func TestHeartbeatsOutliveHalfOpenConnections(t *testing.T) {
	t.Parallel()
	direct := testpg.URL(t)
	s := openURL(t, direct)
	l := newLink(t, direct, 0)
	startMember(t, l.url, newBroker(1).Registration,
		func(c *membership.NodeConfig) { c.SessionTimeout = 12 * time.Second })
	l.forget()
	until := sessionEnd(t, s, 1)
	await(t, "a heartbeat on another connection", func() bool { return sessionEnd(t, s, 1).After(until) })
}

// All connections of a Store are half open: work is done all the same.
func TestWorkOutlivesHalfOpenConnections(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newLink(t, testpg.URL(t), 0)
	s := openURL(t, l.url)
	newBroker(1).join(t, s)
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() {
			_, _ = s.CreateTopics(t.Context(), []metadata.NewTopic{{Name: fmt.Sprint("t", i),
				Assignment: [][]metadata.BrokerID{{1}}}}, false)
		})
	}
	wg.Wait()
	l.forget()
	if _, err := s.FetchOffsets(t.Context(), "g", nil); err != nil {
		t.Error(err)
	}
	l.forget()
	topic(t, s, "flights", ids{1})
}

// Every answer takes 0.3 s, and the first election on a new connection needs so many of them that
// it takes longer than any single statement may: it gets through all the same. With 0.2 s there is
// a controller, and it stays.
func TestElectionOnASlowNetwork(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	direct := testpg.URL(t)
	s := openURL(t, direct)
	b1 := newBroker(1).join(t, s)
	b2 := newBroker(2).join(t, s)
	id := topic(t, s, "flights", ids{1, 2})
	far := openURL(t, newLink(t, direct, 150*time.Millisecond).url)
	fenced, err := far.FenceSuspect(t.Context(), metadata.Suspicion{By: 2, ByEpoch: b2.epoch, Suspect: 1,
		Epoch: b1.epoch})
	if err != nil || !fenced {
		t.Fatal(fenced, err)
	}
	if leader := snapshot(t, s).Topics[id].Partitions[0].Leader; leader != 2 {
		t.Errorf("led by %d", leader)
	}

	far = openURL(t, newLink(t, direct, 100*time.Millisecond).url)
	const lease = 3 * time.Second
	await(t, "a look at the lease", func() bool {
		_, _, err := far.ControllerLease(t.Context(), 2, lease)
		return err == nil // the first one also has to connect
	})
	epoch, ok, err := far.AcquireController(t.Context(), 2, lease)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	for range 2 {
		if r, err := far.RenewController(t.Context(), epoch, lease); err != nil || !r.Held {
			t.Errorf("the controller does not stay: %+v, %v", r, err)
		}
	}
}

// listens counts how often a publisher begins to listen.
type listens struct {
	*postgres.Store
	begun atomic.Int32
}

func (l *listens) Listen(ctx context.Context, changed func(int64)) error {
	l.begun.Add(1)
	return l.Store.Listen(ctx, changed)
}

// A publisher that hears nothing although the metadata changes listens on another connection.
func TestHalfOpenListenIsNoticed(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	direct := testpg.URL(t)
	s := openURL(t, direct)
	newBroker(1).join(t, s)
	l := newLink(t, direct, 0)
	source := &listens{Store: openURL(t, l.url)}
	p := follow(t, membership.NewPublisher(source, nil, nil))
	await(t, "listening", func() bool { return source.begun.Load() == 1 })
	l.forget()
	id := topic(t, s, "flights", ids{1})
	await(t, "the topic is seen", func() bool { return p.Image().Topics[id] != nil })
	await(t, "another connection listens", func() bool { return source.begun.Load() > 1 })
}
