package logcopy

import (
	"context"
	"errors"

	"varve/metadata"
	"varve/tiering/internal/tier"
	"varve/tiering/internal/upload"
)

// Removed records of a compacted log wait on the disks as those of other logs do (upload/removed.go), and
// compaction leaves their segments alone. The leader adds them to the copy before it adds later
// ones, or replaces the copy. It gives up a segment that was compacted before its removal: that may
// lack the tombstones of values in the copy.

// AddRemoved is uploadRemoved for the copy of a compacted log. logStart must be the one by which
// the caller picks what it uploads otherwise, because no upload goes back for removed records.
func (c *Copier) AddRemoved(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
	logStart int64) (found bool, err error) {
	if !c.CopiesRemoved(p.Config()) {
		return false, nil
	}
	return c.UploadRemovedWith(ctx, p, epoch, rows, logStart, func(part upload.SegmentPart) error {
		err := c.addWhole(ctx, p, epoch, part, rows)
		if errors.Is(err, upload.ErrCompacted) {
			return upload.ErrNotAddable
		}
		return err
	})
}
