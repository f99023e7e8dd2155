package retention

import (
	"cmp"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// holdings is all that retention decides about: one partition's segments in both tiers, as of one
// moment.
type holdings struct {
	now      time.Time // Postgres'; zero: not known, and nothing is old
	Config   *config.Topic
	LogStart int64
	Stable   int64 // nothing at or above it is deleted: the last stable offset, or what a share group needs
	thinned  int64 // local segments that begin below it may lack records (commitlog.Log.Thinned)
	local    []commitlog.SegmentInfo
	Remote   []metadata.RemoteSegment

	compacted int64 // local records below it are not served (commitlog.Log.RemoteCompacted)
}

// A plan says which segments go, and why.
type plan struct {
	LogStart int64  // the new log start, at least the old one
	Doom     []span // segments that are live in the bucket and wholly below logStart, by offset
	reason   string // one of retention's (metadata.ReasonAge), perhaps with metadata.OfCompacted
	newest   int64  // the greatest timestamp of the records that go, ms; -1: unknown
	// future is a segment that would go for its age if it had no record that is stamped later than
	// now. nil: there is none in the way.
	future *span
}

// needsEntry reports whether records go of which no doomed segment tells. The bucket never gets
// them, or gets them later and dooms them for the log start. Only an entry in the ledger can say
// why they went.
func (v plan) needsEntry() bool {
	return len(v.Doom) == 0 || v.Doom[len(v.Doom)-1].end < v.LogStart
}

// Decide applies retention to both tiers together.
func Decide(h holdings) plan {
	v := h.planLog()
	if manifest.IsCopy(h.Remote, 0) {
		v.reason += metadata.OfCompacted
	}
	return v
}

// loadDue sets h.Remote to an outline of live that has the real rows up to the first which stays.
func (h *holdings) loadDue(live *manifest.Index, load manifest.PageLoader) (err error) {
	for exact := 0; exact < live.Count; {
		if h.Remote, exact, err = live.Prefix(load, 2*exact+1); err != nil || len(Decide(*h).Doom) < exact {
			break
		}
	}
	return err
}

// planLog is decide without the note that the segments are of a copy.
func (h holdings) planLog() plan {
	if !h.whole() {
		return h.planJoined()
	}

	// Compaction has made the segments on the disk smaller than those in the bucket. It is the
	// log that counts, and its copy follows.
	copied := h.Remote
	h.Remote = nil
	v := h.planJoined()
	for i := range copied {
		if copied[i].EndOffset <= v.LogStart {
			v.Doom = append(v.Doom, remoteSpan(&copied[i]))
		}
	}
	return v
}

// whole reports whether the bucket has only a copy of the log, all of which is on the disk.
func (h holdings) whole() bool {
	return (h.Config.RemoteCopy || manifest.IsCopy(h.Remote, 0)) && len(h.local) > 0 &&
		h.local[0].BaseOffset <= h.LogStart
}

// planJoined takes what both tiers have for one log. Whole segments go, from the old end on, while they
// are older than the topic keeps, or all together larger.
func (h holdings) planJoined() plan {
	v := plan{LogStart: h.LogStart, reason: metadata.ReasonLogStart, newest: -1}
	tiered := manifest.TieredEnd(h.Remote)
	spans := h.spans(tiered)

	// The size of a partition is that of both tiers. The active segment counts, though
	// it never goes.
	total := h.active(tiered)
	for _, s := range spans {
		total += s.bytes
	}

	for _, s := range spans {
		reason := h.expired(s, total)

		// A record from the future keeps its segment, and so everything behind it.
		if reason == "" && h.misdated(s) {
			v.future = &s
		}

		// Only the old end of a log may go. Behind a segment that stays, a deletion
		// would leave a gap.
		if reason == "" || s.end > h.Stable {
			return v
		}

		if s.end > v.LogStart {
			v.LogStart = s.end
			v.reason = reason
		}
		if s.remote {
			v.Doom = append(v.Doom, s)
		}
		v.newest = max(v.newest, s.maxTimestamp)
		total -= s.bytes
	}

	// A record from the future may also keep the active segment from being sealed.
	if n := len(h.local); n > 0 && !h.local[n-1].Sealed && h.misdated(spanOf(h.local[n-1])) {
		active := spanOf(h.local[n-1])
		v.future = &active
	}
	return v
}

// keepsOldest returns true if the oldest of the live segments stays, so that decide would find
// nothing to do or to tell. That is so in nearly every pass, and spares unpacking the other rows.
// h.remote must be empty.
func (h holdings) keepsOldest(live *manifest.Index) bool {
	if live.Count == 0 || live.Copied || h.Config.RemoteCopy { // a copy follows its log on the disk
		return false
	}
	if len(h.local) > 0 && len(live.PassedGaps(h.local[0].BaseOffset, h.LogStart)) > 0 {
		return false
	}

	total := live.LogBytes + h.active(live.To)
	for _, s := range h.spans(live.To) {
		total += s.bytes
	}
	s := remoteSpan(&live.Oldest)
	return h.expired(s, total) == "" && !h.misdated(s)
}

// A span is one segment. If it is in both tiers, the one in the bucket counts.
type span struct {
	base, end    int64
	bytes        int64
	maxTimestamp int64 // ms, -1: unknown
	written      time.Time
	remote       bool
	Id           uuid.UUID
}

// spanOf returns the span of a local segment of which nothing is in the bucket.
func spanOf(s commitlog.SegmentInfo) span {
	return span{base: s.BaseOffset, end: s.EndOffset, bytes: s.Bytes, maxTimestamp: s.MaxTimestamp, written: s.Modified}
}

// remoteSpan returns the span of a live segment. One without timestamps is as old as its CreatedAt,
// which an erasure of all its records hands on to the new segment.
func remoteSpan(s *metadata.RemoteSegment) span {
	written := s.ChangedAt
	if s.MaxTimestamp < 0 && !s.CreatedAt.IsZero() {
		written = s.CreatedAt
	}
	return span{s.BaseOffset, s.EndOffset, s.LogBytes, s.MaxTimestamp, written, true, s.ID}
}

// spans lists the segments by offset, each once, without the active one. tiered is where the
// bucket's segments end. Another leader may have sealed its segments at other offsets, so that the
// bucket has only a part of a local one: that has no size then (beyond), or its bytes would count
// twice and history would go early.
func (h holdings) spans(tiered int64) []span {
	var out []span
	for i := range h.Remote {
		out = append(out, remoteSpan(&h.Remote[i]))
	}
	if passed := h.passedSpans(); len(passed) > 0 {
		out = append(out, passed...)
		slices.SortFunc(out, func(a, b span) int { return cmp.Compare(a.base, b.base) })
	}
	for _, s := range h.local {
		if s.Sealed && s.EndOffset > tiered {
			local := spanOf(s)
			local.bytes = beyond(s, tiered)
			out = append(out, local)
		}
	}
	return out
}

// passedSpans lists what the local segments have of passed gaps. A part of a segment has no size,
// as in spans.
func (h holdings) passedSpans() (out []span) {
	if len(h.local) == 0 {
		return nil
	}
	for _, part := range manifest.PassedParts(h.local, manifest.PassedGaps(h.Remote, h.local[0].BaseOffset, h.LogStart),
		h.LogStart) {
		s := spanOf(part.Segment)
		if part.Gap != (manifest.Gap{From: s.base, To: s.end}) {
			s.base = part.From
			s.end = part.To
			s.bytes = 0
		}
		out = append(out, s)
	}
	return out
}

// beyond is the size of a local segment if nothing of it is in the bucket, else 0.
func beyond(s commitlog.SegmentInfo, tiered int64) int64 {
	if s.BaseOffset < tiered {
		return 0
	}
	return s.Bytes
}

// expired returns why a segment goes, "" if it stays. total is the size of what has not gone yet,
// this segment and the active one included.
func (h holdings) expired(s span, total int64) string {
	switch c := h.Config; {
	case s.end <= h.LogStart:
		return metadata.ReasonLogStart
	case !c.CleanupDelete:
		return ""
	case c.RetentionMs >= 0 && h.age(s.maxTimestamp, s.written) > config.Milliseconds(c.RetentionMs):
		return metadata.ReasonAge
	// As in Kafka, what is left has to have retention.bytes at least.
	case c.RetentionBytes >= 0 && total-s.bytes >= c.RetentionBytes:
		return metadata.ReasonSize
	}
	return ""
}

// misdated reports whether a segment has a record that is stamped later than now, but was written
// so long ago that it would go for its age.
func (h holdings) misdated(s span) bool {
	c := h.Config
	return c.CleanupDelete && c.RetentionMs >= 0 && h.age(s.maxTimestamp, s.written) < 0 &&
		h.age(-1, s.written) > config.Milliseconds(c.RetentionMs)
}

// active is the size of the active segment, which counts and never goes.
func (h holdings) active(tiered int64) int64 {
	if n := len(h.local); n > 0 && !h.local[n-1].Sealed {
		return beyond(h.local[n-1], tiered)
	}
	return 0
}

// age is how long ago the newest record of a segment was stamped, or without records the segment
// was written; 0 while the time is not known.
func (h holdings) age(maxTimestamp int64, written time.Time) time.Duration {
	if h.now.IsZero() {
		return 0
	}
	if maxTimestamp >= 0 {
		written = time.UnixMilli(maxTimestamp)
	}
	return h.now.Sub(written)
}

// expiredActive reports whether all that the active segment has is older than the topic keeps.
func (h holdings) expiredActive() bool {
	c := h.Config
	n := len(h.local)
	if !c.CleanupDelete || c.RetentionMs < 0 || n == 0 || h.local[n-1].Bytes == 0 {
		return false
	}
	s := h.local[n-1]
	return h.age(s.MaxTimestamp, s.Modified) > config.Milliseconds(c.RetentionMs)
}
