package bucketpath

import (
	"slices"
	"sync/atomic"

	"varve/metadata"
)

// A Cause is why the bucket's latency holds a producer back.
type Cause int

const (
	// NotHeldBack is the cause of a producer that needs no advice.
	NotHeldBack Cause = iota
	// SmallRequests fill the window. Larger batches help.
	SmallRequests
	// OnePartition is in each request, as with librdkafka, and the partitions take turns in the window. Larger batches
	// do not shorten a partition's wait for its turn.
	OnePartition
)

const (
	window     = 5         // requests that an idempotent producer keeps in flight
	smallBatch = 256 << 10 // bytes
	minFull    = 10        // times in a row that a window must fill
	// Requests between two such times. Turns get more, because a partition may come twice in one window.
	maxSmallGap, maxTurnGap = window, 4 * window
)

// A Window counts the Produce requests of a connection that wait for the bucket. Only End may be called concurrently.
type Window struct {
	waiting  atomic.Int32
	isWider  bool                            // more than window requests have waited at once
	combines bool                            // a request has had several partitions
	recent   [window]metadata.TopicPartition // of the last requests, oldest first

	small streak // of full windows since the last large request
	turns streak // of full windows whose partitions all differ
}

// Begin counts a request with so many bytes of records for these partitions, of which there is at least one. If the
// request fills the window, it returns what holds the producer back.
func (w *Window) Begin(bytes int, partitions []metadata.TopicPartition) Cause {
	waiting := w.waiting.Add(1)
	isFull := waiting == window
	w.isWider = w.isWider || waiting > window

	w.combines = w.combines || len(partitions) > 1
	copy(w.recent[:], w.recent[1:])
	w.recent[window-1] = partitions[0]
	w.turns.add(isFull && allDiffer(w.recent[:]), maxTurnGap)

	w.small.add(isFull, maxSmallGap)
	if bytes >= smallBatch {
		w.small = streak{}
	}

	switch {
	case !isFull || w.isWider:
		return NotHeldBack
	case !w.combines && w.turns.length >= minFull:
		return OnePartition
	case w.small.length >= minFull:
		return SmallRequests
	default:
		return NotHeldBack
	}
}

// End follows each Begin, before the response is sent.
func (w *Window) End() { w.waiting.Add(-1) }

// A streak counts full windows that follow each other closely. A slow PUT fills the window of any producer, and such
// times must not add up.
type streak struct {
	length int
	gap    int // requests since the last one that counted
}

// add notes a request. One that counts continues the streak if it comes within maxGap requests.
func (s *streak) add(counts bool, maxGap int) {
	s.gap++
	if s.gap > maxGap {
		s.length = 0
	}
	if counts {
		s.length++
		s.gap = 0
	}
}

func allDiffer(partitions []metadata.TopicPartition) bool {
	for i, p := range partitions {
		if slices.Contains(partitions[:i], p) {
			return false
		}
	}
	return true
}
