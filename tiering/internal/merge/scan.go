package merge

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/internal/bucket/storageclass"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

const (
	// mergeBatch is how many rows are planned at a time. The cursor is saved after each batch.
	mergeBatch = 4096
	// idleIntervals is how many passes leave out a partition that has not changed: an hour's by default.
	idleIntervals = 12
)

// A lastScan is a scan that has reached the end of its partition.
type lastScan struct {
	end int64
	at  time.Time
}

// mergePartition merges the segments of p from its cursor on, as the leader in epoch epoch. After
// tier.ErrPostponed the cursor has not moved, and the next pass plans again.
func (m *Merger) mergePartition(ctx context.Context, p tier.Partition, epoch int32, s *partitionState) error {
	rules := m.rulesOf(p)
	if cfg := p.Config(); !cfg.RemoteStorage || cfg.RemoteCopyDisabled || rules.now.IsZero() || !rules.allows(day) ||
		!p.Leading() || m.MergeRate() == 0 {
		return nil
	}
	live, err := m.PackedRows(ctx, p)
	if err != nil || live.Count == 0 {
		return err
	}
	if s.merged.end == live.To && rules.now.Sub(s.merged.at) < idleIntervals*m.RetentionInterval {
		return nil
	}

	saved, err := m.loadCursor(ctx, p.Key())
	if err != nil {
		return err
	}
	cursor, err := m.rewind(ctx, p.Key(), saved, live.To)
	if err != nil {
		return err
	}
	limit := int64(math.MaxInt64)
	if gaps := live.PassedGaps(p.Log().FirstValid(), rules.logStart); len(gaps) > 0 {
		limit = gaps[0].From // uploads will fill it
	}

	for scan, more := newMergeScan(cursor, rules, limit), true; more; saved = scan.cursor {
		if scan, more, err = m.mergeNext(ctx, p, epoch, scan); err == nil && scan.cursor != saved {
			err = m.saveCursor(ctx, p.Key(), scan.cursor)
		}
		if err != nil {
			return err
		}
	}
	s.merged = lastScan{live.To, rules.now}
	return nil
}

// rulesOf returns the rules for p as of now.
func (m *Merger) rulesOf(p tier.Partition) mergeRules {
	c, now, maxBytes := p.Config(), m.Now(), m.MaxRewriteBytes()
	r := mergeRules{now: now, logStart: p.Offsets().LogStart, retention: -1, largest: m.MaxMergedBytes(p)}
	if c.CleanupDelete && c.RetentionMs >= 0 {
		r.retention = config.Milliseconds(c.RetentionMs)
	}
	// Another leader may have had a larger disk, so r.largest does not say which segments have waited.
	r.lacksClass = func(s *metadata.RemoteSegment) bool {
		return s.LogBytes <= min(c.SegmentBytes/minParts, maxBytes) && tier.TurnsCold(c, s, now)
	}
	return r
}

func (m *Merger) loadCursor(ctx context.Context, tp metadata.TopicPartition) (c mergeCursor, err error) {
	data, err := m.Store.MergeCursor(ctx, tp)
	if json.Unmarshal(data, &c) != nil { // there is none, or it is of a later version
		c = mergeCursor{}
	}
	return c, err
}

func (m *Merger) saveCursor(ctx context.Context, tp metadata.TopicPartition, c mergeCursor) error {
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return m.Store.SaveMergeCursor(ctx, tp, data)
}

// rewind moves c back if blocked segments are free, or if the segments end before it.
func (m *Merger) rewind(ctx context.Context, tp metadata.TopicPartition, c mergeCursor,
	end int64) (mergeCursor, error) {
	if max(c.From[0], c.Compressed) > end {
		return mergeCursor{}, nil
	}
	if c.Blocked.FirstEnd == 0 {
		return c, nil
	}
	for _, blockedEnd := range []int64{c.Blocked.FirstEnd, c.Blocked.LastEnd} {
		rows, err := m.Manifest.LiveSegments(ctx, tp, blockedEnd-1, 1)
		if err != nil {
			return c, err
		}
		if blocked, err := m.blockedAmong(ctx, rows); len(blocked) == 0 {
			c.unblock()
			return c, err
		}
	}
	return c, nil
}

// blockedAmong returns which of rows are damaged, shared with a fork, or no longer live.
func (m *Merger) blockedAmong(ctx context.Context, rows []metadata.RemoteSegment) (map[uuid.UUID]bool, error) {
	ids, err := m.Manifest.Unmergeable(ctx, manifest.IDsOf(rows))
	if err != nil {
		return nil, err
	}
	blocked := manifest.SetOf(ids)
	for i := range rows {
		if m.unfit(rows[i].ID) {
			blocked[rows[i].ID] = true
		}
	}
	return blocked, nil
}

