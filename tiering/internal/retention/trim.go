package retention

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"varve/commitlog"
	"varve/internal/config"
	"varve/replica"
	"varve/tiering/internal/tier"
)

// A Trimmer drops local segments. One goroutine calls TrimPass.
type Trimmer struct {
	*tier.State
	LastCopies lastCopies
	stays      stays
	compacted  compactedOffsets

	relieving sync.Mutex // held during a pass of Relieve, before Trimming; guards what follows
	dirs      map[string]*dirState
	dropped   map[string]time.Time // when withheld segments last left a log directory early
}

// NewTrimmer returns the Trimmer of a broker.
func NewTrimmer(s *tier.State) *Trimmer {
	return &Trimmer{State: s, dirs: map[string]*dirState{}, dropped: map[string]time.Time{}}
}

// TrimPass drops local segments of every replica here: those below the log start that are not kept
// for a restore, and those that the bucket has and local retention does not keep. It asks neither
// the bucket nor Postgres, so that the disk does not fill up while these are away.
func (t *Trimmer) TrimPass() (failed error) {
	t.Config.Partitions.All(func(p *replica.Partition) {
		// Kafka Streams deletes all records twice a minute. Each segment that is sealed for it
		// would cost an upload, or stay on the disk.
		minAge := time.Duration(0)
		if c := p.Config(); t.UploadsRemoved(c) || t.isWithheld(c) {
			minAge = t.Config.RetentionInterval
		}
		sealing := sealDeleted(p, minAge)
		if sealing == nil && p.Log().Sealed() == 0 {
			return
		}
		t.limitWaiting(p)
		t.LimitWithheld(p)

		// disown takes the same lock before it gives up segments. So no local copy goes
		// because of a segment that is leaving the bucket.
		t.Trimming.Lock()
		h := t.LocalHoldings(p)
		has := t.Covered(p)

		// A standby of Postgres that takes over may not know of the newest segments.
		// Their local copies stay until it does.
		has.To = min(has.To, max(has.Settled, t.compacted.settled(p, t.Config.StandbyLag, time.Now())))
		err := errors.Join(sealing, t.trim(p, max(t.droppable(p), h.TrimTo(has))))
		t.Trimming.Unlock()

		if err != nil {
			failed = err
			t.Metrics.Errors.WithLabelValues("trim").Inc()
			t.Log.Warn("local segments could not be dropped; it will be tried again", "topic", p.Topic(), "partition",
				p.Key().Partition, "error", err)
		}
	})
	t.compacted.endPass()
	return failed
}

// sealDeleted seals the active segment if all that it has is below the log start, and its first
// record came more than minAge ago. Only a sealed segment can go, and nothing else seals it for a
// follower of a topic that has fallen silent.
func sealDeleted(p *replica.Partition, minAge time.Duration) error {
	l := p.Log()
	if end := l.End(); l.LogStart() < end || l.FirstSegment() == end {
		return nil
	}
	if err := p.RollIfDue(time.Now(), minAge); err != nil {
		return fmt.Errorf("sealing a deleted segment: %w", err)
	}
	return nil
}

// LocalHoldings returns p's local segments, and what else decides which of them go.
func (t *Trimmer) LocalHoldings(p tier.Partition) holdings {
	return holdings{now: t.Now(), Config: p.Config(), LogStart: p.Offsets().LogStart, local: p.Log().Segments(),
		thinned: p.Log().Thinned(), compacted: p.Log().RemoteCompacted()}
}

// Covered returns which part of p's log is known to be in the bucket with the same records, and
// sound as far as anybody knows. In a new leader epoch that is nothing until Postgres was asked
// again, nor while the database is refused, nor as long as the bucket has the copy of a compacted
// log.
func (t *Trimmer) Covered(p tier.Partition) tier.Coverage {
	c := t.Coverages.Get(p.Key()).BeforeGap()
	if c.Since != p.LeaderEpoch() || c.Copied || t.Config.Refused() {
		return tier.Coverage{}
	}
	if l := p.Log(); l.Thinned() > l.FirstSegment() && c.Seam.Thinned != l.Thinned() { // see tier.Seam
		return tier.Coverage{}
	}
	return t.LastCopies.limit(p.Key(), c.SharedWith(p.Log().Epochs()))
}

