package fetch

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/replica"
)

// FollowerSession is one follower's fetch session.
type FollowerSession struct {
	ID        int32
	followers *Followers
	client    string
	broker    metadata.BrokerID
	wake      chan struct{} // holds one signal: the queue has grown
	doubt     *time.Timer   // fires when the follower does not ask again

	// serving is held while a request is taken in or answered, not while one waits. It guards what
	// follows.
	serving sync.Mutex
	current *FollowerFetch // the latest request: what is queued is for its answer
	epoch   int32          // of the next request
	entries map[metadata.TopicPartition]*followed
	told    time.Time // when high watermarks were told last
	stopped bool

	mu struct {
		sync.Mutex
		queue   []*followed    // partitions with something to tell, perhaps
		waiting *FollowerFetch // the latest request, which may be waited for
	}
}

// followed is one partition of a session. FollowerSession.serving guards it, but for queued and
// waiting.
type followed struct {
	request   PartitionRequest
	epoch     metadata.BrokerEpoch // of the follower
	partition *replica.Partition
	// early says that the follower knows a later leader epoch than this broker. It waits until this
	// one leads.
	early   bool
	problem *PartitionResult // known without reading: an error or a diverging epoch
	toldHW  int64            // high watermark that it was told since it asked last, -1: none
	removed bool

	// These are for replication through the bucket.
	wantsBytes bool
	pushedHW   int64 // as toldHW, but it outlasts requests

	// The following are guarded by FollowerSession.mu.

	queued  bool // in the session's queue
	waiting bool // for news: they queue it
}

// supersede makes x the latest request. One that waits ends without an answer of its own.
func (s *FollowerSession) supersede(x *FollowerFetch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.waiting != nil {
		close(s.mu.waiting.superseded)
	}
	s.mu.waiting = x
}

// apply changes the session as a request says. INVALID_FETCH_SESSION_EPOCH.
func (s *FollowerSession) apply(x *FollowerFetch, now time.Time) error {
	s.serving.Lock()
	defer s.serving.Unlock()

	if x.req.SessionEpoch != s.epoch || s.stopped {
		return kerr.InvalidFetchSessionEpoch
	}
	s.epoch = replica.NextSessionEpoch(s.epoch)
	s.current = x

	for _, key := range x.req.Forgotten {
		s.remove(key)
	}
	for i := range x.req.Partitions {
		s.follow(&x.req.Partitions[i], x.req.Epoch, now)
	}
	return nil
}

// stop has the session take in and answer nothing from now on.
func (s *FollowerSession) stop() {
	s.serving.Lock()
	defer s.serving.Unlock()
	s.stopped = true
	s.current = nil
}

// forget forgets all partitions. REQUIRES: the session is stopped.
func (s *FollowerSession) forget() {
	s.serving.Lock()
	defer s.serving.Unlock()
	for key := range s.entries {
		s.remove(key)
	}
}

// remove forgets a partition. REQUIRES: serving.
func (s *FollowerSession) remove(key metadata.TopicPartition) {
	e := s.entries[key]
	if e == nil {
		return
	}

	delete(s.entries, key)
	e.removed = true
	if e.partition != nil {
		e.partition.Unwatch(s.broker, e)
	}
}

// follow takes in what the follower asks of one partition. REQUIRES: serving.
func (s *FollowerSession) follow(p *PartitionRequest, epoch metadata.BrokerEpoch, now time.Time) {
	e := s.entries[p.TopicPartition]
	if e == nil {
		e = &followed{}
		s.entries[p.TopicPartition] = e
	}
	e.request = *p
	e.epoch = epoch
	e.wantsBytes = s.current.req.WantsBytes

	// The follower may not have taken what it was told before: its log was not that far, or not on
	// the disk.
	e.toldHW = -1
	s.evaluate(e, now)
	s.enqueue(e)
}

// evaluate finds out whether the follower can be sent records of e, and counts what it asks as an
// acknowledgement. REQUIRES: serving.
func (s *FollowerSession) evaluate(e *followed, now time.Time) {
	partition, diverging, err := s.acknowledge(e, now)
	if partition != nil && e.partition != partition {
		e.partition = partition
		partition.Watch(s.broker, e, func() { s.onNews(e) })
	}

	e.early = partition != nil && errors.Is(err, kerr.UnknownLeaderEpoch) &&
		e.request.CurrentLeaderEpoch > partition.LeaderEpoch()
	e.problem = diverging
	if err != nil && !e.early {
		e.problem = failed(err)
	}
}

