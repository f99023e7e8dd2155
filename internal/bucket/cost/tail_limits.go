package cost

import (
	"math/bits"
	"sort"
)

const (
	// A segment takes two PUTs, two HEADs and the owner check. A merge then reads both objects.
	putsPerSegment, getsPerSegment = 2, 3 + 2
	// By default, a partition uploads a segment after so many seconds or bytes.
	segmentSeconds, segmentBytes = 3600, 1 << 30
)

// A stream is the sum of some flows.
type stream struct {
	bytesPerSecond float64
	// classes has the partitions with one replica that are written, by the binary logarithm of their rates.
	classes [32]struct{ partitions, bytesPerSecond float64 }
}

// add adds a partition, or with the sign -1 takes it out.
func (s *stream) add(f Flow, sign float64) {
	s.bytesPerSecond += sign * f.BytesPerSecond
	if f.Alone && f.BytesPerSecond > 0 {
		class := &s.classes[bits.Len32(uint32(min(f.BytesPerSecond, segmentBytes)))]
		class.partitions += sign
		class.bytesPerSecond += sign * f.BytesPerSecond
	}
}

func (s *stream) plus(more *stream) *stream {
	sum := *s
	sum.bytesPerSecond += more.bytesPerSecond
	for i, class := range more.classes {
		sum.classes[i].partitions += class.partitions
		sum.classes[i].bytesPerSecond += class.bytesPerSecond
	}
	return &sum
}

// segmentRate returns how many segments a second there are, if each goes at a size or an age.
func (s *stream) segmentRate(bytes, seconds float64) (rate float64) {
	for _, class := range s.classes {
		rate += max(class.bytesPerSecond/bytes, class.partitions/seconds)
	}
	return rate
}

// peakBytes returns what no segment has when one goes at its size. The other partitions are halfway there.
func (s *stream) peakBytes(bytes, seconds float64) float64 {
	peak := bytes / 2
	for _, class := range s.classes {
		peak += min(class.partitions*bytes, class.bytesPerSecond*seconds) / 2
	}
	return peak
}

// TailLimits are varve.replication.tail.max.bytes and .objects. 0: no limit.
type TailLimits struct{ Bytes, Objects int64 }

// LimitTails has later calls of AddReplication include the segments that are uploaded early.
func (r *Report) LimitTails(limits TailLimits) { r.tailLimits = limits }

// earlySegments returns how many more segments a second the leader of s uploads to keep the limits.
func (l TailLimits) earlySegments(s *stream) float64 {
	bytes, seconds := float64(segmentBytes), float64(segmentSeconds)
	if l.Objects > 0 && s.bytesPerSecond > 0 {
		seconds = min(seconds, float64(l.Objects)/objectRate(s.bytesPerSecond))
	}
	if l.Bytes > 0 { // the largest go first, so all that go for this limit have the same size
		isTooLarge := func(size int) bool { return s.peakBytes(float64(size), seconds) > float64(l.Bytes) }
		bytes = float64(sort.Search(segmentBytes, isTooLarge))
	}
	return s.segmentRate(bytes, seconds) - s.segmentRate(segmentBytes, segmentSeconds)
}
