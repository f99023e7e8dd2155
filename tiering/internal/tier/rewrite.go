package tier

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/internal/base/vfs"
	"varve/internal/bucket"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A Rewriter has the steps that all jobs take which replace live segments. State documents the methods.
type Rewriter interface {
	PackedRows(ctx context.Context, p Partition) (*manifest.Index, error)
	HasLeadersRecords(ctx context.Context, p Partition) (bool, error)
	UploadTime(ctx context.Context) (context.Context, context.CancelFunc)
	ScratchFor(job string, p Partition, bytes int64) (*vfs.File, error)
	Rewrite(p Partition, limit *rate.Limiter) segment.Rewrite
	NoteDamagedInput(ctx context.Context, err error) *metadata.RemoteSegment
	EditOf(p Partition, epoch int32, cause metadata.Cause, remove ...uuid.UUID) metadata.SegmentEdit
}

// Rewrite returns how segments of p are written again, without a filter. limit may be nil.
func (s *State) Rewrite(p Partition, limit *rate.Limiter) segment.Rewrite {
	return segment.Rewrite{Bucket: s.Config.Bucket, Topic: p.Topic(), IndexInterval: p.Config().IndexIntervalBytes,
		Limit: limit}
}

// ForReading returns the context by which the reads of rows are priced.
func ForReading(ctx context.Context, rows []metadata.RemoteSegment) context.Context {
	if slices.ContainsFunc(rows, func(r metadata.RemoteSegment) bool { return r.IsCold() }) {
		return ctx
	}
	return bucket.WithoutRetrieval(ctx)
}

// NoteDamagedInput has a segment repaired, and returns it, if err is a *segment.InputError that says it is damaged.
func (s *State) NoteDamagedInput(ctx context.Context, err error) *metadata.RemoteSegment {
	input, ok := errors.AsType[*segment.InputError](err)
	if !ok || !segment.Damaged(ctx, s.Config.Bucket, input.Row, input.Err) {
		return nil
	}
	s.Catalog.Suspects.Add(input.Row.ID, input.Err)
	return input.Row
}

// HasLeadersRecords is false if the bucket has other records than p's log, after an unclean election. They are about
// to be replaced.
func (s *State) HasLeadersRecords(ctx context.Context, p Partition) (bool, error) {
	live, err := s.PackedRows(ctx, p)
	if err != nil {
		return false, err
	}
	rows, err := s.RecentRows(ctx, p, live)
	if err != nil {
		return false, err
	}
	epochs, err := s.EpochsOf(ctx, p, rows)
	if err != nil {
		return false, err
	}
	has := Coverage{To: manifest.TieredEnd(rows), Epochs: epochs}
	return has.SharedWith(p.Log().Epochs()).To >= has.To && !manifest.AnyFollowsOtherRecords(p.Log(), rows), nil
}
