package kafkaops

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// An anchor is what an end of a range is measured from.
type anchor uint8

// The anchors of a Bound.
const (
	AtStart  anchor = iota // of the partition
	AtEnd                  // of the partition, as it is when the command starts
	AtOffset               // an offset of the operator's
	AtTime                 // a timestamp: see OffsetRange.Times
	Nowhere                // the range has no end: new records are in it
)

// A Bound is one end of a range of records.
type Bound struct {
	Anchor anchor
	N      int64 // the offset, or how far from the start or end
	Time   time.Time
}

// An OffsetRange is the records from one bound up to another one, which is not in it.
type OffsetRange struct{ From, To Bound }

// Times returns the filter that readers of the range must apply. Offsets alone do not select a time: older records may
// follow newer ones, up to the end of the partition.
func (r OffsetRange) Times() TimeRange { return TimeRange{r.From.Time, r.To.Time} }

// IsState reports whether the range stands for the state of a compacted topic, or its changes since some point: it
// reaches the end, and does not count records from there.
func (r OffsetRange) IsState() bool {
	return r.To.Anchor == AtEnd && r.To.N == 0 && r.From.Anchor != AtEnd
}

// errOffset says what ParseRange takes.
var errOffset = errors.New("take start, end, :end, +N, -N, N, N:M, @TIME or @TIME:TIME, where a time is " +
	"2026-12-24, 2026-12-24T18:00:00Z, milliseconds since 1970, or -1h")

var errBackwards = errors.New("the range ends before it begins")

// ParseRange reads a range as rpk writes it: FROM, FROM:, :TO or FROM:TO, or times after an @.
// Without FROM, the range begins at the start of the partition. Without TO, it has no end. TO
// cannot count from the start, as start and +N do. now is what relative times count from.
func ParseRange(text string, now time.Time) (OffsetRange, error) {
	times, isTime := strings.CutPrefix(text, "@")
	if isTime {
		return parseTimes(times, now)
	}

	first, last, isClosed := strings.Cut(text, ":")
	r := OffsetRange{To: Bound{Anchor: Nowhere}}
	var err error
	if first != "" || !isClosed {
		if r.From, err = parseOffset(first); err != nil {
			return r, err
		}
	}
	if last == "" {
		if isClosed && first == "" {
			return r, errOffset
		}
		return r, nil
	}

	r.To, err = parseOffset(last)
	if err == nil && r.To.Anchor == AtStart {
		err = errOffset
	}
	if err == nil && r.From.Anchor == AtOffset && r.To.Anchor == AtOffset && r.To.N < r.From.N {
		err = errBackwards
	}
	return r, err
}

// parseOffset reads one bound that is no time.
func parseOffset(text string) (Bound, error) {
	switch text {
	case "start":
		return Bound{Anchor: AtStart}, nil
	case "end":
		return Bound{Anchor: AtEnd}, nil
	}

	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return Bound{}, errOffset
	case text[0] == '+':
		return Bound{Anchor: AtStart, N: n}, nil
	case text[0] == '-':
		return Bound{Anchor: AtEnd, N: n}, nil
	}
	return Bound{Anchor: AtOffset, N: n}, nil
}

// parseTimes reads TIME, TIME:, :TIME and TIME:TIME. Times may have colons of their own, so each
// colon may be the one between them.
func parseTimes(text string, now time.Time) (OffsetRange, error) {
	r := OffsetRange{To: Bound{Anchor: Nowhere}}
	if at, err := ParseTime(text, now); err == nil {
		r.From = Bound{Anchor: AtTime, Time: at}
		return r, nil
	}

	// The first colon counts that has a time or nothing on each side. A colon alone is no range.
	for i := range len(text) {
		if text[i] != ':' {
			continue
		}
		first := text[:i]
		last := text[i+1:]
		begin, err := ParseTime(first, now)
		if err != nil && first != "" || first+last == "" {
			continue
		}
		if first != "" {
			r.From = Bound{Anchor: AtTime, Time: begin}
		}

		if end, ok := parseEnd(last, begin, now); ok {
			r.To = end
			if end.Anchor == AtTime && end.Time.Before(begin) {
				return r, errBackwards
			}
			return r, nil
		}
	}
	return r, errOffset
}

// parseEnd reads the second time of a range. A length of time counts from begin, and one that is
// negative from now.
func parseEnd(text string, begin, now time.Time) (Bound, bool) {
	switch text {
	case "":
		return Bound{Anchor: Nowhere}, true
	case "end":
		return Bound{Anchor: AtEnd}, true
	}
	if length, ok := parseDuration(text); ok && length >= 0 {
		return Bound{Anchor: AtTime, Time: begin.Add(length)}, !begin.IsZero()
	}
	at, err := ParseTime(text, now)
	return Bound{Anchor: AtTime, Time: at}, err == nil
}

// Endless is the end of a range that new records are in.
const Endless = -1

// offsets returns the first offset of the range in a partition, and the end that is not in it. to
// is Endless if the range has none. fromTime is the offset of the first bound's time.
func (r OffsetRange) offsets(p LogRange, fromTime int64) (from, to int64) {
	from = min(max(r.From.offset(p, fromTime), p.Start), max(p.End, r.From.exact()))
	if r.To.Anchor == Nowhere {
		return from, Endless
	}

	// What is not written yet is not waited for. A time ends no partition early.
	to = min(r.To.offset(p, Unknown), p.End)
	return min(from, p.End), max(to, min(from, p.End))
}

// exact returns the offset that the operator has named, or 0.
func (b Bound) exact() int64 {
	if b.Anchor == AtOffset {
		return b.N
	}
	return 0
}

// offset returns where the bound is in a partition. byTime is the offset of its time, or Unknown
// if no record is that new.
func (b Bound) offset(p LogRange, byTime int64) int64 {
	switch b.Anchor {
	case AtStart:
		return p.Start + b.N
	case AtEnd:
		return p.End + b.N
	case AtOffset:
		return b.N
	}
	if byTime == Unknown {
		return p.End
	}
	return byTime
}
