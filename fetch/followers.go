package fetch

import (
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
	"varve/replica"
)

// askMargin is how late a follower's next fetch must be for the follower to be suspected: it may be
// writing what it got.
const askMargin = time.Second

// Connection is what the requests of a follower come over. Equal values are one connection.
type Connection interface {
	// Done closes when the connection has ended.
	Done() <-chan struct{}
}

// Followers are the fetch sessions of the followers of partitions that this broker leads. They cost
// work only for partitions with news: an append puts its partition into the queues of the sessions
// that follow it. Safe for concurrent use.
type Followers struct {
	partitions *replica.Manager
	gone       func(metadata.BrokerID)

	mu struct {
		sync.Mutex
		byID     map[int32]*FollowerSession
		byClient map[string]*FollowerSession
		byConn   map[Connection]*FollowerSession // the last one of each connection
	}
}

// NewFollowers returns the sessions over m's partitions. gone is called when a follower's
// connection has ended, or when it does not ask again: it may be dead. gone may be nil, and must
// not block.
func NewFollowers(m *replica.Manager, gone func(metadata.BrokerID)) *Followers {
	if gone == nil {
		gone = func(metadata.BrokerID) {}
	}
	f := &Followers{partitions: m, gone: gone}
	f.mu.byID = map[int32]*FollowerSession{}
	f.mu.byClient = map[string]*FollowerSession{}
	f.mu.byConn = map[Connection]*FollowerSession{}
	return f
}

// FollowerRequest is one fetch of a follower. A session begins with SessionID 0 and SessionEpoch 0.
// The requests that follow name what changed.
type FollowerRequest struct {
	Broker                  metadata.BrokerID
	Epoch                   metadata.BrokerEpoch
	Client                  string // a client has one session, and so has a connection
	SessionID, SessionEpoch int32
	MaxWait                 time.Duration
	MinBytes, MaxBytes      int
	Partitions              []PartitionRequest
	Forgotten               []metadata.TopicPartition
	// WantsBytes asks for records in place of pointers into the bucket: for Partitions, until they are named again.
	WantsBytes bool
}

// Begin takes in a request, and counts it as the acknowledgement of everything below its offsets.
// Requests of one session come in order. The session ends with its connection.
// FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH.
func (f *Followers) Begin(conn Connection, req *FollowerRequest, now time.Time) (*FollowerFetch, error) {
	var s *FollowerSession
	var replaced []*FollowerSession
	if req.SessionEpoch == 0 {
		s, replaced = f.open(conn, req)
	} else {
		s = f.known(req)
	}
	if s == nil {
		return nil, kerr.FetchSessionIDNotFound
	}

	// This broker may keep the request for MaxWait before it answers. The follower's next
	// one is late only after that.
	s.doubt.Reset(req.MaxWait + askMargin)

	x := &FollowerFetch{s: s, req: req, superseded: make(chan struct{})}
	s.supersede(x)
	err := s.apply(x, now)

	// A leader that resigns waits until its successor follows no longer. So the sessions of before
	// forget their partitions only when this one has those that it asks for.
	for _, old := range replaced {
		old.forget()
	}

	if err != nil {
		return nil, err
	}
	return x, nil
}

// known returns the session that a request names, or nil.
func (f *Followers) known(req *FollowerRequest) *FollowerSession {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.mu.byID[req.SessionID]
	if s == nil || s.broker != req.Broker {
		return nil
	}
	return s
}

// open begins a session. It takes the place of those that its client and its connection had, which
// are stopped, and have yet to forget their partitions.
func (f *Followers) open(conn Connection, req *FollowerRequest) (s *FollowerSession, replaced []*FollowerSession) {
	s = &FollowerSession{followers: f, client: req.Client, broker: req.Broker, wake: make(chan struct{}, 1),
		entries: map[metadata.TopicPartition]*followed{}}

	f.mu.Lock()
	last, watched := f.mu.byConn[conn]
	for _, old := range []*FollowerSession{last, f.mu.byClient[req.Client]} {
		if old != nil {
			f.dropLocked(old)
			replaced = append(replaced, old)
		}
	}

	// Id 0 stands for no session (KIP-227).
	for s.ID == 0 || f.mu.byID[s.ID] != nil {
		s.ID = 1 + rand.Int32N(math.MaxInt32-1)
	}

	f.mu.byID[s.ID] = s
	f.mu.byClient[req.Client] = s
	f.mu.byConn[conn] = s
	s.doubt = time.AfterFunc(req.MaxWait+askMargin, func() { f.suspect(s) })
	f.mu.Unlock()

	// One goroutine waits for the end of a connection, however many sessions that has had.
	if !watched {
		go func() {
			<-conn.Done()
			f.endConnection(conn)
		}()
	}

	// stop waits for an answer that is being made. Other followers must not wait for that.
	for _, old := range replaced {
		old.stop()
	}
	return s, replaced
}

// dropLocked takes s off the books. Its timer stops.
func (f *Followers) dropLocked(s *FollowerSession) {
	s.doubt.Stop()
	delete(f.mu.byID, s.ID)
	if f.mu.byClient[s.client] == s {
		delete(f.mu.byClient, s.client)
	}
}

// suspect reports a follower that has not asked again for long. It does so again and again, until
// the follower asks or its connection ends.
func (f *Followers) suspect(s *FollowerSession) {
	f.gone(s.broker)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.byID[s.ID] == s {
		s.doubt.Reset(askMargin)
	}
}

// endConnection ends the session of a connection that is gone.
func (f *Followers) endConnection(conn Connection) {
	f.mu.Lock()
	s := f.mu.byConn[conn]
	delete(f.mu.byConn, conn)
	f.dropLocked(s)
	f.mu.Unlock()

	f.gone(s.broker)
	s.stop()
	s.forget()
}
