package commitlog

import (
	"cmp"
	"slices"
	"time"
)

// openTxn is a transaction without a marker yet.
type openTxn struct {
	producerID int64 // hasEnded: the marker is there
	first      int64 // offset
}

const hasEnded = -1

// openTxns are the open transactions of a log. The first of them is where the last stable offset
// stands. A marker costs O(log n) on average, also with thousands of producers in one log: ended
// transactions stay in the list until they are at one of its ends, or half of it.
type openTxns struct {
	list  []openTxn // by first offset; the first one is open
	ended int       // how many of the list
}

// begin adds a transaction that begins after all others.
func (o *openTxns) begin(producerID, first int64) {
	o.list = append(o.list, openTxn{producerID, first})
}

// end removes the transaction that begins at an offset, if it is there.
func (o *openTxns) end(first int64) {
	at, found := slices.BinarySearchFunc(o.list, first, func(t openTxn, first int64) int {
		return cmp.Compare(t.first, first)
	})
	if !found {
		return
	}
	o.list[at].producerID = hasEnded
	o.ended++

	// The last stable offset is read from the first of the list, which has to be open.
	for len(o.list) > 0 && o.list[0].producerID == hasEnded {
		o.list = o.list[1:]
		o.ended--
	}
	for len(o.list) > 0 && o.list[len(o.list)-1].producerID == hasEnded {
		o.list = o.list[:len(o.list)-1]
		o.ended--
	}

	if o.ended > len(o.list)/2 {
		o.list = slices.DeleteFunc(o.list, func(t openTxn) bool { return t.producerID == hasEnded })
		o.ended = 0
	}
}

// oldest returns the first offset of the oldest open transaction; -1: none is open.
func (o *openTxns) oldest() int64 {
	if len(o.list) == 0 {
		return -1
	}
	return o.list[0].first
}

// oldestBut returns the same without the transaction that begins at an offset.
func (o *openTxns) oldestBut(first int64) int64 {
	for _, t := range o.list {
		if t.producerID != hasEnded && t.first != first {
			return t.first
		}
	}
	return -1
}

// StableAt returns what the last stable offset would be if the log ended at offset, which is at least FirstSegment.
// It may read the headers of a whole segment.
func (l *Log) StableAt(offset int64) (int64, error) {
	state, err := l.producersAt(offset, time.Now())
	if err != nil {
		return 0, err
	}
	state.mu.Lock()
	defer state.mu.Unlock()
	if first := state.mu.open.oldest(); first >= 0 {
		return first, nil
	}
	return offset, nil
}