// TrimTo returns the offset below which the broker may delete local segments, 0 if it keeps all.
//
// Segments go oldest first, and the first one that has to stay keeps all later ones. A segment goes
// only if it is sealed, and the bucket has its records from the log start on. It must also be older
// than local.retention.ms, or leave at least local.retention.bytes on the disk when it goes, unless it
// is compacted in the bucket.
//
// Segments that were compacted on the disk go all together. One that stayed might lack the tombstone of a value
// that the bucket has.
func (h holdings) TrimTo(has tier.Coverage) int64 {
	if !h.Config.RemoteStorage {
		return 0
	}
	total := int64(0)
	for _, s := range h.local {
		total += s.Bytes
	}

	to := int64(0)
	for _, s := range h.local {
		if !h.isCovered(s, has) {
			break
		}

		old := h.Config.LocalRetentionMs >= 0 &&
			h.age(s.MaxTimestamp, s.Modified) > config.Milliseconds(h.Config.LocalRetentionMs)
		much := h.Config.LocalRetentionBytes >= 0 && total-s.Bytes >= h.Config.LocalRetentionBytes
		if !old && !much && s.EndOffset > h.compacted {
			break
		}
		if s.EndOffset >= max(h.thinned, has.Seam.From) {
			to = s.EndOffset
		}
		total -= s.Bytes
	}
	return to
}

// isCovered reports whether s is sealed, and the bucket has all that is served of it. Below the compacted offset no
// disk can fill a gap, so none waits for that.
func (h holdings) isCovered(s commitlog.SegmentInfo, has tier.Coverage) bool {
	return s.Sealed && has.Holds(max(s.BaseOffset, h.LogStart, h.compacted), s.EndOffset)
}

// trim drops the local segments of a partition that end at or below offset.
func (t *Trimmer) trim(p *replica.Partition, offset int64) error {
	if l := p.Log(); l.Sealed() == 0 || offset <= l.FirstSegment() {
		return nil
	}
	n, size, err := p.Trim(offset)
	if err != nil {
		return fmt.Errorf("trimming local segments below %d: %w", offset, err)
	}
	t.Metrics.Trimmed(n, size)
	return nil
}

// UpdateFollower finds out what the bucket has of a follower's log, if that would allow to trim the
// log further than what is known.
func (t *Trimmer) UpdateFollower(ctx context.Context, p tier.Partition) error {
	if p.Log().Sealed() == 0 || !p.Config().RemoteStorage {
		return nil
	}

	epoch := p.LeaderEpoch()
	h := t.LocalHoldings(p)
	if t.LowOnSpace.Load() { // the disk is nearly full, and relieve trims all that it can
		config := *h.Config
		config.LocalRetentionBytes = 0
		h.Config = &config
	}

	// Postgres and the bucket are asked only if the answer may free some disk space.
	// Otherwise each pass would ask for every follower.
	has := t.Covered(p)
	if h.TrimTo(everything) <= max(min(has.To, has.Settled), p.Log().FirstSegment()) {
		return nil
	}
	return t.loadCoverage(ctx, p, epoch)
}

// loadCoverage asks Postgres what the bucket has of a log that follows in leader epoch epoch.
func (t *Trimmer) loadCoverage(ctx context.Context, p tier.Partition, epoch int32) error {
	rows, err := t.Catalog.ReadFrom(ctx, p.Key(), p.Log().FirstSegment()-1)
	if err != nil {
		return err
	}
	_, err = t.UpdateCoverage(ctx, p, epoch, rows)
	return err
}

// everything covers every segment: what would go if all of it were in the bucket.
var everything = tier.Coverage{To: math.MaxInt64}
