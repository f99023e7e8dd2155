package tiering

import (
	"context"
	"fmt"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
)

// recall brings back what a compacted log has in the bucket only, because compaction works on the
// disk: the log began anew from the bucket, or the topic was not compacted before. Meanwhile
// consumers read it from the bucket.
//
// It takes the newest segment first, so that the log has no gap at any time, and goes on there
// after a crash. It also means that no older segment of an earlier copy comes before a newer one. A
// pass ends after TaskInterval, to let uploads have their turn.
func (m *Manager) recall(ctx context.Context, p *replica.Partition) error {
	o := p.Offsets()
	if !p.Config().RemoteCopy || o.LocalStart <= o.LogStart || m.cfg.Refused() {
		return nil
	}
	epoch := p.LeaderEpoch()
	rows, err := m.catalog.load(ctx, p.Key())
	if err != nil {
		return err
	}
	has, err := m.updateCoverage(ctx, p, epoch, rows)
	if err != nil {
		return err
	}

	missing := missingRows(rows, o, has.sharedWith(p.Log().Epochs()))
	if len(missing) == 0 {
		return nil
	}
	release, ok := p.Log().HoldCompaction()
	if !ok {
		return nil
	}
	defer release()

	began := time.Now()
	for i := len(missing) - 1; i >= 0 && ctx.Err() == nil && time.Since(began) < m.cfg.TaskInterval; i-- {
		// The disk needs room for all that is still missing. Half of it would be of no use.
		if need := diskBytes(missing[:i+1]); !m.hasRoom(p, need) {
			m.warnNoRoom(p, need)
			break
		}

		row := &missing[i]
		if err := m.recallSegment(ctx, p.Log(), row); err != nil {
			return fmt.Errorf("bringing [%d, %d) back to the disk: %w", row.BaseOffset, row.EndOffset, err)
		}
	}

	log := m.log.With("topic", p.Topic(), "partition", p.Key().Partition, "log_start", o.LogStart)
	switch start := p.Offsets().LocalStart; {
	case start <= o.LogStart:
		log.Info("a compacted log is whole again")
	case start < o.LocalStart:
		log.Info("a compacted log comes back from the bucket", "first_offset", start)
	}
	return nil
}

// missingRows returns the live segments with records that only the bucket has, up to where the
// local log begins. There are none while the bucket has a gap before that, or another history.
func missingRows(rows []metadata.RemoteSegment, o replica.Offsets, has coverage) []metadata.RemoteSegment {
	from := segmentOf(rows, o.LogStart)
	to := segmentOf(rows, o.LocalStart-1)
	if to == len(rows) || rows[to].BaseOffset >= o.LocalStart || !has.holds(rows[from].BaseOffset, o.LocalStart) {
		return nil
	}
	return rows[from : to+1]
}

// diskBytes returns how much of a disk the segments of rows take, with their indexes.
func diskBytes(rows []metadata.RemoteSegment) (bytes int64) {
	for i := range rows {
		bytes += rows[i].LogBytes + rows[i].IdxBytes
	}
	return bytes
}

// hasRoom returns true if the disk of p has room for need bytes, besides what is kept free.
func (m *Manager) hasRoom(p *replica.Partition, need int64) bool {
	total, usable := m.cfg.Space(p.Log().DirPath())
	return total < 0 || usable-MinFree(m.cfg.MinFree, total) >= need
}

// warnNoRoom logs that the disk of p has no room for need bytes, unless the log has said so before.
func (m *Manager) warnNoRoom(p *replica.Partition, need int64) {
	if m.copies.tellOnce(p.Key()) {
		m.log.Warn("a compacted log has no room on the disk", "topic", p.Topic(), "partition", p.Key().Partition,
			"bytes", need, "hint", "its older records are read from the bucket, and are not compacted; make space")
	}
}

// recallSegment puts a live segment before the local log.
func (m *Manager) recallSegment(ctx context.Context, l *commitlog.Log, row *metadata.RemoteSegment) error {
	// A store may fall silent in the middle. This has as long as the upload had.
	ctx, cancel := m.uploadTime(ctx)
	defer cancel()

	bundle, err := fetchBundle(ctx, m.cfg.Bucket, row)
	if err != nil {
		return err
	}
	body, err := getLog(ctx, m.cfg.Bucket, row)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // read only

	return l.Prepend(commitlog.Earlier{BaseOffset: row.BaseOffset, EndOffset: row.EndOffset, Bytes: row.LogBytes,
		Log: &checkedReader{r: body, want: row.LogCRC32C, key: LogKey(row)}, TxnIndex: bundle.TxnIndex,
		ProducerSnapshot: producersOf(row, bundle)})
}
