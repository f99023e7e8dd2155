package replay

import (
	"maps"
	"slices"

	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

// A gap in a tail is no loss by itself: a broker may die while an earlier object is still on its way, and nothing
// behind that counts as shipped. Any other gap is one. A copy of the bucket may yet get the objects.

// maxMissingKeys bounds Result.MissingKeys. A quiet partition's gap may span many objects that were garbage.
const maxMissingKeys = 20

// findLoss sets Result.IsLost and Result.MissingKeys of p, whose plan is final. REQUIRES: withSlices.
func (x *Index) findLoss(p *partition) {
	reach := max(p.End, p.MinEnd, p.log.leaders[0].LogStart)
	if reach >= p.Shipped || x.starts != nil || x.states != nil { // then the holes of streams are not known
		return
	}

	// The tail has later records, and cannot be used without a missing segment.
	p.IsLost = p.MinEnd > p.End
	for i := range p.Missing {
		if p.Missing[i].EndOffset > p.End && len(p.MissingKeys) < maxMissingKeys {
			p.MissingKeys = append(p.MissingKeys, segment.LogKey(&p.Missing[i]))
		}
	}

	// This is the rule of a takeover.
	isInSync := p.log.inSyncAt.After(p.log.notInSyncAt)
	if isInSync && CommittedEnd(x, p.TopicPartition, p.log.leaders[0].Rank, 0, 0) > reach {
		p.IsLost = true
	}

	next := p.firstBehind(reach)
	if next == nil {
		return
	}
	holes, mayBeOnTheirWay := x.holesBefore(next.object.Key, p.lastObject())

	// Another stream comes after a restart or an election, and ships again what was on its way.
	isOfLaterStream := func(s *slice) bool {
		return s.leader == p.log.leaders[0] && s.base >= next.end && s.object.Stream != next.object.Stream
	}
	if slices.ContainsFunc(p.log.slices, isOfLaterStream) {
		mayBeOnTheirWay = false
	}

	// Compacted records are never shipped, so the tail of a copy waits for the next one.
	if !mayBeOnTheirWay && !p.isCopy() {
		p.IsLost = true
	}
	if p.IsLost {
		p.MissingKeys = append(p.MissingKeys, holes...)
	}
}

// firstBehind returns the first slice of the current history that ends above offset, or nil unless a gap precedes it.
func (p *partition) firstBehind(offset int64) *slice {
	history := p.log.history()
	for _, s := range p.log.slices { // choose has sorted them
		if s.end <= offset || divergence(s.leader, p.log.leaders[0], history, p.From) <= s.base {
			continue
		}
		if s.base <= offset { // it is damaged, or does not continue the segments
			return nil
		}
		return s
	}
	return nil
}

// lastObject returns the key of the object with the last records of p, or the zero value.
func (p *partition) lastObject() tail.Key {
	if len(p.pieces) == 0 {
		return tail.Key{}
	}
	return p.pieces[len(p.pieces)-1].object.Key
}

// holesBefore returns the keys that the stream of next lacks between last and next. If last is of another stream, that
// is only the nearest one: the sweeper has deleted earlier objects.
func (x *Index) holesBefore(next, last tail.Key) (keys []string, mayBeOnTheirWay bool) {
	written := x.streams[next.Stream].written
	newest := slices.Max(slices.Collect(maps.Keys(written)))
	first, limit := last.Sequence+1, maxMissingKeys
	if last.Stream != next.Stream {
		first, limit = 0, 1
	}

	for sequence := next.Sequence - 1; sequence >= first && len(keys) < limit; sequence-- {
		if _, isThere := written[sequence]; !isThere {
			keys = append(keys, tail.Key{Stream: next.Stream, Sequence: sequence}.String())
			mayBeOnTheirWay = newest < sequence+tail.MaxInFlight
		}
	}
	slices.Reverse(keys)
	return keys, mayBeOnTheirWay
}
