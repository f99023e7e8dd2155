package logcopy

import (
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// CopyAge is how long what compaction has removed from the log may stay in the copy.
const CopyAge = 24 * time.Hour

// outgrown reports whether the copy is to be made anew because the log has become smaller. At half
// the size that is at once: so at most as many bytes are uploaded again as were uploaded before.
// Otherwise it is CopyAge after the copy was made, or this broker began to lead.
func outgrown(rows []metadata.RemoteSegment, local []commitlog.SegmentInfo, age time.Duration) bool {
	// Another leader may have sealed elsewhere. So only what ends below a local segment's end
	// counts, and the copy seems smaller than it is, not larger.
	var inLog, inCopy, end int64
	for _, s := range local {
		if s.Sealed && s.EndOffset <= manifest.TieredEnd(rows) {
			inLog += s.Bytes
			end = s.EndOffset
		}
	}
	for i := range rows {
		if rows[i].EndOffset <= end {
			inCopy += rows[i].LogBytes
		}
	}
	return inCopy > inLog && (inCopy >= 2*inLog || age > CopyAge)
}

// hasGap reports whether rows lack offsets between the log start and their end. A restore leaves
// such a gap where the bucket has lost an object.
func hasGap(rows []metadata.RemoteSegment, logStart int64) bool {
	if len(rows) == 0 {
		return false
	}
	from, _ := manifest.Contiguous(rows)
	return from > logStart
}

// copyPause is how long a log of that size is not uploaded again as a whole. A large one waits for
// longest, and a small one for as much less as it is smaller.
func copyPause(bytes int64, longest time.Duration) time.Duration {
	return time.Duration(float64(longest) * min(1, float64(bytes)/replica.SmallLog))
}

// A copyPlan says which segments take the place of which.
type copyPlan struct {
	before []metadata.RemoteSegment // live segments that stay: only the bucket has their records
	old    []metadata.RemoteSegment // live segments that the new ones replace
	by     []commitlog.SegmentInfo
	from   int64 // offset in the first one of by from which on it is uploaded
	end    int64 // how far by has to reach: to the end of the copy, and as far as compaction has looked

	logStart int64 // by has no segment that ends at or below it
}

// planCopy plans the replacement of rows by a log's sealed segments below its last stable offset.
// Compaction may have removed records in favour of any below offset compacted.
func planCopy(rows []metadata.RemoteSegment, local []commitlog.SegmentInfo, o replica.Offsets,
	compacted int64) copyPlan {
	plan := copyPlan{old: rows, from: local[0].BaseOffset, end: max(manifest.TieredEnd(rows), compacted),
		logStart: o.LogStart}

	// The new segments begin where one begins of which the log has all.
	if o.LocalStart > o.LogStart {
		i := slices.IndexFunc(rows, func(r metadata.RemoteSegment) bool { return r.BaseOffset >= o.LocalStart })
		if i < 0 {
			i = len(rows)
			plan.from = max(plan.from, manifest.TieredEnd(rows))
		} else {
			plan.from = rows[i].BaseOffset
		}
		plan.before = rows[:i]
		plan.old = rows[i:]
	}

	for _, s := range local {
		if !s.Sealed || s.EndOffset > o.LastStable {
			break
		}
		if s.EndOffset > max(plan.from, o.LogStart) {
			plan.by = append(plan.by, s)
		}
	}
	return plan
}

// ready reports whether the log has sealed all that the plan needs.
func (p copyPlan) ready() bool { return len(p.by) > 0 && p.by[len(p.by)-1].EndOffset >= p.end }

// ledFrom returns where the last leader epoch of a history begins.
func ledFrom(epochs []commitlog.EpochEntry) int64 {
	if len(epochs) == 0 {
		return 0
	}
	return epochs[len(epochs)-1].StartOffset
}

// hasDamaged reports whether one of rows is among the damaged segments, and a new copy would take
// its place.
func hasDamaged(rows []metadata.RemoteSegment, damaged []uuid.UUID, o replica.Offsets) bool {
	return slices.ContainsFunc(rows, func(r metadata.RemoteSegment) bool {
		return slices.Contains(damaged, r.ID) && tier.IsReplaceable(&r, o)
	})
}
