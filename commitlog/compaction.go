package commitlog

import (
	"time"

	"varve/commitlog/record"
)

// Compaction is the configuration of a log's compaction, resolved from the topic's. Nobody compacts
// a log whose topic does not ask for it: that is the caller's to know.
type Compaction struct {
	MinDirtyRatio   float64       // min.cleanable.dirty.ratio
	MinLag          time.Duration // min.compaction.lag.ms
	MaxLag          time.Duration // max.compaction.lag.ms
	DeleteRetention time.Duration // delete.retention.ms
	// UploadTime is how long a segment is left alone after it was sealed, so that it reaches the
	// bucket with all of its records. 0: there is no bucket. Logs of less than UploadBytes do not
	// wait.
	UploadTime  time.Duration
	UploadBytes int64
}

// manySegments is how many segments are compacted together at the latest if there is a bucket.
// Quiet segments are sealed to be uploaded, and would be as many as hours have passed.
const manySegments = 50

// Dirty says what compaction would read of a log, [From, To), and how urgent it is.
type Dirty struct {
	From, To int64   // offsets: From ends what was compacted before; To is a segment's base
	Bytes    int64   // of the segments that hold [From, To)
	Ratio    float64 // Bytes to all bytes below To
	// Due is true if the ratio is above the topic's, if a record is older than
	// max.compaction.lag.ms, or if there are manySegments. It never is while the log moves to
	// another directory, or somebody holds or delays compaction.
	Due bool
}

// Dirty looks what there is to compact below stable, the last stable offset, at now.
func (l *Log) Dirty(stable int64, now time.Time) Dirty { return l.DirtyByClocks(stable, now, now) }

// DirtyByClocks is Dirty for a caller that does not trust this machine's clock with the age of
// records. That clock shows own, and only tells how long ago a segment was sealed. If now is zero,
// nobody knows the time, and no record counts as old.
func (l *Log) DirtyByClocks(stable int64, own, now time.Time) Dirty {
	v := l.view.Load()
	cfg := l.cfg.Load().Compaction
	d := Dirty{From: max(l.compacted.Load(), l.storedStart(v))}
	d.To = d.From
	if limit := l.compactBelow.Load(); limit != nil {
		stable = min(stable, *limit)
	}

	uploadTime := cfg.UploadTime
	if uploadTime > 0 && l.Size() < cfg.UploadBytes {
		uploadTime = 0
	}

	clean := int64(0)
	overdue := false
	segments := 0
	for i, s := range v.segments[:len(v.segments)-1] {
		end := v.endOf(i)
		if end <= l.LogStart() { // it waits for its upload, and no pass makes it smaller
			continue
		}
		if end <= d.From {
			clean += s.bytes()
			continue
		}

		// Records above the last stable offset may still be aborted or truncated. They must not
		// remove older records of their keys.
		young := cfg.MinLag > 0 && now.Sub(s.writtenBy()) < cfg.MinLag ||
			uploadTime > 0 && own.Sub(v.segments[i+1].w.created) < uploadTime
		if young || end > stable || end > l.Durable() || !s.sealedOnDisk() {
			break
		}
		d.To = end
		d.Bytes += s.bytes()
		segments++
		overdue = overdue || cfg.MaxLag > 0 && olderThan(s, now.Add(-cfg.MaxLag))
	}

	if d.Bytes > 0 {
		d.Ratio = float64(d.Bytes) / float64(clean+d.Bytes)
	}
	many := cfg.UploadTime > 0 && segments >= manySegments
	waits := l.leaving.Load() || l.held.Load() || own.UnixMilli() < l.delayed.Load()
	d.Due = d.Bytes > 0 && (d.Ratio > cfg.MinDirtyRatio || overdue || many) && !waits
	return d
}

// DelayCompaction keeps the log from being due before until, by this machine's clock. It takes the
// place of an earlier delay: the zero time ends that.
func (l *Log) DelayCompaction(until time.Time) { l.delayed.Store(until.UnixMilli()) }

// writtenBy returns the time from which the age of the newest record counts. A timestamp from the
// future must not keep compaction from a segment, and all later ones.
func (s *segment) writtenBy() time.Time {
	ms := s.modified.Load()
	if newest := s.maxTs.Load(); newest >= 0 {
		ms = min(ms, newest)
	}
	return time.UnixMilli(ms)
}

// olderThan reports whether the first batch of a sealed segment was appended before t, or has a
// timestamp from before t.
func olderThan(s *segment, t time.Time) bool {
	if s.size() < record.HeaderSize {
		return false
	}
	appended := s.w.firstAppend
	if appended.IsZero() { // the segment was opened or rewritten since
		appended = time.UnixMilli(s.modified.Load())
	}
	if appended.Before(t) {
		return true
	}

	b, err := s.readBatch(0, record.HeaderSize)
	return err == nil && b.MaxTimestamp() >= 0 && time.UnixMilli(b.MaxTimestamp()).Before(t)
}

// groups splits the segments to compact into runs, each of which becomes one: they fit into
// segment.bytes and the offsets of an index together.
func groups(segments []*segment, ends []int64, maxBytes int64) [][]*segment {
	var out [][]*segment
	for len(segments) > 0 {
		n := 1
		bytes := segments[0].bytes()
		for n < len(segments) && bytes+segments[n].bytes() <= maxBytes &&
			ends[n]-segments[0].base <= maxRelativeOffset {
			bytes += segments[n].bytes()
			n++
		}
		out = append(out, segments[:n:n])
		segments = segments[n:]
		ends = ends[n:]
	}
	return out
}

// maxRelativeOffset bounds the offsets of a segment: an index counts them in 31 bits.
const maxRelativeOffset = 1<<31 - 1
