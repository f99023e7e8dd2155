package main

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// An anchor is what an end of a range is measured from.
type anchor uint8

const (
	atStart  anchor = iota // of the partition
	atEnd                  // of the partition, as it is when the command starts
	atOffset               // an offset of the operator's
	atTime                 // the first record that is not older
	nowhere                // the range has no end: new records are in it
)

// A bound is one end of a range of records.
type bound struct {
	anchor anchor
	n      int64 // the offset, or how far from the start or end
	time   time.Time
}

// An offsetRange is the records from one bound up to another one, which is not in it.
type offsetRange struct{ from, to bound }

// errOffset says what the flag --offset takes.
var errOffset = errors.New("take start, end, :end, +N, -N, N, N:M, @TIME or @TIME:TIME, where a time is " +
	"2026-12-24, 2026-12-24T18:00:00Z, milliseconds since 1970, or -1h")

var errBackwards = errors.New("the range ends before it begins")

// parseRange reads a range as rpk writes it: FROM, FROM:, :TO or FROM:TO, or times after an @.
// Without FROM, the range begins at the start of the partition. Without TO, it has no end. TO
// cannot count from the start, as start and +N do. now is what relative times count from.
func parseRange(text string, now time.Time) (offsetRange, error) {
	times, isTime := strings.CutPrefix(text, "@")
	if isTime {
		return parseTimes(times, now)
	}

	first, last, isClosed := strings.Cut(text, ":")
	r := offsetRange{to: bound{anchor: nowhere}}
	var err error
	if first != "" || !isClosed {
		if r.from, err = parseOffset(first); err != nil {
			return r, err
		}
	}
	if last == "" {
		if isClosed && first == "" {
			return r, errOffset
		}
		return r, nil
	}

	r.to, err = parseOffset(last)
	if err == nil && r.to.anchor == atStart {
		err = errOffset
	}
	if err == nil && r.from.anchor == atOffset && r.to.anchor == atOffset && r.to.n < r.from.n {
		err = errBackwards
	}
	return r, err
}

// parseOffset reads one bound that is no time.
func parseOffset(text string) (bound, error) {
	switch text {
	case "start":
		return bound{anchor: atStart}, nil
	case "end":
		return bound{anchor: atEnd}, nil
	}

	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case err != nil:
		return bound{}, errOffset
	case text[0] == '+':
		return bound{anchor: atStart, n: n}, nil
	case text[0] == '-':
		return bound{anchor: atEnd, n: n}, nil
	}
	return bound{anchor: atOffset, n: n}, nil
}

// parseTimes reads TIME, TIME:, :TIME and TIME:TIME. Times may have colons of their own, so each
// colon may be the one between them.
func parseTimes(text string, now time.Time) (offsetRange, error) {
	r := offsetRange{to: bound{anchor: nowhere}}
	if at, ok := parseTime(text, now); ok {
		r.from = bound{anchor: atTime, time: at}
		return r, nil
	}

	// The first colon counts that has a time or nothing on each side. A colon alone is no range.
	for i := range len(text) {
		if text[i] != ':' {
			continue
		}
		first := text[:i]
		last := text[i+1:]
		begin, ok := parseTime(first, now)
		if !ok && first != "" || first+last == "" {
			continue
		}
		if first != "" {
			r.from = bound{anchor: atTime, time: begin}
		}

		if end, ok := parseEnd(last, begin, now); ok {
			r.to = end
			if end.anchor == atTime && end.time.Before(begin) {
				return r, errBackwards
			}
			return r, nil
		}
	}
	return r, errOffset
}

// parseEnd reads the second time of a range. A length of time counts from begin, and one that is
// negative from now.
func parseEnd(text string, begin, now time.Time) (bound, bool) {
	switch text {
	case "":
		return bound{anchor: nowhere}, true
	case "end":
		return bound{anchor: atEnd}, true
	}
	if length, err := time.ParseDuration(text); err == nil && length >= 0 {
		return bound{anchor: atTime, time: begin.Add(length)}, !begin.IsZero()
	}
	at, ok := parseTime(text, now)
	return bound{anchor: atTime, time: at}, ok
}

// unixTime matches seconds and milliseconds since 1970.
var unixTime = regexp.MustCompile(`^(\d{9,10}|\d{13})$`)

// parseTime reads one time.
func parseTime(text string, now time.Time) (time.Time, bool) {
	if unixTime.MatchString(text) {
		n, _ := strconv.ParseInt(text, 10, 64) // unixTime matches only digits
		if len(text) == len("1700000000000") {
			return time.UnixMilli(n), true
		}
		return time.Unix(n, 0), true
	}

	if before, err := time.ParseDuration(text); err == nil && before <= 0 {
		return now.Add(before), true
	}
	for _, layout := range []string{time.DateOnly, time.RFC3339} {
		if at, err := time.Parse(layout, text); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// A partitionEnds is what the brokers say of a partition: its first offset and its end, and for the
// bounds of a range that are times the first offset that is not older.
type partitionEnds struct{ start, end, fromTime, toTime int64 }

// endless is the end of a range that new records are in.
const endless = -1

// offsets returns the first offset of the range in a partition, and the end that is not in it. to
// is endless if the range has none.
func (r offsetRange) offsets(p partitionEnds) (from, to int64) {
	from = min(max(r.from.offset(p, p.fromTime), p.start), max(p.end, r.from.exact()))
	if r.to.anchor == nowhere {
		return from, endless
	}

	// What is not written yet is not waited for.
	to = min(r.to.offset(p, p.toTime), p.end)
	return min(from, p.end), max(to, min(from, p.end))
}

// exact returns the offset that the operator has named, or 0.
func (b bound) exact() int64 {
	if b.anchor == atOffset {
		return b.n
	}
	return 0
}

// offset returns where the bound is in a partition. byTime is the offset of its time.
func (b bound) offset(p partitionEnds, byTime int64) int64 {
	switch b.anchor {
	case atStart:
		return p.start + b.n
	case atEnd:
		return p.end + b.n
	case atOffset:
		return b.n
	}
	return byTime
}