// mergeNext merges the next batch of a scan.
func (m *Merger) mergeNext(ctx context.Context, p tier.Partition, epoch int32,
	scan mergeScan) (after mergeScan, more bool, err error) {
	var rows []metadata.RemoteSegment
	for row, err := range m.Catalog.Scan(ctx, p.Key(), scan.at) {
		if err != nil {
			return scan, false, err
		}
		if more = len(rows) == mergeBatch; more {
			break
		}
		rows = append(rows, row)
	}
	runs, after, err := m.planFit(ctx, scan, rows, more)
	if err != nil || len(runs) == 0 {
		return after, more, err
	}
	if ok, err := m.HasLeadersRecords(ctx, p); !ok {
		return scan, false, cmp.Or(err, tier.ErrPostponed)
	}

	for _, run := range runs {
		if ok, err := m.mayMerge(ctx, p, run); !ok {
			return scan, false, cmp.Or(err, tier.ErrPostponed)
		}
		moved, err := m.wasMovedToCold(ctx, run)
		if err == nil && !moved {
			err = m.merge(ctx, p, epoch, run)
		}
		if err != nil {
			return scan, false, fmt.Errorf("merging [%d, %d): %w", run[0].BaseOffset, manifest.TieredEnd(run), err)
		}
	}
	return after, more, nil
}

// planFit is scan.next without blocked segments, and without those that a clone reads from its source: merging
// would copy them.
func (m *Merger) planFit(ctx context.Context, scan mergeScan, rows []metadata.RemoteSegment,
	more bool) (runs [][]metadata.RemoteSegment, after mergeScan, err error) {
	unfit := map[uuid.UUID]bool{}
	scan.unfit = func(id uuid.UUID) bool { return unfit[id] }
	if runs, after = scan.next(rows, more); len(runs) > 0 && m.Bucket.Source() != nil {
		own, err := segment.List(ctx, m.Bucket, rows[0].TopicPartition, rows[0].BaseOffset, after.at)
		if err != nil {
			return nil, scan, err
		}
		for i := range rows {
			unfit[rows[i].ID] = !own.Has(&rows[i])
		}
		runs, after = scan.next(rows, more)
	}

	// Without the blocked ones, others are planned. Each round notes one more at least.
	for ; len(runs) > 0; runs, after = scan.next(rows, more) {
		blocked, err := m.blockedAmong(ctx, slices.Concat(runs...))
		if len(blocked) == 0 {
			return runs, after, err
		}
		for _, run := range runs {
			for i := range run {
				if blocked[run[i].ID] {
					unfit[run[i].ID] = true
					scan.cursor.Blocked.add(run[0].BaseOffset, &run[i])
				}
			}
		}
	}
	return nil, after, nil
}

// mayMerge reports whether the merge of run may begin now. Its plan may be hours old.
func (m *Merger) mayMerge(ctx context.Context, p tier.Partition, run []metadata.RemoteSegment) (bool, error) {
	if m.LeaderSlots.Saturated() {
		return false, nil
	}
	return m.mayMergeBesideUploads(ctx, p, run)
}

// mayMergeBesideUploads is mayMerge for a merge that does not give way to waiting uploads.
func (m *Merger) mayMergeBesideUploads(ctx context.Context, p tier.Partition,
	run []metadata.RemoteSegment) (bool, error) {
	if ctx.Err() != nil || !p.Leading() || m.Compactions.Running(p.Key()) || !m.allowMerge(ctx) {
		return false, nil
	}

	// An erasure waits for merges, and has to search their results.
	if erasing, err := m.Store.IsBeingErased(ctx, p.Key().TopicID); erasing || err != nil {
		return false, err
	}
	blocked, err := m.blockedAmong(ctx, run)
	return err == nil && len(blocked) == 0, err
}

// wasMovedToCold reports whether a lifecycle rule has moved run to a cold class, which no row says. It asks for the
// first object that is old and large enough for that.
func (m *Merger) wasMovedToCold(ctx context.Context, run []metadata.RemoteSegment) (bool, error) {
	i := slices.IndexFunc(run, func(s metadata.RemoteSegment) bool {
		return s.ObjectBytes() >= tier.MinClassBytes && m.Now().Sub(s.ChangedAt) > tier.MergeDelay
	})
	if i < 0 {
		return false, nil
	}
	info, err := m.Bucket.Stat(ctx, segment.LogKey(&run[i]))
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil // the merge reports it
	}
	// Stores have other names than STANDARD for their default class, so an unknown one counts as hot.
	class, _ := storageclass.Find(info.StorageClass)
	return class.Tier != storageclass.Hot, err
}
