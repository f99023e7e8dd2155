package compact

import (
	"slices"
	"time"

	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
)

// A backlog is what there is to compact of a partition. Its methods are pure.
type backlog struct {
	now    time.Time
	config *config.Topic
	size   int64                    // of all live segments, in bytes
	dirty  []metadata.RemoteSegment // the live segments behind the clean offset
	// beganMs is about when the first dirty record was written: the greatest timestamp of the segment before, or else
	// that of its own. Negative: unknown.
	beganMs int64
	// unfinished is true if the compacted offset lies above the clean one, as after an election or a restore.
	unfinished bool
}

// oldEnough returns how many of the dirty segments min.compaction.lag.ms lets go, and when the next one follows. That
// time is zero if all go.
func (b backlog) oldEnough() (n int, next time.Time) {
	lag := config.Milliseconds(b.config.MinCompactionLagMs)
	for i := range b.dirty {
		newest := time.UnixMilli(b.dirty[i].MaxTimestamp)
		if lag > 0 && b.now.Sub(newest) < lag {
			return i, newest.Add(lag)
		}
	}
	return len(b.dirty), time.Time{}
}

// deadline returns when the first dirty record has waited for max.compaction.lag.ms; zero: never.
func (b backlog) deadline() time.Time {
	if len(b.dirty) == 0 || b.beganMs < 0 {
		return time.Time{}
	}
	return time.UnixMilli(b.beganMs).Add(config.Milliseconds(b.config.MaxCompactionLagMs))
}

func (b backlog) isLate() bool {
	deadline := b.deadline()
	return !deadline.IsZero() && !b.now.Before(deadline)
}

// isDue reports whether a pass is due that can take the first n dirty segments.
func (b backlog) isDue(n int) bool {
	if n == 0 {
		return false
	}
	cleanable, waiting := bytesOf(b.dirty[:n]), bytesOf(b.dirty[n:])
	ratio := float64(cleanable) / float64(max(b.size-waiting, 1))
	isScattered := n >= manySegments && b.size <= replica.SmallLog // larger ones can wait for merges
	return ratio > b.config.MinCleanableDirtyRatio || isScattered || b.unfinished || b.isLate()
}

// mayWaitFor reports whether a dirty segment is young enough to wait for a table, or for the tail of a broker.
func (b backlog) mayWaitFor(row *metadata.RemoteSegment) bool { return b.now.Sub(row.ChangedAt) < day }

// lastOfCopy returns how many dirty segments a pass has to take to have all of an old copy. Any of these may lack
// records in favour of those in the last.
func (b backlog) lastOfCopy() int {
	for i, row := range slices.Backward(b.dirty) {
		if row.IsOfCopy() {
			return i + 1
		}
	}
	return 0
}

func bytesOf(rows []metadata.RemoteSegment) (bytes int64) {
	for i := range rows {
		bytes += rows[i].LogBytes
	}
	return bytes
}

// earliest returns the earlier one of two times, of which zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
