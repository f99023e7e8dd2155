package tiering

import (
	"context"
	"errors"

	"varve/internal/jobs"
	"varve/metadata"
	"varve/replica"
)

// uploadPass serves the partitions that are led here (leading), or the others, as many at a time as
// there are slots. The next pass may begin as soon as the last of them has a slot.
func (m *Manager) uploadPass(ctx context.Context, leading bool) error {
	if !m.ConfirmOwnership(ctx) {
		return jobs.ErrSkipped
	}
	slots := m.followerSlots
	if leading {
		slots = m.leaderSlots
		m.hurry(ctx)
	}

	round := m.uploads.Round()
	here := map[metadata.TopicPartition]bool{}
	led := map[metadata.TopicPartition]bool{}
	m.cfg.Partitions.All(func(p *replica.Partition) {
		tp := p.Key()
		here[tp] = true
		led[tp] = p.Leading()
		if led[tp] == leading && !p.Log().Untouched() {
			round.Go(ctx, slots, tp, p.LeaderEpoch(), func() error { return m.serve(ctx, p) })
		}
	})

	// Another leader changes its segments without telling this broker. So the catalog
	// keeps only partitions that are led here.
	m.catalog.retainOnly(func(tp metadata.TopicPartition) bool { return led[tp] })
	m.coverages.retainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })
	m.uploads.RetainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })
	m.copies.retainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })

	err := round.Wait(ctx)
	m.metrics.failing.Set(float64(m.uploads.Failing()))
	return err
}

// serve does for one partition what needs the bucket: it repairs damaged segments, and a leader
// uploads new ones. If a full disk has no room to seal the active segment, the sealed ones are
// uploaded all the same, because the disk gets space when their local copies go.
func (m *Manager) serve(ctx context.Context, p *replica.Partition) error {
	epoch := p.LeaderEpoch()
	leading := p.Leading()
	work := m.uploadSealed
	if !leading {
		work = m.updateFollower
	}

	// Each step is tried even if the one before it fails.
	err := errors.Join(m.repairPartition(ctx, p), m.recall(ctx, p), sealQuiet(p), work(ctx, p))
	if err == nil || ctx.Err() != nil {
		return nil
	}

	// After a change of leaders Postgres refuses the old one. The new leader uploads the segment.
	if leading && overtaken(p, epoch, err) {
		m.log.Debug("an upload was overtaken by a change of leaders", "topic", p.Topic(), "partition",
			p.Key().Partition, "error", err)
		return nil
	}

	m.metrics.errors.WithLabelValues("copy").Inc()
	m.metrics.activities.add(p.Key(), Activity{FailedCopies: 1})
	return err
}

// updateFollower finds out what the bucket has of a follower's log, if that would allow to trim the
// log further than what is known.
func (m *Manager) updateFollower(ctx context.Context, p partition) error {
	if p.Log().Sealed() == 0 || !p.Config().RemoteStorage {
		return nil
	}

	epoch := p.LeaderEpoch()
	h := m.localHoldings(p)
	if m.short.Load() { // the disk is nearly full, and relieve trims all that it can
		config := *h.config
		config.LocalRetentionBytes = 0
		h.config = &config
	}

	// Postgres and the bucket are asked only if the answer may free some disk space.
	// Otherwise each pass would ask for every follower.
	has := m.covered(p)
	if h.trimTo(everything) <= max(min(has.to, has.settled), p.Log().FirstSegment()) {
		return nil
	}

	rows, err := m.catalog.load(ctx, p.Key())
	if err != nil {
		return err
	}
	_, err = m.updateCoverage(ctx, p, epoch, rows)
	return err
}
