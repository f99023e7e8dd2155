package replica

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/protocol"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

// unasked is the number of a request that is not sent yet.
const unasked = math.MaxInt64

// fetchSession is the follower's side of a fetch session: what the leader has been told, and what
// it has to be told with the next request.
type fetchSession struct {
	f        *fetcher
	id       int32
	epoch    int32 // of the next request
	sent     int64 // requests so far
	answers  int64 // answers so far
	inFlight int

	dirty   map[metadata.TopicPartition]bool // what the next request has to say: true: ask for it, false: forget it
	checkAt time.Time                        // when askDue goes through all partitions again

	rebalanceAt time.Time // when rebalance does

	news        []appended      // what the last answer brought, and the disks may not have yet
	newsAwaited <-chan struct{} // closed when the disks have the news or take too long; nil: no news

	bucketReads
}

// ask has the next request ask for a partition. Answers to earlier requests do not count for the
// partition from now on: they repeat what its log has, or are of an earlier leader epoch.
func (s *fetchSession) ask(key metadata.TopicPartition) {
	s.dirty[key] = true
	if x := s.f.parts[key]; x != nil {
		x.sentIn, x.reading = unasked, nil
	}
}

// forget has the next request tell the leader that a partition is followed no more.
func (s *fetchSession) forget(key metadata.TopicPartition) { s.dirty[key] = false }

// checkInterval is how long a session leaves its partitions alone if no pause ends before: one of
// them may have another leader by then.
const checkInterval = 500 * time.Millisecond

// askDue asks again for the partitions whose pause is over, drops those that follow this leader no
// more, and returns when to call it again. Most calls cost nothing: there are many partitions, and
// it goes through them only when the next pause ends.
func (s *fetchSession) askDue(now time.Time) time.Time {
	if now.Before(s.checkAt) {
		return s.checkAt
	}

	s.checkAt = now.Add(checkInterval)
	for key, x := range s.f.parts {
		switch {
		case !x.p.followsIn(x.epoch):
			s.drop(key)
		case x.retryAt.IsZero():
		case x.endPause(now):
			s.ask(key)
		case x.retryAt.Before(s.checkAt):
			s.checkAt = x.retryAt
		}
	}
	return s.checkAt
}

// pause has a partition asked for again later.
func (s *fetchSession) pause(x *following) {
	x.retryLater(time.Now())
	s.checkSoon()
}

// checkSoon has the next askDue go through all partitions: one of them has begun to pause.
func (s *fetchSession) checkSoon() { s.checkAt = time.Time{} }

