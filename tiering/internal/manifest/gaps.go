package manifest

import (
	"slices"
	"sync"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// A Gap is a range of offsets from the log start on that are neither in the bucket nor in the
// leader's log: old segment files were removed by hand, or the database was restored from a backup
// that does not know what was uploaded since.
type Gap struct{ From, To int64 }

// lostRanges are the gaps that nothing can fill. Readers pass over them.
type lostRanges struct{ sync.Map } // gap by metadata.TopicPartition

// Has reports whether the record at offset is lost for good.
func (l *lostRanges) Has(tp metadata.TopicPartition, offset int64) bool {
	return l.LastLeft(tp, offset) != offset
}

// LastLeft returns the last offset up to offset whose record is not lost for good.
func (l *lostRanges) LastLeft(tp metadata.TopicPartition, offset int64) int64 {
	if lost, ok := l.Load(tp); ok && offset >= lost.(Gap).From && offset < lost.(Gap).To {
		return lost.(Gap).From - 1
	}
	return offset
}

// PassedGaps returns the passed gaps of a log whose first segment begins at first, by offset. rows
// are the live segments. It leaves out the gaps that lie wholly below logStart.
func PassedGaps(rows []metadata.RemoteSegment, first, logStart int64) (gaps []Gap) {
	for i := SegmentOf(rows, max(first, logStart)); i < len(rows); i++ {
		g := Gap{first, rows[i].BaseOffset}
		if i > 0 {
			g.From = max(first, rows[i-1].EndOffset)
		}
		if max(g.From, logStart) < g.To {
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// PassedGapsOf is PassedGaps for the log l.
func PassedGapsOf(l *commitlog.Log, rows []metadata.RemoteSegment) []Gap {
	return PassedGaps(rows, l.FirstValid(), l.LogStart())
}

// PassedGaps is the function of that name, but unpacks the rows only if they have such a gap.
func (x *Index) PassedGaps(first, logStart int64) []Gap {
	if x.Gapless <= max(first, logStart) {
		return nil
	}
	return PassedGaps(x.Outline(), first, logStart)
}

// FollowsOtherRecords reports whether the live segment before the passed gap g has other records
// than l: l got them in a later leader epoch than that of the upload. A restore of Postgres may
// bring back a segment that the leader has replaced. Histories are compared by the newest segment
// only, so nobody would notice this one once the gap is filled.
func FollowsOtherRecords(l *commitlog.Log, rows []metadata.RemoteSegment, g Gap) bool {
	i := SegmentOf(rows, g.From) - 1
	return i >= 0 && rows[i].EndOffset > l.LocalStart() &&
		segment.EpochAt(l.Epochs(), rows[i].EndOffset-1) > rows[i].LeaderEpoch
}

// AnyFollowsOtherRecords reports whether FollowsOtherRecords holds for a passed gap of l. Then the
// segments before the gap must not be written again, for that would give them the leader's epoch.
func AnyFollowsOtherRecords(l *commitlog.Log, rows []metadata.RemoteSegment) bool {
	return slices.ContainsFunc(PassedGapsOf(l, rows), func(g Gap) bool { return FollowsOtherRecords(l, rows, g) })
}

// A passedPart is what a local segment has of a passed gap. Another leader may have sealed its
// segments at other offsets, so that this is less than the segment.
type passedPart struct {
	Segment commitlog.SegmentInfo
	Gap
}

// PassedParts returns what the local segments have of gaps, as far as it reaches beyond logStart.
func PassedParts(local []commitlog.SegmentInfo, gaps []Gap, logStart int64) (parts []passedPart) {
	for _, g := range gaps {
		for _, s := range local {
			if part := (Gap{max(g.From, s.BaseOffset), min(g.To, s.EndOffset)}); max(part.From, logStart) < part.To {
				parts = append(parts, passedPart{s, part})
			}
		}
	}
	return parts
}

// LocalBounds are where the files of a log begin, and where its readable records do.
type LocalBounds struct{ First, LogStart int64 }

// Limit returns how far a reader of rows may get from offset from on: up to upTo, or to the next
// passed gap. The caller has to get b before rows, because a gap may be filled and trimmed between
// the two.
func (b LocalBounds) Limit(rows *Index, from, upTo int64) int64 {
	if upTo <= b.First {
		return upTo
	}
	if gaps := rows.PassedGaps(b.First, max(b.LogStart, from)); len(gaps) > 0 {
		return min(upTo, gaps[0].From)
	}
	return upTo
}
