package tiering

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
)

// Every transaction that raises a log start makes every broker load and apply an image. So the
// verdicts of many partitions share one.
const (
	// doomBatch is how many segments one transaction dooms at most, and how many partitions it
	// changes. It locks the rows of the partitions, and elections wait for that.
	doomBatch = 200
	// verdictPatience is how long a pass looks for further verdicts while it has unrecorded ones.
	verdictPatience = 100 * time.Millisecond
)

// A dueVerdict removes something from a partition, and Postgres has yet to agree.
type dueVerdict struct {
	verdict
	partition *replica.Partition
	epoch     int32         // the leader epoch in which it was reached
	config    *config.Topic // the settings by which it was reached
	raises    bool          // its log start is above the one that the partition had
}

// errOutdated ends the recording of a verdict that isOutdated. The next pass reaches a new one.
var errOutdated = errors.New("the topic has changed since the verdict")

// isOutdated reports whether the topic's retention has changed since v was reached. A verdict may
// wait long for a slow Postgres, and who takes back a mistake meanwhile must not lose more.
func (v *dueVerdict) isOutdated() bool {
	now := v.partition.Config()
	return now.RetentionMs != v.config.RetentionMs || now.RetentionBytes != v.config.RetentionBytes ||
		now.CleanupDelete != v.config.CleanupDelete
}

// weight is how much of doomBatch v takes.
func (v *dueVerdict) weight() int { return max(1, len(v.doom)) }

// A docket collects the verdicts for one transaction.
type docket struct {
	verdicts []*dueVerdict
	weight   int       // the sum of the verdicts' weights
	since    time.Time // when the first one was added
}

func (d *docket) add(v *dueVerdict, now time.Time) {
	if len(d.verdicts) == 0 {
		d.since = now
	}
	d.verdicts = append(d.verdicts, v)
	d.weight += v.weight()
}

// hasRoomFor reports whether v may join the verdicts of d. One that is too heavy for a transaction
// has room only in an empty docket, and leaves none.
func (d *docket) hasRoomFor(v *dueVerdict) bool {
	return len(d.verdicts) == 0 || d.weight+v.weight() <= doomBatch
}

// isOverdue reports whether a verdict of d has waited long enough.
func (d *docket) isOverdue(now time.Time) bool {
	return len(d.verdicts) > 0 && now.Sub(d.since) >= verdictPatience
}

// take empties d, and returns what it had.
func (d *docket) take() []*dueVerdict {
	verdicts := d.verdicts
	*d = docket{}
	return verdicts
}

// retainPass applies retention to every led partition. It returns the first failure.
func (m *Manager) retainPass(ctx context.Context) (failed error) {
	defer prometheus.NewTimer(m.metrics.retention).ObserveDuration()

	// What was told of a partition that has moved to another leader is forgotten. If it
	// comes back, the operator hears of it again.
	maps.DeleteFunc(m.future, func(tp metadata.TopicPartition, _ int64) bool { return !m.leads(tp) })

	var waiting docket
	m.cfg.Partitions.Each(func(p *replica.Partition) {
		if ctx.Err() != nil {
			return
		}

		// The epoch is read before the offsets. If another broker takes the lead meanwhile,
		// Postgres refuses what is decided from them.
		epoch := p.LeaderEpoch()
		v, err := m.reachVerdict(ctx, p, epoch)
		failed = cmp.Or(failed, m.tellRetentionError(ctx, p, epoch, err))

		if v != nil {
			if !waiting.hasRoomFor(v) {
				failed = cmp.Or(failed, m.carryOut(ctx, waiting.take()))
			}
			waiting.add(v, time.Now())
		}
		if waiting.isOverdue(time.Now()) {
			failed = cmp.Or(failed, m.carryOut(ctx, waiting.take()))
		}
	})
	return cmp.Or(failed, m.carryOut(ctx, waiting.take()))
}

// tellRetentionError logs, counts and returns err, which may be nil, unless nothing is wrong.
func (m *Manager) tellRetentionError(ctx context.Context, p *replica.Partition, epoch int32, err error) error {
	switch {
	case err == nil || ctx.Err() != nil || errors.Is(err, errOutdated):
	case overtaken(p, epoch, err):
		m.log.Debug("retention is the new leader's", "topic", p.Topic(), "partition", p.Key().Partition, "error", err)
	default:
		m.metrics.errors.WithLabelValues("retention").Inc()
		m.log.Warn("retention will be tried again", "topic", p.Topic(), "partition", p.Key().Partition, "error", err)
		return err
	}
	return nil
}

// reachVerdict returns what retention removes from p now; nil: nothing. There may be a verdict
// beside an error: what is sealed goes even if the active segment cannot be sealed because the disk
// is full.
func (m *Manager) reachVerdict(ctx context.Context, p *replica.Partition, epoch int32) (*dueVerdict, error) {
	// A deleted topic loses nothing: who restores it may raise its retention.
	if p.Log().Untouched() || metadata.IsHidden(p.Topic()) {
		return nil, nil
	}

	offsets := p.Offsets()
	h := m.localHoldings(p)
	h.stable = offsets.LastStable

	var sealing error
	if h.expiredActive() { // as in Kafka, records go on time even when nothing comes after them
		if err := p.RollIfDue(time.Now(), 0); err != nil {
			sealing = fmt.Errorf("sealing an expired segment: %w", err)
		}
		h.local = p.Log().Segments()
	}

	v, err := m.judgeBothTiers(ctx, p, epoch, h)
	return v, errors.Join(err, sealing)
}