// request makes the next fetch. The first one of a session names all partitions, the others name
// what has changed.
func (s *fetchSession) request() *kmsg.FetchRequest {
	cfg := s.f.m.cfg.Broker()
	req := kmsg.NewPtrFetchRequest()
	req.Version = fetchVersion

	// Since version 15 of Fetch (KIP-903) a follower names itself in ReplicaState.
	req.ReplicaID = -1
	req.ReplicaState.ID = int32(s.f.m.cfg.Self)
	req.ReplicaState.Epoch = int64(s.f.m.shownEpoch())

	// MinBytes is 1, because producers with acks=all wait for this follower.
	req.MaxWaitMillis = int32(cfg.ReplicaFetchWaitMax.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = maxFetchBytes(cfg, s.f.m.cfg.Memory, len(s.f.m.image.Load().Brokers))

	if !s.bytesUntil.IsZero() && time.Now().Before(s.bytesUntil) {
		protocol.WantsBytes.Set(&req.UnknownTags, nil)
	}

	req.SessionID = s.id
	req.SessionEpoch = s.epoch
	if s.epoch == 0 {
		// Partitions that come meanwhile can only be asked for when the session has an id.
		req.MaxWaitMillis = 0
		for key := range s.f.parts {
			s.ask(key)
		}
	}

	s.sent++

	// The request names each topic once, so the partitions of a topic have to come together.
	for _, key := range slices.SortedFunc(maps.Keys(s.dirty), compareKeys) {
		s.addChange(req, key, cfg.ReplicaFetchMaxBytes)
	}
	clear(s.dirty)

	s.inFlight++
	s.epoch = NextSessionEpoch(s.epoch)
	return req
}

// addChange has req ask for a partition, or tell the leader to forget it.
func (s *fetchSession) addChange(req *kmsg.FetchRequest, key metadata.TopicPartition, maxBytes int32) {
	x := s.f.parts[key]
	if x != nil && !x.p.followsIn(x.epoch) {
		// The log may have records of another leader by now. This one must not take the fetch for
		// an acknowledgement of its own.
		s.drop(key)
		x = nil
	}

	switch {
	case s.dirty[key] && x != nil && x.retryAt.IsZero():
		// Replicas that ask stay in sync. One whose disk does not answer must not.
		end, epoch, ok := durableEnd(x.p.log.Load())
		if !ok || x.p.dir().Stuck() {
			s.pause(x)
			return
		}
		x.sentIn = s.sent
		appendAsked(req, key, x, end, epoch, maxBytes)
	case !s.dirty[key] && x == nil && s.epoch != 0:
		appendForgotten(req, key)
	}
}

// NextSessionEpoch numbers the requests of a fetch session (KIP-227): 0 begins the session, and no
// later request has it.
func NextSessionEpoch(epoch int32) int32 { return max(epoch+1, 1) }

// edgeOf is what durableEnd reads of a log.
type edgeOf interface {
	End() int64
	Durable() int64
	LastEpoch() int32
}

// durableEnd returns where l ends and in which leader epoch. A fetch from there acknowledges all
// that is below. ok is false if not all of it is on the disk, or if the log grows at this moment:
// the fetcher for the next leader may append already.
func durableEnd(l edgeOf) (end int64, epoch int32, ok bool) {
	end = l.End()
	epoch = l.LastEpoch()
	return end, epoch, l.Durable() >= end && l.End() == end
}

func appendAsked(req *kmsg.FetchRequest, key metadata.TopicPartition, x *following, end int64, epoch, maxBytes int32) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = key.Partition
	p.CurrentLeaderEpoch = x.epoch
	p.PartitionMaxBytes = maxBytes
	p.FetchOffset = end
	p.LastFetchedEpoch = epoch
	p.LogStartOffset = x.p.log.Load().LogStart()

	n := len(req.Topics)
	if n == 0 || req.Topics[n-1].TopicID != key.TopicID {
		t := kmsg.NewFetchRequestTopic()
		t.TopicID = key.TopicID
		req.Topics = append(req.Topics, t)
		n++
	}
	req.Topics[n-1].Partitions = append(req.Topics[n-1].Partitions, p)
}

func appendForgotten(req *kmsg.FetchRequest, key metadata.TopicPartition) {
	n := len(req.ForgottenTopics)
	if n == 0 || req.ForgottenTopics[n-1].TopicID != key.TopicID {
		t := kmsg.NewFetchRequestForgottenTopic()
		t.TopicID = key.TopicID
		req.ForgottenTopics = append(req.ForgottenTopics, t)
		n++
	}
	req.ForgottenTopics[n-1].Partitions = append(req.ForgottenTopics[n-1].Partitions, key.Partition)
}

// appended says that an answer brought records for one log, which ends at end then. hw is the
// leader's high watermark.
type appended struct {
	x   *following
	end int64
	hw  int64
}

func (a appended) durable() bool { return a.x.p.log.Load().Durable() >= a.end }

// answered handles an answer. Partitions that got records are asked for again when these are on the
// disk (acknowledgeDurable).
func (s *fetchSession) answered(ctx context.Context, resp *kmsg.FetchResponse) error {
	s.answers++
	switch err := kerr.ErrorForCode(resp.ErrorCode); {
	case errors.Is(err, kerr.FetchSessionIDNotFound), errors.Is(err, kerr.InvalidFetchSessionEpoch):
		if s.inFlight > 0 {
			return err // answers of the session that is gone are still to come: connect anew
		}
		s.id = 0
		s.epoch = 0
		return nil
	case err != nil:
		return err
	}

	s.id = resp.SessionID
	var codec bucketpath.Codec
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			var path bucketpath.Response
			if p.UnknownTags.Len() > 0 && protocol.Pointers.In(&p.UnknownTags) {
				var err error
				if path, err = codec.Decode(protocol.Pointers.Get(&p.UnknownTags), p.HighWatermark); err != nil {
					return err
				}
			}
			s.partitionAnswered(ctx, metadata.TopicPartition{TopicID: t.TopicID, Partition: p.Partition}, p, path)
		}
	}
	s.awaitNews(ctx)
	return nil
}

