package upload

import (
	"context"
	"errors"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/tier"
)

// A Copier deals with logs that are or were compacted on a disk. Package logcopy implements it, and documents the
// methods. It is safe for concurrent use.
type Copier interface {
	UpdateCopy(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
		differs bool) (again bool, err error)
	AddRemoved(ctx context.Context, p tier.Partition, epoch int32, rows []metadata.RemoteSegment,
		logStart int64) (found bool, err error)
	CheckAddable(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment) error
	CarryOpen(ctx context.Context, l *commitlog.Log, rows []metadata.RemoteSegment, u *Upload) error
	Rehydrate(ctx context.Context, p tier.Partition) error
}

// ErrCompacted says that a segment lacks records, so that it cannot be added to a copy.
var ErrCompacted = errors.New("compaction was faster than the upload")

// ErrNotAddable says that a removed segment cannot follow the copy, and is to be given up.
var ErrNotAddable = errors.New("they were compacted, or may lack the end of a transaction in the copy")