// acknowledge checks what is asked of a partition and, if the follower's log is a part of the
// leader's, counts it as the acknowledgement of all below the offset. It returns the partition as
// soon as that is known, also with an error, and where the logs diverge if they do.
func (s *FollowerSession) acknowledge(e *followed, now time.Time) (p *replica.Partition, diverging *PartitionResult,
	err error) {
	p, err = s.followers.partitions.Partition(e.request.TopicPartition)
	if err != nil {
		return nil, nil, err
	}

	// What is looked at from here on is the log of this epoch.
	leaderEpoch := p.LeaderEpoch()
	if err = p.CheckLeader(e.request.CurrentLeaderEpoch); err != nil {
		return p, nil, err
	}

	// Only an empty log has no leader epoch.
	if e.request.LastFetchedEpoch < 0 {
		p.ReplicaBegins(s.broker, e.epoch)
	}

	o := p.Offsets()
	at, err := findDivergence(p.Log(), &e.request, o.LogStart)
	if err != nil {
		return p, nil, err
	}
	if at != nil {
		return p, &PartitionResult{Diverging: at, HighWatermark: o.HighWatermark, LastStable: o.LastStable,
			LogStart: o.LogStart}, nil
	}

	offset := e.request.Offset
	end := p.Log().End()
	if offset < o.LogStart || offset > end {
		return p, nil, kafkaerr.New(kerr.OffsetOutOfRange, "offset %d is not in [%d, %d]", offset, o.LogStart, end)
	}
	if offset < o.LocalStart {
		// The follower begins its log where the local log begins here. What is older is in
		// the bucket (KIP-405).
		return p, nil, kerr.OffsetMovedToTieredStorage
	}
	return p, nil, p.ReplicaFetched(s.broker, e.epoch, leaderEpoch, offset, now)
}

// failed returns the result of a partition of which there is only an error to tell.
func failed(err error) *PartitionResult {
	return &PartitionResult{Err: err, HighWatermark: -1, LastStable: -1, LogStart: -1}
}

// onNews is the partition's callback: it has records, or another leader. It must not block.
func (s *FollowerSession) onNews(e *followed) {
	s.mu.Lock()
	if !e.waiting || e.queued {
		s.mu.Unlock()
		return
	}
	s.pushLocked(e)
	s.mu.Unlock()
	s.signal()
}

// enqueue has e looked at for the next answer.
func (s *FollowerSession) enqueue(e *followed) {
	s.mu.Lock()
	if !e.queued {
		s.pushLocked(e)
	}
	s.mu.Unlock()
	s.signal()
}

// putBack makes e the first of the queue: only the first of an answer may have a batch that is
// larger than what is asked for.
func (s *FollowerSession) putBack(e *followed) {
	s.mu.Lock()
	rest := slices.DeleteFunc(s.mu.queue, func(other *followed) bool { return other == e })
	s.mu.queue = slices.Insert(rest, 0, e)
	e.queued = true
	e.waiting = false
	s.mu.Unlock()
	s.signal()
}

func (s *FollowerSession) pushLocked(e *followed) {
	e.queued = true
	e.waiting = false
	s.mu.queue = append(s.mu.queue, e)
}

// signal wakes the request that waits.
func (s *FollowerSession) signal() {
	// One signal is enough, because an answer is made from the whole queue.
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// pop takes the first partition off the queue, or returns nil. The partition waits for news from
// here on: what comes while it is being read queues it again.
func (s *FollowerSession) pop() *followed {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.queue) == 0 {
		s.mu.queue = nil
		return nil
	}

	e := s.mu.queue[0]
	s.mu.queue = s.mu.queue[1:]
	e.queued = false
	e.waiting = true
	return e
}

// ignoreNews has news of e not queue it: the follower will ask again, or a timer queues it.
func (s *FollowerSession) ignoreNews(e *followed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.waiting = false
}
