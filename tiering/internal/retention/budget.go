package retention

import (
	"cmp"
	"slices"

	"varve/metadata"
	"varve/tiering/internal/tier"
)

// The rules of a log directory's space budget. They compare the backlog, which uploads can free, with
// the buffer: the backlog, the local copies and the free space. What other programs and topics without
// uploads use is in neither, so a large volume that others have filled counts as a smaller one.
const (
	// minBacklog is the least for which segments are sealed early, and writers throttled.
	minBacklog = 4 << 20
	// minSegment is the size below which no segment is sealed early.
	minSegment = 32 << 10
	// Active segments may take one part in activeShare of the buffer together, and one in segmentShare each.
	activeShare, segmentShare = 4, 64
	// Writers are throttled when less than one part in throttleShare of the buffer is not backlog.
	// They may then use that rest in throttleSeconds. It shrinks until they are as fast as the uploads.
	throttleShare, throttleSeconds = 4, 10
	// Segments wait for open transactions until they take one part in heldShare of the buffer together.
	heldShare = 8
	// minRate lets transactions end, which uploads may wait for. In bytes per second.
	minRate = 64 << 10
)

// A logUsage has those bytes of one log that can leave the disk.
type logUsage struct {
	partition metadata.TopicPartition
	leading   bool
	copies    int64 // in the bucket
	sealed    int64 // waiting for their upload
	sealedEnd int64 // the offset at which these end
	held      int64 // of the sealed ones, those that wait for a transaction unless their upload is requested
	active    int64 // of the active segment
}

// usage sorts the bytes of a log. has is what allows trimming, tiered the end of all that the bucket has,
// and firstOpen the start of the oldest open transaction. mayUploadOpen is State.MayUploadOpen.
func (h holdings) usage(has tier.Coverage, tiered, firstOpen int64, mayUploadOpen bool) (u logUsage) {
	end := int64(-1)
	for _, c := range h.copies(u.partition, has) {
		u.copies, end = u.copies+c.bytes, c.end
	}
	if !h.Config.Offloads() {
		return u
	}
	for _, s := range h.local {
		switch {
		case !s.Sealed:
			u.active = s.Bytes
		case s.EndOffset <= end:
		case s.EndOffset > firstOpen && !mayUploadOpen:
			return u // it waits for a transaction, and keeps all later ones
		case s.EndOffset <= tiered && !has.Holds(max(s.BaseOffset, h.LogStart), s.EndOffset):
			return u // it waits for a repair
		default:
			u.sealed, u.sealedEnd = u.sealed+s.Bytes, s.EndOffset
			if s.EndOffset > firstOpen {
				u.held += s.Bytes
			}
		}
	}
	return u
}

// A spacePlan says how a log directory stays within its budget.
type spacePlan struct {
	backlog int64                     // bytes
	seal    []metadata.TopicPartition // their active segments
	upload  bool                      // sealed segments of led partitions wait
	lagging bool                      // the backlog is over half of the buffer
	request []logUsage                // followers whose leaders have to upload
	early   []logUsage                // leaders that have to upload although transactions are open
	rate    int64                     // diskspace.Status.Rate
}

// hasPlenty reports whether a directory whose logs have logBytes needs no plan.
func hasPlenty(logBytes, usable int64) bool { return logBytes <= (logBytes+usable)/activeShare }

// planSpace plans for a directory with these logs, which it reorders, and usable free bytes.
func planSpace(logs []logUsage, usable int64) (plan spacePlan) {
	var active, copies, held int64
	for _, l := range logs {
		active, copies, held = active+l.active, copies+l.copies, held+l.held
		plan.backlog += l.active + l.sealed
		plan.upload = plan.upload || l.leading && l.sealed > l.held
	}
	buffer := plan.backlog + copies + usable
	plan.lagging = plan.backlog > buffer/2

	for _, l := range logs {
		if l.leading && l.held > 0 && (plan.lagging || held > buffer/heldShare) {
			plan.early = append(plan.early, l)
			plan.upload = true
		}
	}

	slices.SortFunc(logs, func(a, b logUsage) int { return cmp.Compare(b.active, a.active) })
	for _, l := range logs {
		if l.active < minSegment ||
			active <= max(buffer/activeShare, minBacklog) && l.active <= max(buffer/segmentShare, minBacklog) {
			break
		}
		plan.seal = append(plan.seal, l.partition)
		active -= l.active
	}

	// Leaders with disks of the same size seal in time by themselves. Requests would only cut their
	// segments smaller, so they come late.
	slices.SortFunc(logs, func(a, b logUsage) int { return cmp.Compare(b.sealed, a.sealed) })
	excess := plan.backlog - buffer/3
	for _, l := range logs {
		if plan.lagging && excess > 0 && !l.leading && l.sealed >= minSegment {
			plan.request = append(plan.request, l)
			excess -= l.sealed
		}
	}

	// What stays in active segments is not on its way to the bucket: nobody waits for that.
	if rest := copies + usable; rest < buffer/throttleShare && plan.backlog-active > minBacklog {
		plan.rate = max(rest/throttleSeconds, minRate)
	}
	return plan
}
