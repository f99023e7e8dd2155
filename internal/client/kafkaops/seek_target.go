package kafkaops

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A SeekTarget is where a group is to go on reading.
type SeekTarget struct {
	Bound
	// Offsets, unless nil, has the target of each partition in place of Bound.
	Offsets Offsets
	// IsShift says that N counts from the group's offset.
	IsShift bool
	// IsAmbiguous says that the time was written as the number N, which could be an offset, too.
	IsAmbiguous bool
}

var errSeekTarget = errors.New("take start, end, an offset, +N or -N, or a time: 2026-12-24, 2026-12-24T18:00:00Z, " +
	"seconds or milliseconds since 1970, or -1h")

// ParseSeekTarget parses start, end, an offset, a shift with a sign, or what ParseTime takes. As for
// rpk, a number of 10, 13 or 19 digits is a time since 1970. offset:N and @TIME leave no doubt.
func ParseSeekTarget(text string, now time.Time) (SeekTarget, error) {
	digits, isOffset := strings.CutPrefix(text, "offset:")
	n, err := strconv.ParseInt(digits, 10, 64)
	isNumber := err == nil
	at, notTime := ParseTime(strings.TrimPrefix(text, "@"), now)
	switch {
	case text == "start":
		return SeekTarget{Bound: Bound{Anchor: AtStart}}, nil
	case text == "end":
		return SeekTarget{Bound: Bound{Anchor: AtEnd}}, nil
	case isNumber && !isOffset && strings.ContainsAny(text, "+-"):
		return SeekTarget{Bound: Bound{Anchor: AtOffset, N: n}, IsShift: true}, nil
	case isNumber && n >= 0 && (notTime != nil || len(text) < len("1700000000")):
		return SeekTarget{Bound: Bound{Anchor: AtOffset, N: n}}, nil
	case notTime != nil:
		return SeekTarget{}, errSeekTarget
	}
	return SeekTarget{Bound: Bound{Anchor: AtTime, N: n, Time: at}, IsAmbiguous: isNumber}, nil
}

// offsetIn returns where the target is in a partition, even if the log does not have that offset.
// byTime is the offset of the target's time.
func (t SeekTarget) offsetIn(p Progress, byTime int64) (int64, error) {
	switch {
	case t.Offsets != nil:
		return t.Offsets[p.PartitionName], nil
	case t.IsShift && p.Committed == Unknown:
		return Unknown, errors.New("the group has no offset to count from: give an offset, or leave the partition out")
	case t.IsShift:
		return p.Committed + min(t.N, p.End), nil // a larger step ends at the same place, or overflows
	case t.IsAmbiguous && p.Start <= t.N && t.N <= p.End:
		return Unknown, fmt.Errorf("%d is a time, and an offset, too: write @%[1]d or offset:%[1]d", t.N)
	}
	return t.offset(p.LogRange, byTime), nil
}
