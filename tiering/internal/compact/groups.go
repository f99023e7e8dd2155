package compact

import (
	"math"

	"varve/commitlog/record"
	"varve/tiering/internal/tier"
)

const (
	// maxGroup bounds how many segments one transaction replaces: elections wait for it.
	maxGroup = 500
	// manySegments is how many small segments are worth a pass, and a rewrite, even if they lose nothing. Quiet
	// partitions upload one an hour, and each costs a consumer two requests.
	manySegments = tier.ManySegments
)

// groupRules say which inputs become one segment.
type groupRules struct {
	maxBytes int64
	// maxSpreadMs is how far the greatest timestamps of the inputs may lie apart. Retention removes a segment when its
	// newest record is due. Negative: no limit.
	maxSpreadMs int64
	logStart    int64
}

// changes reports whether in has to be written again. The segments of an old copy do, to become ordinary ones.
func (in *input) changes() bool { return in.removed > 0 || in.hasLeftovers || in.IsOfCopy() }

// maxBytesLeft returns about how many bytes of in stay at most.
func (in *input) maxBytesLeft() int64 {
	kept := in.records.to - in.records.from - in.removed
	return min(in.LogBytes, min(kept, in.batches)*in.maxBatchBytes+record.HeaderSize)
}

// groups returns the runs of inputs that are written again, by offset. It splits no segment.
func (r groupRules) groups(inputs []input) (groups [][]input) {
	for len(inputs) > 0 {
		n := r.groupLength(inputs)
		changes := n >= manySegments
		for i := range n {
			changes = changes || inputs[i].changes()
		}
		if changes {
			groups = append(groups, inputs[:n])
		}
		inputs = inputs[n:]
	}
	return groups
}

// groupLength returns how many of the first inputs make one segment.
func (r groupRules) groupLength(inputs []input) int {
	first := &inputs[0]
	if !r.mayJoin(first) {
		return 1
	}

	bytes := first.maxBytesLeft()
	oldest, newest := int64(math.MaxInt64), int64(-1)
	for n := range min(len(inputs), maxGroup) {
		in := &inputs[n]
		if in.MaxTimestamp >= 0 {
			oldest, newest = min(oldest, in.MaxTimestamp), max(newest, in.MaxTimestamp)
		}
		if n == 0 {
			continue
		}

		bytes += in.maxBytesLeft()
		fits := bytes <= r.maxBytes && in.EndOffset-first.BaseOffset <= math.MaxInt32 // indexes have 32 bits for one
		tooLong := r.maxSpreadMs >= 0 && newest >= 0 && newest-oldest > r.maxSpreadMs
		if !fits || tooLong || !r.mayJoin(in) || inputs[n-1].EndOffset < in.BaseOffset {
			return n
		}
	}
	return min(len(inputs), maxGroup)
}

// mayJoin reports whether in may become a part of a larger segment.
func (r groupRules) mayJoin(in *input) bool {
	if in.BaseOffset < r.logStart { // some of its records are deleted, and must not stay for longer
		return false
	}
	isCheap := in.LogBytes <= r.maxBytes/tier.MinMergeInputs && in.Shares == nil && !in.IsCold()
	return in.changes() || isCheap
}
