package share

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// The share session epochs that open and close a session.
const (
	InitialEpoch = 0
	FinalEpoch   = -1
)

// Estimates of memory, with that of a waiting fetch.
const (
	sessionBytes      = 1 << 10
	sessionEntryBytes = 256
)

var (
	errSessionLimit = kafkaerr.New(kerr.ShareSessionLimitReached,
		"The broker has group.share.max.share.sessions share sessions. Raise that, or use fewer consumers.")
	errSessionMemory = kafkaerr.New(kerr.ShareSessionLimitReached,
		"The broker's memory for share sessions is used up. Give it more, or use fewer consumers.")
)

// Member names a member of a share group.
type Member struct{ Group, ID string }

// A Session is the partitions that a member fetches from this broker. Safe for concurrent use.
type Session struct {
	Member
	ended  atomic.Bool // set before its records are released, so that it acquires no more
	unhook func() bool // from its connection

	mu struct {
		sync.Mutex
		epoch      int32 // of the next request
		entries    map[metadata.TopicPartition]sessionEntry
		lastRank   int64
		superseded chan struct{} // closes with the next request: responses are ordered, so a long poll has to end
		bytes      int64         // reserved
	}
}

type sessionEntry struct {
	rank   int64 // in the order of fetching
	added  bool  // after the first request, and no response has named it yet
	failed bool  // in the last response
	used   bool  // a fetch has begun to read it
}

// OpenSession opens a session, which ends with conn. It replaces one of the same member, who keeps its records.
func (m *Manager) OpenSession(conn context.Context, member Member, add []metadata.TopicPartition) (*Session, error) {
	s := &Session{Member: member}
	s.mu.entries = map[metadata.TopicPartition]sessionEntry{}
	s.mu.superseded = make(chan struct{})
	s.advanceLocked(add, nil)

	m.sessions.Lock()
	defer m.sessions.Unlock()
	if old := m.sessions.all[member]; old != nil {
		m.removeSessionLocked(old)
	}
	if len(m.sessions.all) >= m.cfg.MaxSessions() {
		return nil, errSessionLimit
	}
	if !m.reserveLocked(s) {
		return nil, errSessionMemory
	}
	m.sessions.all[member] = s
	s.unhook = context.AfterFunc(conn, func() { m.CloseSession(s) })
	m.metrics.sessions.Inc()
	return s, nil
}

// ContinueSession checks the epoch of a request, and changes the session's partitions. After FinalEpoch, which
// changes nothing, the caller closes the session.
func (m *Manager) ContinueSession(member Member, epoch int32, add, forget []metadata.TopicPartition) (*Session, error) {
	if epoch == InitialEpoch {
		return nil, kerr.InvalidShareSessionEpoch
	}
	m.sessions.Lock()
	s := m.sessions.all[member]
	m.sessions.Unlock()
	if s == nil {
		return nil, kerr.ShareSessionNotFound
	}

	var err error
	fits := true
	s.mu.Lock()
	switch {
	case s.ended.Load():
		err = kerr.ShareSessionNotFound
	case epoch == s.mu.epoch:
		s.advanceLocked(add, forget)
		fits = m.reserveLocked(s)
	case epoch != FinalEpoch:
		err = kerr.InvalidShareSessionEpoch
	}
	s.mu.Unlock()

	if !fits {
		m.CloseSession(s)
		return nil, errSessionMemory
	}
	return s, err
}

// CloseSession ends s, unless it has ended, and releases what its member holds in its partitions.
func (m *Manager) CloseSession(s *Session) {
	m.sessions.Lock()
	current := m.sessions.all[s.Member] == s
	if current {
		m.removeSessionLocked(s)
	}
	m.sessions.Unlock()

	if !current || m.draining.Load() {
		return
	}
	for _, tp := range s.Partitions() {
		if p := m.lookup(s.Group, tp); p != nil {
			p.releaseMember(s.ID)
		}
	}
}

func (m *Manager) removeSessionLocked(s *Session) {
	delete(m.sessions.all, s.Member)
	m.metrics.sessions.Dec()
	s.unhook()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended.Store(true)
	close(s.mu.superseded)
	m.cfg.Memory.ShareSessions.Release(s.mu.bytes)
}

// reserveLocked fits the reservation of s to its size, and returns false if there is no room. REQUIRES: s.mu.
func (m *Manager) reserveLocked(s *Session) bool {
	pool := m.cfg.Memory.ShareSessions
	more := int64(sessionBytes+len(s.Group)+len(s.mu.entries)*sessionEntryBytes) - s.mu.bytes
	if more > 0 && more > pool.Free() {
		return false
	}
	pool.Charge(more)
	s.mu.bytes += more
	return true
}

func (s *Session) advanceLocked(add, forget []metadata.TopicPartition) {
	s.mu.epoch = s.mu.epoch%math.MaxInt32 + 1
	close(s.mu.superseded)
	s.mu.superseded = make(chan struct{})

	for _, tp := range add {
		if _, ok := s.mu.entries[tp]; !ok {
			s.mu.lastRank++
			s.mu.entries[tp] = sessionEntry{rank: s.mu.lastRank, added: s.mu.epoch > 1}
		}
	}
	for _, tp := range forget {
		delete(s.mu.entries, tp)
	}
	if len(forget) > len(s.mu.entries) { // maps do not shrink
		s.mu.entries = maps.Collect(maps.All(s.mu.entries))
	}
}

// Partitions returns the session's partitions. Those that had records most recently come last. Kafka also
// rotates them by the epoch, which starves one of two if fetches and acknowledgements alternate.
func (s *Session) Partitions() []metadata.TopicPartition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.mu.entries), func(a, b metadata.TopicPartition) int {
		return cmp.Compare(s.mu.entries[a].rank, s.mu.entries[b].rank)
	})
}

// Superseded returns a channel that closes when the session gets another request, or ends.
func (s *Session) Superseded() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.superseded
}

// firstUse returns true once after tp was added.
func (s *Session) firstUse(tp metadata.TopicPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, known := s.mu.entries[tp]
	if !known || e.used {
		return false
	}
	e.used = true
	s.mu.entries[tp] = e
	return true
}

func (s *Session) hasFailed(tp metadata.TopicPartition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.entries[tp].failed
}

// report notes the result of a partition, and returns true if the response has to name it.
func (s *Session) report(r *Result) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	e, known := s.mu.entries[r.TopicPartition]
	first := s.mu.epoch == 1
	news := first || e.added || e.failed || r.Err != nil || len(r.Acquired) > 0
	if len(r.Acquired) > 0 {
		s.mu.lastRank++
		e.rank = s.mu.lastRank
	}
	if known {
		s.mu.entries[r.TopicPartition] = sessionEntry{rank: e.rank, failed: r.Err != nil, used: e.used}
	}
	return news
}
