package fork

import (
	"cmp"
	"slices"

	"github.com/google/uuid"

	"varve/metadata"
)

// versions has the segments of a partition as they are, and as they were before compaction. Both are by base offset.
type versions struct {
	live []metadata.RemoteSegment
	held []metadata.RemoteSegment // inputs of compaction and merges
}

// oldest returns segments for the offsets from start on that lack as few records as possible.
func (v versions) oldest(start int64) []metadata.RemoteSegment { return v.upTo(start, 0) }

// upTo returns segments for the offsets from start on. It takes the newest ones that lack no records in favour of some
// from offset end on, and where there are none, the oldest. They have the gaps of the live ones, and no others.
func (v versions) upTo(start, end int64) (rows []metadata.RemoteSegment) {
	held := v.held
	for _, row := range v.live {
		n := 0
		for n < len(held) && held[n].BaseOffset < row.EndOffset {
			n++
		}
		if row.CompactedTo <= end || row.EndOffset <= start {
			rows = append(rows, row)
		} else {
			rows = append(rows, replace(row, held[:n], start, end)...)
		}
		held = held[n:]
	}
	return rows
}

// replace is upTo for the offsets of one live segment. It returns that one unless some of held have all its offsets.
func replace(live metadata.RemoteSegment, held []metadata.RemoteSegment, start, end int64) []metadata.RemoteSegment {
	isBetter := func(a, b *metadata.RemoteSegment) bool {
		return cmp.Or(cmp.Compare(max(a.CompactedTo, end), max(b.CompactedTo, end)), cmp.Compare(a.State, b.State),
			b.ChangedAt.Compare(a.ChangedAt)) < 0
	}

	// next has the best segment at each offset from which the end of live can be reached.
	first := max(live.BaseOffset, start)
	next := map[int64]*metadata.RemoteSegment{first: &live}
	for i := range slices.Backward(held) {
		row := &held[i]
		goesOn := row.EndOffset == live.EndOffset || row.EndOffset > first && next[row.EndOffset] != nil
		if row.BaseOffset < live.BaseOffset || !goesOn {
			continue
		}
		if at := max(row.BaseOffset, first); next[at] == nil || isBetter(row, next[at]) {
			next[at] = row
		}
	}

	var rows []metadata.RemoteSegment
	for at := first; at < live.EndOffset; at = next[at].EndOffset {
		rows = append(rows, *next[at])
	}
	return rows
}

// within returns those of rows that have offsets in [start, end).
func within(rows []metadata.RemoteSegment, start, end int64) []metadata.RemoteSegment {
	for len(rows) > 0 && rows[0].EndOffset <= start {
		rows = rows[1:]
	}
	for len(rows) > 0 && (rows[len(rows)-1].BaseOffset >= end || start >= end) {
		rows = rows[:len(rows)-1]
	}
	return rows
}

// compactedTo returns how far a log with rows has to reach.
func compactedTo(rows []metadata.RemoteSegment) (offset int64) {
	for i := range rows {
		offset = max(offset, rows[i].CompactedTo)
	}
	return offset
}

func idsOf(rows []metadata.RemoteSegment) map[uuid.UUID]bool {
	ids := make(map[uuid.UUID]bool, len(rows))
	for i := range rows {
		ids[rows[i].ID] = true
	}
	return ids
}
