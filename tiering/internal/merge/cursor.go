package merge

import (
	"math"
	"slices"
	"time"

	"varve/metadata"
)

// A mergeCursor says how far the segments of a partition are merged. Postgres stores it as JSON. The zero value, and
// any earlier one, cost only a longer scan.
type mergeCursor struct {
	// From has for each length of window the offset below which nothing is left to merge, and Scanned the time of its
	// last scan, in Unix seconds.
	From    [levels]int64 `json:"from"`
	Scanned [levels]int64 `json:"scanned"`
	// Largest and Retention are the strictest rules with which segments were passed.
	Largest   int64         `json:"largest"`
	Retention time.Duration `json:"retention"`
	Blocked   blockedRange  `json:"blocked"`
	// Compressed is the offset below which no segment waits for its deferred compression, unless it is blocked.
	Compressed int64 `json:"compressed,omitempty"`
}

// A blockedRange has the segments that were passed because they are damaged, or shared with a fork. A fork shares a
// prefix of the log, so one that lets go frees the first of them or the last, if any.
type blockedRange struct {
	From     int64 `json:"from"`      // where the first run with one begins
	FirstEnd int64 `json:"first_end"` // 0: there are none
	LastEnd  int64 `json:"last_end"`
}

// add notes a segment of a run that begins at from.
func (b *blockedRange) add(from int64, s *metadata.RemoteSegment) {
	if b.FirstEnd == 0 {
		b.From, b.FirstEnd = from, s.EndOffset
	}
	*b = blockedRange{min(b.From, from), min(b.FirstEnd, s.EndOffset), max(b.LastEnd, s.EndOffset)}
}

// unblock moves c back to the blocked segments.
func (c *mergeCursor) unblock() {
	for level := range levels {
		c.From[level], c.Scanned[level] = min(c.From[level], c.Blocked.From), 0
	}
	c.Compressed = min(c.Compressed, c.Blocked.From)
	c.Blocked = blockedRange{}
}

// A mergeScan is one walk over a partition's segments, from its cursor to the end.
type mergeScan struct {
	mergeRules
	cursor mergeCursor
	level  int           // of the longest window that it plans with
	at     int64         // where the next segments begin
	open   [levels]int64 // the cursor stays at these offsets
}

// newMergeScan begins a scan that moves c up to offset limit at most. Windows longer than a day take part 16 times in
// their length, so a row is read a bounded number of times.
func newMergeScan(c mergeCursor, r mergeRules, limit int64) mergeScan {
	retention := r.retention
	if retention < 0 {
		retention = math.MaxInt64
	}
	if r.largest > c.Largest+c.Largest/4 || retention > c.Retention { // the disks of brokers differ a little
		c = mergeCursor{Largest: r.largest}
	}
	c.Largest, c.Retention = min(c.Largest, r.largest), retention

	s := mergeScan{mergeRules: r, cursor: c}
	for level := range levels {
		s.open[level] = limit
		if window := windowAt(level); r.allows(window) && r.now.Sub(time.Unix(c.Scanned[level], 0)) >= window/shares {
			s.level = level
		}
	}
	s.at = slices.Min(c.From[:s.level+1])
	return s
}

// next returns the runs to merge of rows, the segments from s.at on, and the scan after these merges. followed says
// that more segments may come.
func (s mergeScan) next(rows []metadata.RemoteSegment, followed bool) ([][]metadata.RemoteSegment, mergeScan) {
	runs, from := s.plan(rows, s.level, followed), s.cursor.From[0]
	if len(rows) > 0 {
		s.at = rows[len(rows)-1].EndOffset
	}
	for level := range s.level + 1 {
		s.cursor.From[level] = max(s.cursor.From[level], min(s.open[level], s.at))
		if level > 0 && !followed {
			s.cursor.Scanned[level] = s.now.Unix()
		}
	}

	// A leftover is rewritten as the cursor passes it: only once, even if the store ignores the class.
	planned := runs
	for i := range rows {
		row := &rows[i]
		for len(planned) > 0 && planned[0][len(planned[0])-1].EndOffset <= row.BaseOffset {
			planned = planned[1:]
		}
		inRun := len(planned) > 0 && planned[0][0].BaseOffset <= row.BaseOffset
		if !inRun && row.BaseOffset >= from && row.EndOffset <= s.cursor.From[0] && s.isLeftover(rows[i:i+1]) {
			runs = append(runs, rows[i:i+1])
		}
	}
	return runs, s
}

// hold keeps the cursor of a level from passing part, unless it has. Longer windows need only the small segments.
func (s *mergeScan) hold(level int, part []metadata.RemoteSegment) {
	for i := range part {
		if part[i].EndOffset > s.cursor.From[level] && (level == 0 || s.isSmall(part[i].LogBytes)) {
			s.open[level] = min(s.open[level], part[i].BaseOffset)
			return
		}
	}
}
