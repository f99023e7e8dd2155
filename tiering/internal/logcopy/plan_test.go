package logcopy

import (
	"testing"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// row and local are segments of 10 bytes an offset.
func row(base, end int64) metadata.RemoteSegment {
	return metadata.RemoteSegment{BaseOffset: base, EndOffset: end, LogBytes: 10 * (end - base)}
}

func local(base, end int64, sealed bool) commitlog.SegmentInfo {
	return commitlog.SegmentInfo{BaseOffset: base, EndOffset: end, Bytes: 10 * (end - base), Sealed: sealed}
}

// TestPlanCopy: what takes the place of what, and when the log is not ready for it.
func TestPlanCopy(t *testing.T) {
	t.Parallel()
	rows := []metadata.RemoteSegment{row(0, 10), row(10, 20), row(20, 30)}
	segments := []commitlog.SegmentInfo{local(0, 25, true), local(25, 40, true), local(40, 45, false)}
	for name, c := range map[string]struct {
		offsets   replica.Offsets
		local     []commitlog.SegmentInfo
		compacted int64
		old, by   int
		from      int64
		ready     bool
	}{
		"all of it":              {replica.Offsets{LastStable: 45}, segments, 40, 3, 2, 0, true},
		"an open transaction":    {replica.Offsets{LastStable: 30}, segments, 0, 3, 1, 0, false},
		"the log is sealed less": {replica.Offsets{LastStable: 45}, segments[:1], 0, 3, 1, 0, false},
		"compaction went further": {replica.Offsets{LastStable: 30}, []commitlog.SegmentInfo{local(0, 30, true),
			local(30, 45, true), local(45, 45, false)}, 45, 3, 1, 0, false},
		"deleted records are left out": {replica.Offsets{LogStart: 26, LocalStart: 26, LastStable: 45}, segments, 40, 3,
			1, 0, true},
		"older records are in the bucket only": {replica.Offsets{LocalStart: 15, LastStable: 45},
			[]commitlog.SegmentInfo{local(15, 40, true), local(40, 45, false)}, 40, 1, 1, 20, true},
		"all that is uploaded is in the bucket only": {replica.Offsets{LocalStart: 30, LastStable: 45},
			[]commitlog.SegmentInfo{local(30, 40, true), local(40, 45, false)}, 40, 0, 1, 30, true},
	} {
		p := planCopy(rows, c.local, c.offsets, c.compacted)
		if len(p.old) != c.old || len(p.before) != len(rows)-c.old || len(p.by) != c.by || p.from != c.from ||
			p.ready() != c.ready {
			t.Errorf("%s: %+v, ready: %t", name, p, p.ready())
		}
	}
}

// TestOutgrown: a copy is made anew when it has twice what the log has, or anything more for a day.
func TestOutgrown(t *testing.T) {
	t.Parallel()
	rows := []metadata.RemoteSegment{row(0, 100), row(100, 200)}
	smaller := func(bytes int64) []commitlog.SegmentInfo {
		s := local(0, 200, true)
		s.Bytes = bytes
		return []commitlog.SegmentInfo{s, local(200, 300, true), local(300, 300, false)}
	}
	for name, c := range map[string]struct {
		local []commitlog.SegmentInfo
		age   time.Duration
		want  bool
	}{
		"the same":             {smaller(2000), 48 * time.Hour, false},
		"half":                 {smaller(1000), 0, true},
		"a little":             {smaller(1900), time.Hour, false},
		"a little, for a day":  {smaller(1900), 25 * time.Hour, true},
		"another leader's log": {smaller(2100), 48 * time.Hour, false},
		"sealed somewhere else": {[]commitlog.SegmentInfo{local(0, 150, true), local(150, 250, true)}, 48 * time.Hour,
			false},
	} {
		if got := outgrown(rows, c.local, c.age); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestWhatIsMissingOfALog: only a log without a gap, and of the same history, comes back.
func TestWhatIsMissingOfALog(t *testing.T) {
	t.Parallel()
	rows := []metadata.RemoteSegment{row(0, 10), row(10, 20), row(20, 30)}
	all := tier.Coverage{From: 0, To: 30}
	for name, c := range map[string]struct {
		rows     []metadata.RemoteSegment
		logStart int64
		start    int64
		has      tier.Coverage
		want     int
	}{
		"all":                {rows, 0, 30, all, 3},
		"a part":             {rows, 0, 15, all, 2},
		"deleted":            {rows, 12, 30, all, 2},
		"a gap":              {rows[:2], 0, 30, tier.Coverage{To: 20}, 0},
		"another history":    {rows, 0, 30, tier.Coverage{To: 25}, 0},
		"nothing is there":   {nil, 0, 30, tier.Coverage{}, 0},
		"a gap further down": {rows, 0, 30, tier.Coverage{From: 10, To: 30}, 0},
	} {
		o := replica.Offsets{LogStart: c.logStart, LocalStart: c.start}
		if got := missingRows(c.rows, o, c.has); len(got) != c.want {
			t.Errorf("%s: %d segments", name, len(got))
		}
	}
}

// TestNextUpload: in order, sealed, and wholly below the last stable offset. Where another leader
// sealed its segments elsewhere, the rest of one.
