package merge

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"varve/metadata"
	"varve/tiering/internal/tier"
)

// reindexBudget is for how long one pass of merges reindexes, and compresses what uploads have deferred.
const reindexBudget = 30 * time.Minute

// A reindexScan is how far a partition was reindexed. It is only in memory, because the rows say what is left.
type reindexScan struct {
	goal    reindexGoal
	next    int64 // offset
	skipped int   // segments that cannot be rewritten
	logged  bool
}

// A reindexGoal is what a scan goes by. Another one begins at the first segment.
type reindexGoal struct {
	filters, cold bool
}

// reindex applies varve.tier.reindex: each segment that lacks an index is merged alone, which builds one. It takes its
// time from the budget, so that years of history do not hold up the merges of other partitions.
func (m *Merger) reindex(ctx context.Context, p tier.Partition, epoch int32, s *partitionState) error {
	c := p.Config()
	// A clone inherits the setting, and would copy its source's history.
	if !c.Reindex || !c.RemoteStorage || c.RemoteCopyDisabled || m.Bucket.Source() != nil {
		s.reindexed = nil
		return nil
	}
	if !p.Leading() || m.Now().IsZero() || m.MergeRate() == 0 {
		return nil
	}
	scan := s.reindexed
	if goal := (reindexGoal{m.BuildsKeyFilters(c), c.ReindexCold}); scan == nil || scan.goal != goal {
		scan = &reindexScan{goal: goal}
		s.reindexed = scan
	}
	live, err := m.PackedRows(ctx, p)
	if err != nil {
		return err
	}

	for scan.next < live.To && m.budget > 0 {
		rows, next, err := m.Store.Unindexed(ctx, p.Key(), scan.next, scan.goal.filters)
		if err != nil || next == scan.next {
			return err
		}
		for _, row := range rows {
			if now := p.Config(); m.budget <= 0 || !now.Reindex || now.ReindexCold != c.ReindexCold {
				return nil
			}
			began := time.Now()
			err := m.reindexSegment(ctx, p, epoch, scan, row)
			m.budget -= time.Since(began)
			if err != nil {
				return fmt.Errorf("reindexing [%d, %d): %w", row.BaseOffset, row.EndOffset, err)
			}
			scan.next = row.EndOffset
		}
		scan.next = next
	}
	if scan.next >= live.To && !scan.logged {
		scan.logged = true
		log := m.Log.With("topic", p.Topic(), "partition", p.Key().Partition)
		if scan.skipped == 0 {
			log.Info("reindexed a partition")
		} else {
			log.Info("reindexed a partition, but skipped some segments", "segments", scan.skipped)
		}
	}
	return nil
}

func (m *Merger) reindexSegment(ctx context.Context, p tier.Partition, epoch int32, scan *reindexScan,
	row metadata.RemoteSegment) error {
	run := []metadata.RemoteSegment{row}
	blocked, err := m.blockedAmong(ctx, run)

	// Without a usable timestamp, retention goes by the time of the upload, which a rewrite would renew.
	skip := len(blocked) > 0 || row.Shares != nil || row.Reason == metadata.CopyOfCompacted ||
		row.BaseOffset < p.Offsets().LogStart || row.MaxTimestamp < 0 || row.MaxTimestamp > m.Now().UnixMilli() ||
		row.LogBytes > m.MaxRewriteBytes() || row.IsCold() && !scan.goal.cold
	if err == nil && !skip && !scan.goal.cold {
		skip, err = m.wasMovedToCold(ctx, run)
	}
	if err != nil {
		return err
	}
	if skip {
		scan.skipped++
		return nil
	}

	if ok, err := m.HasLeadersRecords(ctx, p); !ok {
		return cmp.Or(err, tier.ErrPostponed)
	}
	if ok, err := m.mayMerge(ctx, p, run); !ok {
		return cmp.Or(err, tier.ErrPostponed)
	}
	return m.merge(ctx, p, epoch, run)
}
