package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// Every transaction that raises a log start makes every broker load and apply an image. So the
// plans of many partitions share one.
const (
	// doomBatch is how many segments one transaction dooms at most, and how many partitions it
	// changes. It locks the rows of the partitions, and elections wait for that.
	doomBatch = 200
	// maxPlanDelay is how long a pass looks for further plans while it has unrecorded ones.
	maxPlanDelay = 100 * time.Millisecond
)

// A duePlan removes something from a partition, and Postgres has yet to agree.
type duePlan struct {
	plan
	partition *replica.Partition
	epoch     int32         // the leader epoch in which it was made
	config    *config.Topic // the settings by which it was made
	raises    bool          // its log start is above the one that the partition had
}

// errOutdated ends the recording of a plan that isOutdated. The next pass makes a new one.
var errOutdated = errors.New("the topic has changed since the plan")

// isOutdated reports whether the topic's retention has changed since v was made. A plan may
// wait long for a slow Postgres, and who takes back a mistake meanwhile must not lose more.
func (v *duePlan) isOutdated() bool {
	now := v.partition.Config()
	return now.RetentionMs != v.config.RetentionMs || now.RetentionBytes != v.config.RetentionBytes ||
		now.CleanupDelete != v.config.CleanupDelete || now.RetainUnfinished != v.config.RetainUnfinished
}

// weight is how much of doomBatch v takes.
func (v *duePlan) weight() int { return max(1, len(v.Doom)) }

// A planBatch collects the plans for one transaction.
type planBatch struct {
	plans  []*duePlan
	weight int       // the sum of the plans' weights
	since  time.Time // when the first one was added
}

func (d *planBatch) add(v *duePlan, now time.Time) {
	if len(d.plans) == 0 {
		d.since = now
	}
	d.plans = append(d.plans, v)
	d.weight += v.weight()
}

// hasRoomFor reports whether v may join the plans of d. One that is too heavy for a transaction
// has room only in an empty batch, and leaves none.
func (d *planBatch) hasRoomFor(v *duePlan) bool {
	return len(d.plans) == 0 || d.weight+v.weight() <= doomBatch
}

// isOverdue reports whether a plan of d has waited long enough.
func (d *planBatch) isOverdue(now time.Time) bool {
	return len(d.plans) > 0 && now.Sub(d.since) >= maxPlanDelay
}

// take empties d, and returns what it had.
func (d *planBatch) take() []*duePlan {
	plans := d.plans
	*d = planBatch{}
	return plans
}

// An Enforcer applies retention to the partitions that are led here, one pass at a time.
type Enforcer struct {
	*tier.State
	trimmer *Trimmer
	// future has the first offsets of the segments of which the log has said that they wait for a
	// record from the future.
	future map[metadata.TopicPartition]int64
}

// NewEnforcer returns an Enforcer that has t drop the local segments.
func NewEnforcer(t *Trimmer) *Enforcer {
	return &Enforcer{t.State, t, map[metadata.TopicPartition]int64{}}
}

// RetainPass applies retention to every led partition. It returns the first failure.
func (en *Enforcer) RetainPass(ctx context.Context) (failed error) {
	defer prometheus.NewTimer(en.Metrics.Retention).ObserveDuration()

	// What was told of a partition that has moved to another leader is forgotten. If it
	// comes back, the operator hears of it again.
	maps.DeleteFunc(en.future, func(tp metadata.TopicPartition, _ int64) bool { return !en.Leads(tp) })

	var waiting planBatch
	en.Config.Partitions.Each(func(p *replica.Partition) {
		if ctx.Err() != nil {
			return
		}

		// The epoch is read before the offsets. If another broker takes the lead meanwhile,
		// Postgres refuses what is decided from them.
		epoch := p.LeaderEpoch()
		v, err := en.planFor(ctx, p, epoch)
		failed = cmp.Or(failed, en.tellRetentionError(ctx, p, epoch, err))

		if v != nil {
			if !waiting.hasRoomFor(v) {
				failed = cmp.Or(failed, en.apply(ctx, waiting.take()))
			}
			waiting.add(v, time.Now())
		}
		if waiting.isOverdue(time.Now()) {
			failed = cmp.Or(failed, en.apply(ctx, waiting.take()))
		}
	})
	return cmp.Or(failed, en.apply(ctx, waiting.take()))
}

