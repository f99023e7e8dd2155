package fetch

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
	"varve/replica"
)

const (
	// sessionIdle is how long a session must have been unused before another may take its slot
	// (KIP-227's 120 s).
	sessionIdle = 2 * time.Minute
	// maxSessionPartitions bounds the memory of one session. A reader of more goes on without one.
	maxSessionPartitions = 100_000
	// maxCachedPartitions bounds the memory of all sessions together: some 100 bytes for each.
	maxCachedPartitions = 1_000_000
)

// Sessions is the cache of fetch sessions (KIP-227). The zero value is ready. Safe for concurrent
// use.
type Sessions struct {
	mu struct {
		sync.Mutex
		byID   map[int32]*Session
		cached int // partitions of all of them
	}
}

// A Session remembers what a reader follows, so that a request and its answer name only what
// changed.
type Session struct {
	ID      int32
	byTopic bool // topics are named by id

	// The following are guarded by Sessions.mu.

	used   time.Time
	cached int // partitions that count for the bound

	mu struct {
		sync.Mutex
		epoch   int32 // of the next request
		entries []SessionEntry
	}
}

// SessionEntry is one partition of a session, as it was asked for. Topic must not be a slice of a
// request.
type SessionEntry struct {
	Topic   string
	AskedID metadata.TopicID
	Request PartitionRequest

	// What the reader was told last, -1: nothing.

	toldHW, toldStart int64
}

// NewEntry returns the entry of a partition of which the reader has been told nothing.
func NewEntry(topic string, asked metadata.TopicID, r PartitionRequest) SessionEntry {
	return SessionEntry{Topic: topic, AskedID: asked, Request: r, toldHW: -1, toldStart: -1}
}

// entryKey tells the entries of one session apart.
type entryKey struct {
	topic     string
	id        metadata.TopicID
	partition int32
}

func (e *SessionEntry) key() entryKey {
	return entryKey{e.Topic, e.AskedID, e.Request.TopicPartition.Partition}
}

// Open makes a session of entries. It returns nil if there is no slot, or nothing to remember: the
// reader goes on without a session.
func (c *Sessions) Open(entries []SessionEntry, byTopicID bool, slots int, now time.Time) *Session {
	if len(entries) == 0 || len(entries) > maxSessionPartitions {
		return nil
	}
	s := &Session{byTopic: byTopicID, used: now}
	s.mu.epoch = 1
	s.mu.entries = entries

	c.mu.Lock()
	defer c.mu.Unlock()

	// A reader without a session names all its partitions in each fetch. So a session that
	// nobody uses makes room for it.
	for len(c.mu.byID) >= slots || c.mu.cached+len(entries) > maxCachedPartitions {
		if !c.evictLocked(now) {
			return nil
		}
	}

	if c.mu.byID == nil {
		c.mu.byID = map[int32]*Session{}
	}
	for s.ID == 0 || c.mu.byID[s.ID] != nil {
		s.ID = 1 + rand.Int32N(math.MaxInt32-1)
	}

	c.mu.byID[s.ID] = s
	c.countLocked(s, len(entries))
	return s
}

// countLocked notes how many partitions s remembers.
func (c *Sessions) countLocked(s *Session, partitions int) {
	c.mu.cached += partitions - s.cached
	s.cached = partitions
}

// dropLocked ends a session, if there is one.
func (c *Sessions) dropLocked(id int32) {
	if s := c.mu.byID[id]; s != nil {
		c.countLocked(s, 0)
		delete(c.mu.byID, id)
	}
}

// evictLocked frees the slot of a session that nobody has used for long. It returns false if there
// is none.
func (c *Sessions) evictLocked(now time.Time) bool {
	for id, s := range c.mu.byID {
		if now.Sub(s.used) > sessionIdle {
			c.dropLocked(id)
			return true
		}
	}
	return false
}

// Close ends a session.
func (c *Sessions) Close(id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dropLocked(id)
}