// judgeBothTiers adds the live segments of p to h, and returns what goes of all of them; nil:
// nothing.
func (m *Manager) judgeBothTiers(ctx context.Context, p *replica.Partition, epoch int32,
	h holdings) (*dueVerdict, error) {
	if m.cfg.Bucket != nil {
		packed, err := m.packed(ctx, p)
		if err != nil {
			return nil, err
		}
		if h.keepsOldest(packed) {
			m.tellFuture(p, nil)
			return nil, nil
		}
		h.remote = packed.rows()
	}

	v := decide(h)
	v.doom = m.spareEndOfCopy(p, epoch, h.remote, v)
	m.tellFuture(p, v.future)
	if v.logStart <= h.logStart && len(v.doom) == 0 {
		return nil, nil
	}

	m.rescues.finish(p.Key(), epoch, min(tieredEnd(h.remote), v.logStart))
	return &dueVerdict{verdict: v, partition: p, epoch: epoch, config: h.config, raises: v.logStart > h.logStart}, nil
}

// carryOut deletes what verdicts remove: first in Postgres, then the local files. The bucket's
// objects go later (sweep). Postgres refuses if another broker leads now, so no local file goes
// before it has agreed.
func (m *Manager) carryOut(ctx context.Context, verdicts []*dueVerdict) (failed error) {
	verdicts = slices.DeleteFunc(verdicts, (*dueVerdict).isOutdated)

	// Postgres takes all verdicts or none. One partition that has moved must not hold up the
	// others, so each then gets its own answer. To record a verdict twice changes nothing.
	recorded := len(verdicts) > 1 && m.recordTogether(ctx, verdicts) == nil

	for _, v := range verdicts {
		var err error
		if !recorded {
			err = m.recordAlone(ctx, v)
		}
		if err == nil {
			err = m.removeLocally(v)
		}
		failed = cmp.Or(failed, m.tellRetentionError(ctx, v.partition, v.epoch, err))
	}
	return failed
}

// expiry returns what Postgres is told so that the segments v.doom[from:to] go. With the last of
// them goes what is only on local disks, and has no row.
func (v *dueVerdict) expiry(from, to int) metadata.Expiry {
	e := metadata.Expiry{TopicPartition: v.partition.Key(), LeaderEpoch: v.epoch, LogStart: v.logStart,
		Doom: idsOfSpans(v.doom[from:to]), Reason: v.reason, NeedsEntry: v.needsEntry()}
	if to < len(v.doom) {
		e.LogStart = v.doom[to-1].end
	}
	return e
}

func idsOfSpans(spans []span) []uuid.UUID {
	ids := make([]uuid.UUID, len(spans))
	for i, s := range spans {
		ids[i] = s.id
	}
	return ids
}

// recordTogether tells Postgres in one transaction what goes.
func (m *Manager) recordTogether(ctx context.Context, verdicts []*dueVerdict) error {
	expiries := make([]metadata.Expiry, len(verdicts))
	for i, v := range verdicts {
		expiries[i] = v.expiry(0, len(v.doom))
	}
	return m.cfg.Ledger.Expire(ctx, m.cfg.Self, expiries...)
}

// recordAlone tells Postgres what goes of one partition. It dooms segments in batches from the old
// end on, so that a batch that fails leaves no gap.
func (m *Manager) recordAlone(ctx context.Context, v *dueVerdict) error {
	for from := 0; from < v.weight(); from += doomBatch {
		e := v.expiry(from, min(from+doomBatch, len(v.doom)))
		err := errOutdated
		if !v.isOutdated() {
			err = m.cfg.Ledger.Expire(ctx, m.cfg.Self, e)
		}

		if err != nil {
			if len(v.doom) > 0 {
				m.catalog.doubt(e.TopicPartition) // this or an earlier transaction may have doomed some
			}
			return fmt.Errorf("raising the log start to %d, with %d of %d segments in the bucket: %w", e.LogStart,
				len(e.Doom), len(v.doom), err)
		}
	}
	return nil
}

// removeLocally makes this broker follow a verdict that Postgres has recorded.
func (m *Manager) removeLocally(v *dueVerdict) error {
	p := v.partition
	if len(v.doom) > 0 {
		m.catalog.remove(p.Key(), idsOfSpans(v.doom))
	}

	if v.raises {
		if err := p.SetLogStart(v.logStart); err != nil {
			return err
		}
		m.log.Info("retention", "topic", p.Topic(), "partition", p.Key().Partition, "log_start", v.logStart,
			"reason", v.reason, "segments", len(v.doom), "newest_record", stamp(v.newest))
	}
	return m.trim(p, m.droppable(p))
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
func (m *Manager) tellFuture(p *replica.Partition, s *span) {
	if s == nil {
		delete(m.future, p.Key())
		return
	}
	if told, ok := m.future[p.Key()]; ok && told == s.base {
		return
	}

	m.future[p.Key()] = s.base
	m.log.Warn("retention waits for a record from the future", "topic", p.Topic(), "partition", p.Key().Partition,
		"first_offset", s.base, "end_offset", s.end, "newest_record", stamp(s.maxTimestamp),
		"hint", "kafka-delete-records up to end_offset gets past it")
}