// tellRetentionError logs, counts and returns err, which may be nil, unless nothing is wrong.
func (en *Enforcer) tellRetentionError(ctx context.Context, p *replica.Partition, epoch int32, err error) error {
	switch {
	case err == nil || ctx.Err() != nil || errors.Is(err, errOutdated):
	case tier.Overtaken(p, epoch, err):
		en.Log.Debug("retention is the new leader's", "topic", p.Topic(), "partition", p.Key().Partition, "error", err)
	default:
		en.Metrics.Errors.WithLabelValues("retention").Inc()
		en.Log.Warn("retention will be tried again", "topic", p.Topic(), "partition", p.Key().Partition, "error", err)
		return err
	}
	return nil
}

// planFor returns what retention removes from p now; nil: nothing. There may be a plan
// beside an error: what is sealed goes even if the active segment cannot be sealed because the disk
// is full.
func (en *Enforcer) planFor(ctx context.Context, p *replica.Partition, epoch int32) (*duePlan, error) {
	// A deleted topic loses nothing: who restores it may raise its retention.
	if p.Log().Untouched() || metadata.IsHidden(p.Topic()) {
		return nil, nil
	}

	offsets := p.Offsets()
	h := en.trimmer.LocalHoldings(p)
	h.Stable = offsets.LastStable
	if h.Config.RetainUnfinished {
		unfinished, err := en.Store.FirstUnfinished(ctx, p.Key())
		if err != nil {
			return nil, err
		}
		h.Stable = min(h.Stable, max(unfinished, h.LogStart))
	}

	var sealing error
	if h.expiredActive() { // as in Kafka, records go on time even when nothing comes after them
		if err := p.RollIfDue(time.Now(), 0); err != nil {
			sealing = fmt.Errorf("sealing an expired segment: %w", err)
		}
		h.local = p.Log().Segments()
	}

	v, err := en.planBothTiers(ctx, p, epoch, h)
	return v, errors.Join(err, sealing)
}

// planBothTiers adds the live segments of p to h, and returns what goes of all of them; nil:
// nothing.
func (en *Enforcer) planBothTiers(ctx context.Context, p *replica.Partition, epoch int32,
	h holdings) (*duePlan, error) {
	if en.Config.Bucket != nil {
		packed, err := en.PackedRows(ctx, p)
		if err != nil {
			return nil, err
		}
		if h.keepsOldest(packed) {
			en.tellFuture(p, nil)
			return nil, nil
		}
		if err := h.loadDue(packed, en.Catalog.Loader(ctx, p.Key())); err != nil {
			return nil, err
		}
	}

	v := Decide(h)
	v.Doom = en.spareEndOfCopy(p, epoch, h.Remote, v)
	en.tellFuture(p, v.future)
	if v.LogStart <= h.LogStart && len(v.Doom) == 0 {
		return nil, nil
	}

	en.Removed.Finish(p.Key(), epoch, min(manifest.TieredEnd(h.Remote), v.LogStart))
	return &duePlan{plan: v, partition: p, epoch: epoch, config: h.Config, raises: v.LogStart > h.LogStart}, nil
}

// apply deletes what plans remove: first in Postgres, then the local files. The bucket's
// objects go later (sweep). Postgres refuses if another broker leads now, so no local file goes
// before it has agreed.
func (en *Enforcer) apply(ctx context.Context, plans []*duePlan) (failed error) {
	plans = slices.DeleteFunc(plans, (*duePlan).isOutdated)

	// Postgres takes all plans or none. One partition that has moved must not hold up the
	// others, so each then gets its own answer. To record a plan twice changes nothing.
	recorded := len(plans) > 1 && en.recordTogether(ctx, plans) == nil

	for _, v := range plans {
		var err error
		if !recorded {
			err = en.recordAlone(ctx, v)
		}
		if err == nil {
			err = en.removeLocally(v)
		}
		if err == nil && len(v.Doom) > 0 {
			_, err = en.Catalog.EnsurePacked(ctx, v.partition.Key()) // or sizes would count pages that are gone
		}
		failed = cmp.Or(failed, en.tellRetentionError(ctx, v.partition, v.epoch, err))
	}
	return failed
}

