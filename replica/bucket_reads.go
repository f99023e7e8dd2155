package replica

import (
	"context"
	"slices"
	"time"

	"varve/commitlog/record"
	"varve/internal/replication/bucketpath"
)

const (
	// gatherTime lets the pointers to one object share a GET, although they come in several responses.
	gatherTime = 10 * time.Millisecond
	// maxReadBytes is from how many bytes on a read does not wait for more pointers.
	maxReadBytes = 8 << 20
	// After a read has failed, a follower asks for bytes for a time that doubles between these.
	minBytesTime, maxBytesTime = time.Second, 30 * time.Second
)

// bucketReads is the part of a fetchSession that follows pointers. GETs run beside the session, so that direct topics
// never wait for them. Only the session appends.
type bucketReads struct {
	gathering *bucketRead
	gathered  <-chan time.Time // nil without gathering
	readDone  chan *bucketRead

	bytesTime  time.Duration
	bytesUntil time.Time
}

// A bucketRead gets the records of some partitions.
type bucketRead struct {
	parts    []readPart
	pointers []bucketpath.Pointer // of all parts, in order
	batches  [][]byte             // of each pointer; nil: not read
	bytes    int64
}

type readPart struct {
	x        *following
	hw       int64
	from, to int // in pointers
}

// gather adds a partition to the next read. It is asked for again after that.
func (s *fetchSession) gather(ctx context.Context, x *following, pointers []bucketpath.Pointer, hw int64) {
	if s.gathering == nil {
		s.gathering, s.gathered = &bucketRead{}, time.After(gatherTime)
	}
	r := s.gathering
	x.reading, x.sentIn = r, unasked
	r.parts = append(r.parts, readPart{x, hw, len(r.pointers), len(r.pointers) + len(pointers)})
	r.pointers = append(r.pointers, pointers...)
	for _, p := range pointers {
		r.bytes += p.Bytes
	}
	if r.bytes >= maxReadBytes {
		s.startRead(ctx)
	}
}

// startRead sends what was gathered to readDone when it is read. Its receiver must call finishRead.
func (s *fetchSession) startRead(ctx context.Context) {
	m, r := s.f.m, s.gathering
	s.gathering, s.gathered = nil, nil
	m.running.Go(func() {
		pool := m.cfg.Memory.ReplicationGets
		if pool.Acquire(ctx, r.bytes) != nil {
			return
		}

		r.batches = make([][]byte, len(r.pointers))
		if m.cfg.Hub.Read != nil {
			r.batches = m.cfg.Hub.Read(ctx, s.f.id.leader, r.pointers)
		}
		select {
		case s.readDone <- r:
		case <-ctx.Done():
			pool.Release(r.bytes)
		}
	})
}

// finishRead appends what was read, as if the leader had sent it.
func (s *fetchSession) finishRead(ctx context.Context, r *bucketRead, now time.Time) {
	defer s.f.m.cfg.Memory.ReplicationGets.Release(r.bytes)
	if !slices.ContainsFunc(r.batches, func(b []byte) bool { return b == nil }) {
		s.bytesTime = 0
	} else if now.After(s.bytesUntil) {
		s.bytesTime = min(max(2*s.bytesTime, minBytesTime), maxBytesTime)
		s.bytesUntil = now.Add(s.bytesTime)
	}

	for _, part := range r.parts {
		x := part.x
		if s.f.parts[x.p.key] != x || x.reading != r {
			continue // it has another leader, or was asked for again
		}
		x.reading = nil
		for _, batches := range r.batches[part.from:part.to] {
			if batches == nil { // it is asked for again as soon as the earlier ones are durable
				s.news = append(s.news, appended{x, x.p.Log().End(), part.hw})
				break
			}
			if !s.replicate(x, skipBelow(batches, x.p.Log().End()), part.hw, s.f.m.metrics.bucketBytesIn) {
				break
			}
		}
	}
	s.awaitNews(ctx)
}

// skipBelow returns batches without those that end below offset.
func skipBelow(batches []byte, offset int64) []byte {
	for {
		b, rest, err := record.Split(batches)
		if err != nil || b.LastOffset() >= offset {
			return batches
		}
		batches = rest
	}
}
