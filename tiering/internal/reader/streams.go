package reader

import (
	"slices"
	"sync"
	"time"

	"varve/metadata"
	"varve/tiering/internal/segment"
)

const (
	// maxStreams is how many consumers of one partition are told apart.
	maxStreams = 256
	// streamIdle is how long after its last read a stream has a share of the memory.
	streamIdle = 5 * time.Second
	// fastRate is the bytes per second from which on a consumer is of classFast.
	fastRate = 2 * segment.ChunkTarget
	// rampFactor bounds a window by what its consumer has read, so that one that stops wastes little.
	rampFactor = 4
)

// streams recognises consumers that read history in order, and measures their rates. A read that
// begins within what another one returned, or at its end, belongs to the same stream.
type streams struct {
	mu struct {
		sync.Mutex
		byPartition map[metadata.TopicPartition][]*stream
		count       [classCount]int64
		swept       time.Time
	}
}

type stream struct {
	from, to int64 // offsets of the last read: where it began, and behind its last batch
	last     int64 // bytes of the last read
	total    int64 // bytes of those before it
	used     time.Time
	class    class
	// Decaying sums of the responses, and of the time that the consumer took to ask again. Waits for
	// the store are left out, so this is the rate that the consumer could reach.
	bytes, seconds float64
}

func (st *stream) rate() float64 { return st.bytes / max(st.seconds, 1e-6) }

// A window says how far to read ahead of a consumer.
type window struct {
	bytes  int64 // behind its position; 0 after a seek
	share  int64 // bounds the bytes of its chunks, with the one that it reads
	class  class
	stream *stream // only to tell it from others
}

func newStreams() *streams {
	s := &streams{}
	s.mu.byPartition = map[metadata.TopicPartition][]*stream{}
	return s
}

// read notes a read of the offsets [from, to) with so many bytes, which are none if it has to wait.
// The window covers what the consumer reads in lead. All streams share room bytes.
func (s *streams) read(tp metadata.TopicPartition, from, to int64, bytes int, lead time.Duration, room int64) window {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.sweepLocked(now)

	count := &s.mu.count
	st := s.findLocked(tp, from)
	if from > st.from {
		const decay = 7.0 / 8
		st.total += st.last
		st.bytes = st.bytes*decay + float64(st.last)
		st.seconds = st.seconds*decay + now.Sub(st.used).Seconds()

		count[st.class]--
		if st.class = classSlow; st.rate() >= fastRate {
			st.class = classFast
		}
		count[st.class]++
	}
	st.from, st.to, st.last, st.used = from, max(from, to), int64(bytes), now

	w := window{stream: st, class: st.class, share: room / (count[classSlow] + count[classFast])}
	w.bytes = int64(min(st.rate()*lead.Seconds()+float64(st.last), float64(rampFactor*st.total)))
	if st.class == classFast {
		// So much is left to this class when stalled responses have pinned all that they may.
		w.share = max(w.share, room/3/count[classFast])
	}
	return w
}

// findLocked returns the stream that a read at offset belongs to: an old one, or a new one, if need
// be in place of the one that has been idle for longest.
func (s *streams) findLocked(tp metadata.TopicPartition, offset int64) *stream {
	list := s.mu.byPartition[tp]
	var found *stream
	for _, st := range list {
		// A consumer that overtakes another one keeps its own stream, which is the fresher one.
		if st.from <= offset && offset <= st.to && (found == nil || st.used.After(found.used)) {
			found = st
		}
	}
	if found != nil {
		return found
	}

	if len(list) < maxStreams {
		found = &stream{}
		s.mu.byPartition[tp] = append(list, found)
	} else {
		found = slices.MinFunc(list, func(a, b *stream) int { return a.used.Compare(b.used) })
		s.mu.count[found.class]--
	}
	*found = stream{from: offset, to: offset, class: classSlow}
	s.mu.count[classSlow]++
	return found
}

// sweepLocked forgets idle streams, now and then.
func (s *streams) sweepLocked(now time.Time) {
	if now.Sub(s.mu.swept) < streamIdle/5 {
		return
	}

	s.mu.swept = now
	clear(s.mu.count[:])
	for tp, list := range s.mu.byPartition {
		list = slices.DeleteFunc(list, func(st *stream) bool { return now.Sub(st.used) > streamIdle })
		for _, st := range list {
			s.mu.count[st.class]++
		}
		if s.mu.byPartition[tp] = list; len(list) == 0 {
			delete(s.mu.byPartition, tp)
		}
	}
}