// expiry returns what Postgres is told so that the segments v.doom[from:to] go. With the last of
// them goes what is only on local disks, and has no row.
func (v *duePlan) expiry(from, to int) metadata.Expiry {
	e := metadata.Expiry{TopicPartition: v.partition.Key(), LeaderEpoch: v.epoch, LogStart: v.LogStart,
		Doom: idsOfSpans(v.Doom[from:to]), Reason: v.reason, NeedsEntry: v.needsEntry()}
	if to < len(v.Doom) {
		e.LogStart = v.Doom[to-1].end
	}
	return e
}

func idsOfSpans(spans []span) []uuid.UUID {
	ids := make([]uuid.UUID, len(spans))
	for i, s := range spans {
		ids[i] = s.Id
	}
	return ids
}

// recordTogether tells Postgres in one transaction what goes.
func (en *Enforcer) recordTogether(ctx context.Context, plans []*duePlan) error {
	expiries := make([]metadata.Expiry, len(plans))
	for i, v := range plans {
		expiries[i] = v.expiry(0, len(v.Doom))
	}
	return en.Store.Expire(ctx, en.Config.Self, expiries...)
}

// recordAlone tells Postgres what goes of one partition. It dooms segments in batches from the old
// end on, so that a batch that fails leaves no gap.
func (en *Enforcer) recordAlone(ctx context.Context, v *duePlan) error {
	for from := 0; from < v.weight(); from += doomBatch {
		e := v.expiry(from, min(from+doomBatch, len(v.Doom)))
		err := errOutdated
		if !v.isOutdated() {
			err = en.Store.Expire(ctx, en.Config.Self, e)
		}

		if err != nil {
			if len(v.Doom) > 0 {
				en.Catalog.Invalidate(e.TopicPartition) // this or an earlier transaction may have doomed some
			}
			return fmt.Errorf("raising the log start to %d, with %d of %d segments in the bucket: %w", e.LogStart,
				len(e.Doom), len(v.Doom), err)
		}
	}
	return nil
}

// removeLocally makes this broker follow a plan that Postgres has recorded.
func (en *Enforcer) removeLocally(v *duePlan) error {
	p := v.partition
	if len(v.Doom) > 0 {
		en.Catalog.Remove(p.Key(), idsOfSpans(v.Doom))
	}

	if v.raises {
		if err := p.SetLogStart(v.LogStart); err != nil {
			return err
		}
		en.Log.Info("retention", "topic", p.Topic(), "partition", p.Key().Partition, "log_start", v.LogStart,
			"reason", v.reason, "segments", len(v.Doom), "newest_record", stamp(v.newest))
	}
	return en.trimmer.trim(p, en.trimmer.droppable(p))
}

// stamp is a record's timestamp for people.
func stamp(ms int64) string {
	if ms < 0 {
		return "unknown"
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}

// tellFuture logs, once for each segment, that a record from the future keeps it and all that
// follows. s is that segment, nil: there is none.
func (en *Enforcer) tellFuture(p *replica.Partition, s *span) {
	if s == nil {
		delete(en.future, p.Key())
		return
	}
	if told, ok := en.future[p.Key()]; ok && told == s.base {
		return
	}

	en.future[p.Key()] = s.base
	en.Log.Warn("retention waits for a record from the future", "topic", p.Topic(), "partition", p.Key().Partition,
		"first_offset", s.base, "end_offset", s.end, "newest_record", stamp(s.maxTimestamp),
		"hint", fmt.Sprintf("to remove it and all earlier records, run `varve topic trim-prefix %s -p %d -o %d`",
			p.Topic(), p.Key().Partition, s.end))
}

// spareEndOfCopy returns what is to be doomed of v.doom. rows are the live segments. The last one
// stays live while removed records are yet to be added behind it, at most for the time of
// Config.Undelete. Otherwise they would begin another copy, and could only be restored apart from
// the older ones.
func (en *Enforcer) spareEndOfCopy(p tier.Partition, epoch int32, rows []metadata.RemoteSegment, v plan) []span {
	n := len(v.Doom)
	if n == 0 || n < len(rows) || !en.CopiesRemoved(p.Config()) {
		return v.Doom
	}

	last := v.Doom[n-1]
	waits := max(last.end, en.Removed.Get(p.Key(), epoch).Done) < v.LogStart
	if now := time.Now(); waits && now.Sub(en.Copies.Spare(p.Key(), last.Id, now)) < en.Config.Undelete() {
		return v.Doom[:n-1]
	}
	return v.Doom
}
