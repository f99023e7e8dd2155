package kafkaops

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A SeekTarget is what the flag --to of varve group seek says.
type SeekTarget struct {
	Bound
	// isShift says that n counts from the group's offset.
	isShift bool
	// isBare says that a time was written as the number n, which could be an offset, too.
	isBare bool
}

var errSeekTarget = errors.New("take start, end, an offset, +N or -N, or a time: 2026-12-24, 2026-12-24T18:00:00Z, " +
	"seconds or milliseconds since 1970, or -1h")

// ParseSeekTarget reads --to. As for rpk, a number of 10, 13 or 19 digits is a time since 1970.
// offset:N and @TIME leave no doubt. now is what relative times count from.
func ParseSeekTarget(text string, now time.Time) (SeekTarget, error) {
	digits, isOffset := strings.CutPrefix(text, "offset:")
	n, err := strconv.ParseInt(digits, 10, 64)
	isNumber := err == nil
	switch {
	case text == "start":
		return SeekTarget{Bound: Bound{Anchor: AtStart}}, nil
	case text == "end":
		return SeekTarget{Bound: Bound{Anchor: AtEnd}}, nil
	case isOffset && (!isNumber || n < 0):
		return SeekTarget{}, errSeekTarget
	case isNumber && !isOffset && strings.ContainsAny(text, "+-"):
		return SeekTarget{Bound: Bound{Anchor: atOffset, N: n}, isShift: true}, nil
	case isNumber && !isOffset && len(text) == len("1700000000000000000"):
		return SeekTarget{Bound: Bound{Anchor: AtTime, N: n, Time: time.Unix(0, n)}, isBare: true}, nil
	case isNumber && (isOffset || len(text) != len("1700000000") && len(text) != len("1700000000000")):
		return SeekTarget{Bound: Bound{Anchor: atOffset, N: n}}, nil
	}

	at, err := ParseTime(strings.TrimPrefix(text, "@"), now)
	if err != nil {
		return SeekTarget{}, errSeekTarget
	}
	return SeekTarget{Bound: Bound{Anchor: AtTime, N: n, Time: at}, isBare: isNumber}, nil
}

// OffsetIn returns where the target is in a partition, even if the log does not have that offset.
// now is the offset of the group there, or NoOffset. p.from is the offset of the target's time.
func (t SeekTarget) OffsetIn(p PartitionRange, now int64) (int64, error) {
	switch {
	case t.isShift && now == NoOffset:
		return 0, fmt.Errorf("the group has no offset in partition %d of %s to count from: give --to an offset, or "+
			"leave the partition out with --partitions", p.Partition, p.Topic)
	case t.isShift:
		return now + min(t.N, p.End), nil // a larger step ends at the same place, or overflows
	case t.isBare && p.Start <= t.N && t.N <= p.End:
		return 0, fmt.Errorf("%d is a time, and an offset of %s, too: write @%[1]d or offset:%[1]d", t.N, p.Topic)
	}
	return t.offset(partitionEnds{start: p.Start, end: p.End}, p.From), nil
}

// ParseOffsetsFile reads lines of topic, partition and offset. Commas stand between them, as for
// Kafka's tools, or spaces, as for rpk.
func ParseOffsetsFile(text string) (map[PartitionName]int64, error) {
	offsets := map[PartitionName]int64{}
	for i, line := range strings.Split(text, "\n") {
		fields := strings.FieldsFunc(line, func(char rune) bool { return strings.ContainsRune(",; \t\r\"", char) })
		if len(fields) == 0 {
			continue
		}
		wrong := fmt.Errorf("line %d: write TOPIC,PARTITION,OFFSET, as in orders,0,4711", i+1)
		if len(fields) != 3 {
			return nil, wrong
		}
		partition, partitionErr := strconv.ParseUint(fields[1], 10, 31)
		offset, offsetErr := strconv.ParseUint(fields[2], 10, 63)
		if partitionErr != nil || offsetErr != nil {
			return nil, wrong
		}

		name := PartitionName{fields[0], int32(partition)}
		if _, isNamed := offsets[name]; isNamed {
			return nil, fmt.Errorf("line %d: partition %d of %s comes twice: keep one line", i+1, partition, name.Topic)
		}
		offsets[name] = int64(offset)
	}
	return offsets, nil
}
