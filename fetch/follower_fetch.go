package fetch

import (
	"context"
	"time"

	"varve/commitlog"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
	"varve/replica"
)

// hwInterval is how often a follower is told the high watermarks of partitions that have no records
// for it: it needs them only when it leads next, or when consumers read from it.
const hwInterval = 500 * time.Millisecond

// FollowerFetch is a request that was taken in and is to be answered.
type FollowerFetch struct {
	s          *FollowerSession
	req        *FollowerRequest
	superseded chan struct{} // closes when the session's next request has come
}

// FollowerResult is what there is to tell of one partition. After an error or a diverging epoch the
// session has forgotten the partition.
type FollowerResult struct {
	TopicPartition metadata.TopicPartition
	PartitionResult
}

// Session returns the id of the session, which the answer names.
func (x *FollowerFetch) Session() int32 { return x.s.ID }

// Ready returns what there is to tell at once. The caller releases the results' records.
func (x *FollowerFetch) Ready(now time.Time) []FollowerResult {
	results, _ := x.collect(now, false)
	return results
}

// Wait returns when there are records, after MaxWait, or when the session's next request has come.
// The caller releases the results' records.
func (x *FollowerFetch) Wait(ctx context.Context) []FollowerResult {
	timer := time.NewTimer(x.req.MaxWait)
	defer timer.Stop()
	for {
		results, current := x.collect(time.Now(), false)
		if len(results) > 0 {
			return results
		}
		if !current {
			x.s.signal() // the wake-up was meant for the next request
			return nil
		}

		select {
		case <-x.s.wake:
		case <-timer.C:
			results, _ = x.collect(time.Now(), true)
			return results
		case <-x.superseded:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// collect reads what the queued partitions have, in turn, as far as the request's size goes. What
// does not fit stays queued for the next request. With timeout, high watermarks are worth an
// answer.
//
// Nothing is collected when the session's next request has come, and current is false. The follower
// would take what the answer to an earlier request says of a partition that it has asked for anew
// as out of date, and wait for ever.
func (x *FollowerFetch) collect(now time.Time, timeout bool) (results []FollowerResult, current bool) {
	s := x.s
	s.serving.Lock()
	defer s.serving.Unlock()
	if s.current != x {
		return nil, false
	}

	left := x.req.MaxBytes
	for left > 0 {
		e := s.pop()
		if e == nil {
			break
		}

		// The session has forgotten the partition while that was in the queue.
		if e.removed {
			continue
		}

		r, found := s.read(e, left, left == x.req.MaxBytes, now)
		if found == noRoom {
			break
		}

		if found == something {
			left -= r.Records.Bytes
			results = append(results, FollowerResult{e.request.TopicPartition, r})
		}
	}

	if (len(results) > 0 || timeout) && now.Sub(s.told) >= hwInterval {
		s.told = now
		results = s.appendHighWatermarks(results)
	}
	return results, true
}

// finding says what reading a partition has brought.
type finding int8

const (
	nothing   finding = iota // the partition waits for news
	something                // there is a result for the answer
	noRoom                   // there are records, and more than the answer has room for
)

// read reads from one partition, at most left bytes. The first of an answer may have a batch that
// is larger. REQUIRES: serving.
func (s *FollowerSession) read(e *followed, left int, first bool, now time.Time) (PartitionResult, finding) {
	// Perhaps this broker leads by now, as the follower knew before it did.
	if e.early {
		s.evaluate(e, now)
		if e.early {
			return PartitionResult{}, nothing
		}
	}

	if e.problem == nil {
		if err := e.partition.CheckLeader(e.request.CurrentLeaderEpoch); err != nil {
			e.problem = failed(err)
		}
	}
	if e.problem == nil {
		r, found, err := s.readRecords(e, left, first, now)
		if err == nil {
			return r, found
		}
		e.problem = failed(err)
	}

	// The follower asks anew, from another offset or another leader.
	s.remove(e.request.TopicPartition)
	return *e.problem, something
}

// readRecords reads the records of a partition that has no problem. REQUIRES: serving.
func (s *FollowerSession) readRecords(e *followed, left int, first bool, now time.Time) (PartitionResult, finding,
	error) {
	var empty PartitionResult
	log := e.partition.Log()
	o := e.partition.Offsets()
	path, end := s.serve(e)
	if e.request.Offset >= end {
		if path != nil && o.HighWatermark > e.pushedHW {
			e.pushedHW = o.HighWatermark
			return e.result(o, path), something, nil
		}
		return empty, nothing, nil
	}

	// A replica that a reassignment throttles is sent no more than its rate allows.
	if wait := e.partition.ChargeLeader(s.broker, 0, now); wait > 0 {
		s.ignoreNews(e)
		time.AfterFunc(wait, func() { s.enqueue(e) })
		return empty, nothing, nil
	}

	if path != nil && len(path.Pointers) > 0 {
		s.ignoreNews(e)
		e.pushedHW = o.HighWatermark
		return e.result(o, path), something, nil
	}

	records, err := log.Read(e.request.Offset, end, min(e.request.MaxBytes, left), first)
	if err != nil {
		return empty, nothing, err
	}

	// This comes after the read, which compaction may have overtaken. To the follower it is a
	// history that has differed from the first offset on, so released versions obey, too.
	if e.partition.ReplicaMissedPurge(s.broker, e.epoch, e.request.Offset) {
		records.Release()
		e.problem = &PartitionResult{Diverging: &commitlog.EpochEntry{Epoch: e.request.LastFetchedEpoch},
			HighWatermark: o.HighWatermark, LastStable: o.LastStable, LogStart: o.LogStart}
		s.remove(e.request.TopicPartition)
		return *e.problem, something, nil
	}
	if records.Bytes == 0 {
		// Compaction has left nothing up to the end: the follower waits for what comes.
		if first {
			return empty, nothing, nil
		}
		s.putBack(e)
		return empty, noRoom, nil
	}

	if records.Bytes == min(e.request.MaxBytes, left) {
		dropCutBatch(&records)
	}
	s.ignoreNews(e)
	e.partition.ChargeLeader(s.broker, records.Bytes, now)
	r := e.result(o, path)
	r.Records = records
	return r, something, nil
}

// serve is bucketpath.Replica.Serve. The response is nil for a direct topic.
func (s *FollowerSession) serve(e *followed) (_ *bucketpath.Response, end int64) {
	if !e.partition.Config().Replication.ViaBucket {
		return nil, e.partition.Log().End()
	}
	r, end := e.partition.BucketPath().Serve(s.broker, e.request.Offset, e.wantsBytes)

	// Pointers of a later leader epoch need not continue the follower's log.
	if e.partition.CheckLeader(e.request.CurrentLeaderEpoch) != nil {
		return nil, e.request.Offset
	}
	return &r, end
}

// result returns a result without records, and notes that the follower is told so. path may be nil.
func (e *followed) result(o replica.Offsets, path *bucketpath.Response) PartitionResult {
	e.toldHW = o.HighWatermark
	return PartitionResult{HighWatermark: o.HighWatermark, LastStable: o.LastStable, LogStart: o.LogStart,
		BucketPath: path}
}

// appendHighWatermarks adds the partitions whose high watermark has moved since it was told.
// REQUIRES: serving.
func (s *FollowerSession) appendHighWatermarks(results []FollowerResult) []FollowerResult {
	for key, e := range s.entries {
		if e.partition == nil || e.problem != nil || e.early {
			continue
		}

		o := e.partition.Offsets()
		if o.HighWatermark == e.toldHW {
			continue
		}

		path, _ := s.serve(e)
		if path != nil {
			path.Pointers = nil // those come in turn
		}
		results = append(results, FollowerResult{key, e.result(o, path)})
	}
	return results
}
