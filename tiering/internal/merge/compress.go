package merge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

const (
	// overdueAfter is the age from which a segment is compressed although uploads are behind. A lifecycle rule may
	// turn it cold after a day.
	overdueAfter = 6 * time.Hour
	// suspension is for how long uploads defer nothing after an overdue segment was found. That bounds what a broker
	// has to catch up on, if it is overloaded for good.
	suspension = time.Hour
	// maxRewriteFailures is after how many failures in a row a segment is passed over for a day, like a damaged one.
	// Until then it holds up the later segments and the merges of its partition.
	maxRewriteFailures = 3
)

// A failedRewrite counts the failures in a row of one segment's deferred compression.
type failedRewrite struct {
	segment  uuid.UUID
	failures int
}

// compressDeferred merges each segment of p alone whose upload has deferred compression, which compresses it. It
// takes its time from the budget, as reindex does. What has to wait is left to a later pass.
func (m *Merger) compressDeferred(ctx context.Context, p tier.Partition, epoch int32, s *partitionState) error {
	c, now := p.Config(), m.Now()
	if !c.TierCompression || !c.RemoteStorage || c.RemoteCopyDisabled || m.Bucket.Source() != nil || now.IsZero() ||
		!p.Leading() || m.MergeRate() == 0 {
		return nil
	}
	if now.Sub(s.compressed.at) < idleIntervals*m.RetentionInterval {
		return nil
	}
	live, err := m.PackedRows(ctx, p)
	if err != nil || live.OwnBytes < segment.MinDeferredBytes/2 {
		return err
	}

	saved, err := m.loadCursor(ctx, p.Key())
	if err != nil {
		return err
	}
	cursor, err := m.rewind(ctx, p.Key(), saved, live.To)
	if err != nil {
		return err
	}

	err = m.compressFrom(ctx, p, epoch, &cursor, &s.rewriting)
	if err == nil {
		s.compressed = lastScan{live.To, now}
	} else if !errors.Is(err, tier.ErrPostponed) {
		return err
	}
	if cursor == saved {
		return nil
	}
	return m.saveCursor(ctx, p.Key(), cursor)
}

// compressFrom walks from the cursor to the end of p. It moves the cursor up to the first young segment: another
// upload may still replace that one.
func (m *Merger) compressFrom(ctx context.Context, p tier.Partition, epoch int32, cursor *mergeCursor,
	failed *failedRewrite) error {
	rules, settled := m.rulesOf(p), true
	for row, err := range m.Catalog.Scan(ctx, p.Key(), cursor.Compressed) {
		if err != nil {
			return err
		}

		if segment.IsDeferred(&row) {
			if m.budget <= 0 {
				return tier.ErrPostponed
			}
			began := time.Now()
			err := m.compressSegment(ctx, p, epoch, row, &cursor.Blocked, failed)
			m.budget -= time.Since(began)
			if err != nil {
				return fmt.Errorf("compressing [%d, %d): %w", row.BaseOffset, row.EndOffset, err)
			}
		}

		settled = settled && !rules.isYoung(row)
		if settled {
			cursor.Compressed = row.EndOffset
		}
	}
	return nil
}

// compressSegment rewrites row, unless that cannot pay. If row is damaged, or a fork shares it, it is added to blocked.
func (m *Merger) compressSegment(ctx context.Context, p tier.Partition, epoch int32, row metadata.RemoteSegment,
	blocked *blockedRange, failed *failedRewrite) error {
	run, rules := []metadata.RemoteSegment{row}, m.rulesOf(p)
	if rules.now.IsZero() || !p.Config().TierCompression {
		return tier.ErrPostponed
	}
	rules.unfit = func(uuid.UUID) bool { return false } // blockedAmong knows
	if !rules.fit(&row) || rules.due(run, day) || row.LogBytes > m.MaxRewriteBytes() {
		return nil
	}

	unfit, err := m.blockedAmong(ctx, run)
	if err != nil {
		return err
	}
	if len(unfit) > 0 {
		blocked.add(row.BaseOffset, &row)
		return nil
	}
	if moved, err := m.wasMovedToCold(ctx, run); moved || err != nil {
		return err
	}

	if rules.now.Sub(row.ChangedAt) >= overdueAfter {
		m.Deferral.Suspend(time.Now().Add(suspension))
	} else if m.Deferral.IsBehind(time.Now()) || m.LeaderSlots.Saturated() {
		return tier.ErrPostponed
	}
	if ok, err := m.HasLeadersRecords(ctx, p); !ok {
		return cmp.Or(err, tier.ErrPostponed)
	}
	if ok, err := m.mayMergeBesideUploads(ctx, p, run); !ok {
		return cmp.Or(err, tier.ErrPostponed)
	}

	err = m.merge(ctx, p, epoch, run)
	if err != nil && !errors.Is(err, tier.ErrPostponed) {
		m.noteFailedRewrite(failed, row.ID)
	}
	return err
}

func (m *Merger) noteFailedRewrite(last *failedRewrite, id uuid.UUID) {
	if last.segment != id {
		*last = failedRewrite{segment: id}
	}
	last.failures++

	if last.failures >= maxRewriteFailures {
		m.spoilt[id] = time.Now()
	}
}
