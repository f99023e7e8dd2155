package tiering

import (
	"context"
	"errors"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

// Removed records of a compacted log wait on the disks as those of other logs do (rescue.go), and
// compaction leaves their segments alone. The leader adds them to the copy before it adds later
// ones, or replaces the copy. It gives up a segment that was compacted before its removal: that may
// lack the tombstones of values in the copy.

// isRescuedToCopy returns true if removed records of a topic with these settings are still added to
// its copy. Nothing is added before the upgrade that copies need.
func (m *Manager) isRescuedToCopy(c *config.Topic) bool {
	if m.cfg.Bucket == nil || !c.RemoteCopy || c.RemoteCopyDisabled || m.cfg.Undelete() <= 0 {
		return false
	}
	return m.checkLevel() == nil
}

// addRemoved is uploadRemoved for the copy of a compacted log. logStart must be the one by which
// the caller picks what it uploads otherwise, because no upload goes back for removed records.
func (m *Manager) addRemoved(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	logStart int64) (found bool, err error) {
	if !m.isRescuedToCopy(p.Config()) {
		return false, nil
	}
	return m.rescueWith(ctx, p, epoch, rows, logStart, func(part segmentPart) error {
		err := m.addWhole(ctx, p, epoch, part, rows)
		if errors.Is(err, errCompacted) {
			return errNotAddable
		}
		return err
	})
}

// errNotAddable says that a removed segment cannot follow the copy, and is to be given up.
var errNotAddable = errors.New("they were compacted, or may lack the end of a transaction in the copy")

// spareEndOfCopy returns what is to be doomed of v.doom. rows are the live segments. The last one
// stays live while removed records are yet to be added behind it, at most for the time of
// Config.Undelete. Otherwise they would begin another copy, and could only be restored apart from
// the older ones.
func (m *Manager) spareEndOfCopy(p partition, epoch int32, rows []metadata.RemoteSegment, v verdict) []span {
	n := len(v.doom)
	if n == 0 || n < len(rows) || !m.isRescuedToCopy(p.Config()) {
		return v.doom
	}

	last := v.doom[n-1]
	waits := max(last.end, m.rescues.get(p.Key(), epoch).done) < v.logStart
	if now := time.Now(); waits && now.Sub(m.copies.spare(p.Key(), last.id, now)) < m.cfg.Undelete() {
		return v.doom[:n-1]
	}
	return v.doom
}
