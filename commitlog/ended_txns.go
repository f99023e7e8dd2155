package commitlog

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
)

// endedTxn is a transaction that has its marker.
type endedTxn struct{ first, marker int64 }

// maxEnded bounds the list of ended transactions. Nobody may ask a follower's log for its last
// stable offset, and then nothing else shortens the list.
const maxEnded = 10_000

// endedTxns are transactions whose markers may not be on all in-sync replicas yet. The next leader
// may lack such a marker, and readers of committed records would have to go back (Kafka's
// ProducerStateManager.unreplicatedTxns). The mutex is a leaf.
type endedTxns struct {
	filled atomic.Bool // the list is not empty
	mu     struct {
		sync.Mutex
		list []endedTxn // both their first offsets and their markers rise
	}
}

// add notes a transaction whose marker comes after all others.
func (e *endedTxns) add(t endedTxn) {
	e.mu.Lock()
	defer e.mu.Unlock()

	// Transactions that began after t need no entries any more: t holds the last stable offset
	// further back than they do, and for longer.
	list := e.mu.list
	for len(list) > 0 && list[len(list)-1].first >= t.first {
		list = list[:len(list)-1]
	}

	if len(list) >= maxEnded {
		list = mergeOlderHalf(list)
	}
	e.mu.list = append(list, t)
	e.filled.Store(true)
}

// mergeOlderHalf makes one entry of each two in the older half of the list. That entry lasts from
// the beginning of the first to the marker of the second. So the last stable offset may advance
// later than it could, but never earlier.
func mergeOlderHalf(list []endedTxn) []endedTxn {
	pairs := len(list) / 4
	for i := range pairs {
		list[i] = endedTxn{first: list[2*i].first, marker: list[2*i+1].marker}
	}
	return slices.Delete(list, pairs, 2*pairs)
}

// limit returns the high watermark, or the first offset of the oldest transaction whose marker is
// not below it. It forgets the transactions whose markers are. It costs O(log n).
func (e *endedTxns) limit(highWatermark int64) int64 {
	if !e.filled.Load() {
		return highWatermark
	}
	e.mu.Lock()
	defer e.mu.Unlock()

	replicated, _ := slices.BinarySearchFunc(e.mu.list, highWatermark, func(t endedTxn, offset int64) int {
		return cmp.Compare(t.marker, offset)
	})
	if replicated == len(e.mu.list) {
		e.mu.list = e.mu.list[:0]
		e.filled.Store(false)
		return highWatermark
	}

	e.mu.list = e.mu.list[replicated:]
	return min(highWatermark, e.mu.list[0].first)
}

// clone returns a copy that shares nothing with e.
func (e *endedTxns) clone() *endedTxns {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := &endedTxns{}
	c.mu.list = slices.Clone(e.mu.list)
	c.filled.Store(e.filled.Load())
	return c
}

// replace takes over what o has, which nobody else uses.
func (e *endedTxns) replace(o *endedTxns) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.list = o.mu.list
	e.filled.Store(o.filled.Load())
}
