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
	before *metadata.RemoteSegment  // the live segment before them; nil: there is none
	// unfinished is true if the compacted offset lies above the clean one, as after an election or a restore.
	unfinished bool
}

// Producers choose timestamps. As in Kafka, an old one brings a pass forward. But only the times of uploads, which are
// Postgres', decide how long a pass may wait, and when it is overdue.

// writtenBy returns the time from which the age of row's newest record counts.
func writtenBy(row *metadata.RemoteSegment) time.Time {
	if row.MaxTimestamp < 0 {
		return row.CreatedAt
	}
	return earliest(row.CreatedAt, time.UnixMilli(row.MaxTimestamp))
}

func uploadedAt(row *metadata.RemoteSegment) time.Time { return row.CreatedAt }

// oldEnough returns how many of the dirty segments min.compaction.lag.ms lets go, and when the next one follows. That
// time is zero if all go.
func (b backlog) oldEnough() (n int, next time.Time) {
	lag := config.Milliseconds(b.config.MinCompactionLagMs)
	for i := range b.dirty {
		newest := writtenBy(&b.dirty[i])
		if lag > 0 && b.now.Sub(newest) < lag {
			return i, newest.Add(lag)
		}
	}
	return len(b.dirty), time.Time{}
}

// lagEnds returns when the first dirty record has waited for max.compaction.lag.ms; zero: never. That record counts as
// old as the segment before it, or as its own if that is older.
func (b backlog) lagEnds(timeOf func(*metadata.RemoteSegment) time.Time) time.Time {
	if len(b.dirty) == 0 {
		return time.Time{}
	}
	began := timeOf(&b.dirty[0])
	if b.before != nil {
		began = earliest(began, timeOf(b.before))
	}
	if began.IsZero() {
		return began
	}
	return began.Add(config.Milliseconds(b.config.MaxCompactionLagMs))
}

// dueAt returns when max.compaction.lag.ms makes a pass due, which is no later than the deadline; zero: never.
func (b backlog) dueAt() time.Time { return b.lagEnds(writtenBy) }

// deadline returns from when on the partition is overdue if the pass has to wait; zero: never.
func (b backlog) deadline() time.Time { return b.lagEnds(uploadedAt) }

func (b backlog) isLate() bool { return b.hasCome(b.deadline()) }

func (b backlog) hasCome(t time.Time) bool { return !t.IsZero() && !b.now.Before(t) }

// nextByLag returns the next one of dueAt and the deadline; zero: none is ahead.
func (b backlog) nextByLag() time.Time {
	for _, t := range []time.Time{b.dueAt(), b.deadline()} {
		if !b.hasCome(t) {
			return t
		}
	}
	return time.Time{}
}

// heldBackBy returns what an overdue partition waits for whose pass is not due; empty: it is not overdue. A topic
// cannot be given such lags, but the defaults of the brokers may change.
func (b backlog) heldBackBy() string {
	if b.isLate() && b.config.MinCompactionLagMs > b.config.MaxCompactionLagMs {
		return "min.compaction.lag.ms, which exceeds max.compaction.lag.ms"
	}
	return ""
}

// isDue reports whether a pass is due that can take the first n dirty segments.
func (b backlog) isDue(n int) bool {
	if n == 0 {
		return false
	}
	cleanable, waiting := bytesOf(b.dirty[:n]), bytesOf(b.dirty[n:])
	ratio := float64(cleanable) / float64(max(b.size-waiting, 1))
	isScattered := n >= manySegments && b.size <= replica.SmallLog // larger ones can wait for merges
	return ratio > b.config.MinCleanableDirtyRatio || isScattered || b.unfinished || b.hasCome(b.dueAt())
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
