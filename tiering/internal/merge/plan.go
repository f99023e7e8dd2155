package merge

import (
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// A quiet partition fills the bucket with small segments: one with a record an hour has 8,760 of
// them after a year. So runs of neighbours are merged into one segment each. Windows say which, and
// keep three promises:
//
//   - A byte is written again once for each length of window at most: 1, 16, 256 and 4096 days. It
//     is never merged again once its segment has over a quarter of the size of a whole one.
//   - Retention deletes a record a sixteenth of retention.ms later at most than it would have, for
//     a merged segment goes when its newest record is due.
//   - What is merged has been live for a day. Nobody uploads it again or replaces it any more.
const (
	day    = 24 * time.Hour
	shares = tier.MergeShares
	levels = 4 // lengths of windows
	// minParts is how many segments are worth a merged one. maxParts bounds how many one
	// transaction replaces: elections wait for it.
	minParts, maxParts = tier.MinMergeInputs, 500
	// settledFor is for how long a segment has been live when it is merged.
	settledFor = day
)

// mergeRules are what a mergeScan goes by, for one partition.
type mergeRules struct {
	now       time.Time     // Postgres'
	logStart  int64         // consumers read from there on
	retention time.Duration // of retention.ms; negative: for ever
	largest   int64         // how many bytes a merged segment may have
	// unfit are segments that must stay as they are, because they are damaged for example.
	unfit func(uuid.UUID) bool
	// lacksClass reports whether a segment may have waited for a merge to give it a cold class.
	lacksClass func(*metadata.RemoteSegment) bool
}

// windowAt returns the length of the windows of a level.
func windowAt(level int) time.Duration {
	return [levels]time.Duration{day, shares * day, shares * shares * day, shares * shares * shares * day}[level]
}

// allows reports whether a window is short enough for the topic's retention.
func (r mergeRules) allows(window time.Duration) bool {
	return r.retention < 0 || window <= r.retention/shares
}

// plan returns the runs of rows that are to be merged, with the windows of a level. followed
// says that the partition has more segments behind rows.
//
// plan divides rows into parts. The segments of a part are fit, have no gap between them, and have
// their newest records in the same window. plan tries shorter windows, down to a day, for a part
// that is not complete or has more than maxParts segments.
// It holds the cursor at the parts that a later scan has to see again.
func (s *mergeScan) plan(rows []metadata.RemoteSegment, level int, followed bool) (runs [][]metadata.RemoteSegment) {
	window := windowAt(level)
	if level == 0 { // a longer window may have read days that are done
		rows = rows[manifest.SegmentOf(rows, s.cursor.From[0]):]
	}
	for from, to := 0, 0; from < len(rows); from = to {
		to = from + 1
		if first := &rows[from]; !s.fit(first) {
			if s.mayRewrite(first) && s.isYoung(*first) { // a producer's clock may be a little ahead
				for shorter := range level + 1 {
					s.hold(shorter, rows[from:to])
				}
			}
			continue
		}
		for to < len(rows) && s.fit(&rows[to]) && rows[to].BaseOffset == rows[to-1].EndOffset &&
			windowOf(&rows[to], window) == windowOf(&rows[from], window) {
			to++
		}

		part := rows[from:to]
		more := followed || to < len(rows)
		switch complete := s.complete(part, window, more); {
		case s.due(part, window):
			// Retention deletes the part soon, so it stays as it is.
		case level > 0 && (len(part) > maxParts || !complete):
			shorter := s.plan(part, level-1, more)
			if runs = append(runs, shorter...); !complete || len(shorter) > 0 {
				s.hold(level, part)
			}
		case complete:
			runs = append(runs, s.pack(part)...)
		case s.now.Sub(part[0].ChangedAt) > tier.MergeDelay: // the timestamps stand still, and the window stays open
			young := slices.IndexFunc(part, s.isYoung)
			runs = append(runs, s.pack(part[:young])...)
			s.hold(level, part[young:])
		default:
			s.hold(level, part)
		}
	}
	return runs
}

func (r mergeRules) isYoung(s metadata.RemoteSegment) bool {
	return r.now.Sub(s.ChangedAt) < settledFor
}

// isLeftover reports whether a single segment, which no merge takes, is to be rewritten for its class.
func (r mergeRules) isLeftover(one []metadata.RemoteSegment) bool {
	return r.mayRewrite(&one[0]) && !r.isYoung(one[0]) && !r.due(one, day) && r.lacksClass(&one[0])
}

// windowOf returns the number of the window that has the newest record of a segment.
func windowOf(s *metadata.RemoteSegment, window time.Duration) int64 {
	return s.MaxTimestamp / window.Milliseconds()
}

// fit reports whether a segment may become part of a merged one. Its age has to be known.
func (r mergeRules) fit(s *metadata.RemoteSegment) bool {
	return s.MaxTimestamp >= 0 && s.MaxTimestamp <= r.now.UnixMilli() && r.mayRewrite(s)
}

func (r mergeRules) mayRewrite(s *metadata.RemoteSegment) bool {
	switch {
	case s.Reason == metadata.CopyOfCompacted: // it counts only together with the others of its copy
		return false
	case s.Shares != nil: // its bytes are in the bucket for another topic, too
		return false
	case s.IsCold(): // reading it and deleting it early would cost more than a merge saves
		return false
	case s.BaseOffset < r.logStart: // some of its records are deleted, and must not stay for longer
		return false
	}
	return !r.unfit(s.ID)
}

// due reports whether retention deletes segments so soon that merging them is not worth it.
func (r mergeRules) due(part []metadata.RemoteSegment, window time.Duration) bool {
	newest := int64(0)
	for i := range part {
		newest = max(newest, part[i].MaxTimestamp)
	}
	return r.retention >= 0 && r.now.Sub(time.UnixMilli(newest)) > r.retention-window
}

// complete reports whether all segments of a window are settled, and no others will follow: there
// is one of another window behind them, or none has come for as long as the window lasts.
func (r mergeRules) complete(part []metadata.RemoteSegment, window time.Duration, followed bool) bool {
	youngest := part[0].ChangedAt
	for i := range part {
		if part[i].ChangedAt.After(youngest) {
			youngest = part[i].ChangedAt
		}
	}
	age := r.now.Sub(youngest)
	return age >= settledFor && (followed || age >= window)
}

// isSmall reports whether a segment of so many bytes is worth merging.
func (r mergeRules) isSmall(bytes int64) bool { return bytes <= r.largest/minParts }

// pack cuts the segments of a window into runs that make a segment each. Large ones stay as they
// are.
func (r mergeRules) pack(part []metadata.RemoteSegment) (runs [][]metadata.RemoteSegment) {
	for from, to := 0, 0; from < len(part); from = max(to, from+1) {
		bytes := int64(0)
		for to = from; to < len(part) && to-from < maxParts && r.isSmall(part[to].LogBytes) &&
			bytes+part[to].LogBytes <= r.largest && part[to].EndOffset-part[from].BaseOffset <= math.MaxInt32; to++ {
			bytes += part[to].LogBytes // indexes have 32 bits for an offset
		}
		if to-from >= minParts {
			runs = append(runs, part[from:to])
		}
	}
	return runs
}