// partitionAnswered handles what an answer says of one partition.
func (s *fetchSession) partitionAnswered(ctx context.Context, key metadata.TopicPartition,
	p *kmsg.FetchResponseTopicPartition, path bucketpath.Response) {
	x := s.f.parts[key]
	if x == nil || x.sentIn > s.answers {
		return // the answer is to a request from before the partition was asked for, or dropped
	}

	if path.Inheritable > 0 {
		x.p.inherited.Store(&inherited{path.Inheritable, x.epoch})
	}

	at := p.DivergingEpoch
	err := kerr.ErrorForCode(p.ErrorCode)
	switch {
	case at.Epoch >= 0 || at.EndOffset >= 0:
		// The log is cut on another goroutine, so that the other partitions do not wait.
		s.drop(key)
		s.f.m.running.Go(func() {
			s.f.truncate(x, commitlog.EpochEntry{Epoch: at.Epoch, StartOffset: at.EndOffset})
		})
	case err != nil:
		s.refused(key, x, err)
	case len(p.RecordBatches) == 0:
		x.pause = 0
		x.p.adoptHighWatermark(x.epoch, p.HighWatermark)
		if len(path.Pointers) > 0 {
			s.gather(ctx, x, path.Pointers, p.HighWatermark)
		}
	default:
		s.replicate(x, p.RecordBatches, p.HighWatermark, s.f.m.metrics.replicationBytesIn)
	}
}

// awaitNews has the fetcher call acknowledgeDurable when the news are on the disk, or durableWait
// is over. It does not wait itself: partitions may come and go meanwhile.
func (s *fetchSession) awaitNews(ctx context.Context) {
	if !slices.ContainsFunc(s.news, func(a appended) bool { return !a.durable() }) {
		s.acknowledgeDurable()
		return
	}

	newsAwaited := make(chan struct{})
	s.newsAwaited = newsAwaited
	news := s.news

	deadline := time.Now().Add(durableWait)
	s.f.m.running.Go(func() {
		defer close(newsAwaited)
		for _, a := range news {
			s.f.m.awaitDurable(ctx, a, deadline)
		}
	})
}

// acknowledgeDurable ends the wait for the disks. The next request asks for more of the partitions
// that got records, which acknowledges these.
func (s *fetchSession) acknowledgeDurable() {
	for _, a := range s.news {
		key := a.x.p.key

		// The partition may have got another leader epoch while the disk was writing.
		if s.f.parts[key] != a.x {
			continue
		}

		s.ask(key)
		if !a.durable() {
			s.pause(a.x) // its disk is full, or dead: the others go on
			continue
		}
		a.x.p.adoptHighWatermark(a.x.epoch, a.hw)
	}
	s.news = nil
	s.newsAwaited = nil
}

// replicate appends the records of one partition's answer to its log, and reports whether that took them.
func (s *fetchSession) replicate(x *following, batches []byte, hw int64, bytes prometheus.Counter) bool {
	end, err := x.p.replicate(x.epoch, batches)
	x.sentIn = unasked

	// A throttled follower owes for the bytes whether its log took them or not.
	now := time.Now()
	if wait := x.noteReceived(len(batches), end, hw, now); wait > 0 {
		x.retryAt = now.Add(wait)
		s.checkSoon()
	}

	if err != nil {
		s.checkSoon()
		if !s.f.scheduleRetry(x, err) {
			s.drop(x.p.key)
		}
		return false
	}

	bytes.Add(float64(len(batches)))
	x.pause = 0
	s.news = append(s.news, appended{x: x, end: end, hw: hw})
	return true
}

// drop takes a partition out of the session. A new image, or the goroutine that changes its log,
// brings it back.
func (s *fetchSession) drop(key metadata.TopicPartition) {
	delete(s.f.parts, key)
	s.forget(key)
}

// refused handles a leader's error for one partition. The leader's session has forgotten the
// partition then, so it has to be asked for anew.
func (s *fetchSession) refused(key metadata.TopicPartition, x *following, err error) {
	switch {
	case errors.Is(err, kerr.FencedLeaderEpoch):
		// The leader is in a later leader epoch than this broker knows. The image that
		// brings that epoch has the partition asked for again.
		s.drop(key)
	case errors.Is(err, kerr.OffsetOutOfRange), errors.Is(err, kerr.OffsetMovedToTieredStorage):
		s.drop(key)
		s.f.m.running.Go(func() { s.f.restart(x) })
	default:
		s.pause(x)
	}
}