// Next takes the incremental request of an epoch: changed and added partitions, and forgotten ones.
// It returns what the session follows now. A session that follows nothing any more, or too much,
// ends, and is nil. FETCH_SESSION_ID_NOT_FOUND, INVALID_FETCH_SESSION_EPOCH,
// FETCH_SESSION_TOPIC_ID_ERROR.
func (c *Sessions) Next(id, epoch int32, byTopicID bool, changed, forgotten []SessionEntry, now time.Time) (*Session,
	[]SessionEntry, error) {
	s := c.use(id, now)
	if s == nil {
		return nil, nil, kerr.FetchSessionIDNotFound
	}
	if s.byTopic != byTopicID {
		return nil, nil, kerr.FetchSessionTopicIDError
	}
	entries, err := s.change(epoch, changed, forgotten)
	if err != nil {
		return nil, nil, err
	}
	if !c.resize(s, len(entries)) {
		return nil, entries, nil
	}
	return s, entries, nil
}

// use returns a session, which keeps its slot for a while. Nil: there is none.
func (c *Sessions) use(id int32, now time.Time) *Session {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.mu.byID[id]
	if s != nil {
		s.used = now
	}
	return s
}

// resize counts the partitions that s has now. It ends the session and returns false if there are
// none, or too many.
func (c *Sessions) resize(s *Session, partitions int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	added := partitions - s.cached
	full := added > 0 && c.mu.cached+added > maxCachedPartitions
	if partitions == 0 || partitions > maxSessionPartitions || full {
		c.dropLocked(s.ID)
		return false
	}

	if c.mu.byID[s.ID] == s { // it has not been closed meanwhile
		c.countLocked(s, partitions)
	}
	return true
}

// change takes in the request of an epoch, and returns a copy of the entries as they are then:
// changed ones in their places, added ones at the end.
func (s *Session) change(epoch int32, changed, forgotten []SessionEntry) ([]SessionEntry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if epoch != s.mu.epoch {
		return nil, kerr.InvalidFetchSessionEpoch
	}
	s.mu.epoch = replica.NextSessionEpoch(s.mu.epoch)

	const forget = -1
	news := make(map[entryKey]int, len(changed)+len(forgotten)) // index in changed, or forget
	for i := range changed {
		news[changed[i].key()] = i
	}
	for i := range forgotten {
		news[forgotten[i].key()] = forget
	}

	// Requests that are being answered have copies of the list, so its memory is free.
	kept := s.mu.entries[:0]
	for _, e := range s.mu.entries {
		i, found := news[e.key()]
		if found {
			delete(news, e.key())
			if i == forget {
				continue
			}
			e.Request = changed[i].Request
		}
		kept = append(kept, e)
	}

	// What is left in news is new to the session.
	for i := range changed {
		if _, added := news[changed[i].key()]; added {
			kept = append(kept, changed[i])
		}
	}

	s.mu.entries = kept
	return slices.Clone(kept), nil
}

// MarkTold records what the reader is told of the partitions it was given. It returns which of them
// an incremental answer names: those with records, an error, a divergence, a nearer replica, or
// offsets that moved. Partitions with records go last next time, so that all get their turn.
func (s *Session) MarkTold(given []SessionEntry, results []PartitionResult) (named []bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	named = make([]bool, len(given))
	var first, last []SessionEntry
	for i := range given {
		e := given[i]
		r := &results[i]
		hasRecords := r.Records.Bytes > 0
		moved := e.toldHW != r.HighWatermark || e.toldStart != r.LogStart
		named[i] = hasRecords || moved || r.Err != nil || r.Diverging != nil || r.Near != nil

		e.toldHW = r.HighWatermark
		e.toldStart = r.LogStart
		if hasRecords {
			last = append(last, e)
		} else {
			first = append(first, e)
		}
	}

	// Otherwise another request of the session has come meanwhile, and has changed the entries.
	if slices.EqualFunc(s.mu.entries, given, asksTheSame) {
		s.mu.entries = append(first, last...)
	}
	return named
}

// asksTheSame reports whether a reader has asked for a as it has for b. The topic's id is not the
// reader's: a name may have another one by now.
func asksTheSame(a, b SessionEntry) bool {
	a.Request.TopicPartition.TopicID = b.Request.TopicPartition.TopicID
	return a.key() == b.key() && a.Request == b.Request
}
