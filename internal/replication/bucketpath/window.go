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
	minFull    = 10        // times that a window must fill
	maxTurnGap = 4 * window
)

// A Window counts the Produce requests of a connection that wait for the bucket. Only End may be called concurrently.
type Window struct {
	waiting   atomic.Int32
	isWider   bool // more than window requests have waited at once
	fullSmall int  // times that it was full since the last large request

	combines  bool                            // a request has had several partitions
	recent    [window]metadata.TopicPartition // of the last requests, oldest first
	fullTurns int                             // times that it was full of different partitions, with short gaps
	turnGap   int                             // requests since the last such time; maxTurnGap are short
}

// Begin counts a request with so many bytes of records for these partitions, of which there is at least one. If the
// request fills the window, it returns what holds the producer back.
func (w *Window) Begin(bytes int, partitions []metadata.TopicPartition) Cause {
	waiting := w.waiting.Add(1)
	isFull := waiting == window
	w.isWider = w.isWider || waiting > window
	w.countSmall(bytes, isFull)
	w.countTurns(partitions, isFull)

	switch {
	case !isFull || w.isWider:
		return NotHeldBack
	case !w.combines && w.fullTurns >= minFull:
		return OnePartition
	case w.fullSmall >= minFull:
		return SmallRequests
	default:
		return NotHeldBack
	}
}

// End follows each Begin, before the response is sent.
func (w *Window) End() { w.waiting.Add(-1) }

func (w *Window) countSmall(bytes int, isFull bool) {
	if bytes >= smallBatch {
		w.fullSmall = 0
	} else if isFull {
		w.fullSmall++
	}
}

func (w *Window) countTurns(partitions []metadata.TopicPartition, isFull bool) {
	w.combines = w.combines || len(partitions) > 1
	copy(w.recent[:], w.recent[1:])
	w.recent[window-1] = partitions[0]

	w.turnGap++
	if isFull && allDiffer(w.recent[:]) {
		w.fullTurns++
		w.turnGap = 0
	} else if w.turnGap > maxTurnGap {
		// Else a few slow PUTs a day would add up.
		w.fullTurns = 0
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
