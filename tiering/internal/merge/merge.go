package merge

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// A Merger merges small segments in the bucket, one pass at a time.
type Merger struct {
	Config
	Limit  *rate.Limiter           // of what is read and written
	spoilt map[uuid.UUID]time.Time // when it was found out that a segment must not be merged
	ingest ingestMeter

	job    tier.LeaderJob[partitionState]
	budget time.Duration // what the running pass has left of reindexBudget
}

// A partitionState is what merges remember of a partition.
type partitionState struct {
	merged     lastScan
	compressed lastScan
	rewriting  failedRewrite // the last deferred compression that has failed
	reindexed  *reindexScan
}

const (
	// mergeBurst is how many bytes are read or written at once.
	mergeBurst = 1 << 20
	// A merge has its inputs deleted, which the right database or a restored cluster may still name.
	needs = tier.CurrentDatabase | tier.OwnedBucket
)

// NewMerger returns the Merger of a broker.
func NewMerger(cfg Config) *Merger {
	m := &Merger{Config: cfg, Limit: rate.NewLimiter(0, mergeBurst), spoilt: map[uuid.UUID]time.Time{}}
	m.job = tier.LeaderJob[partitionState]{Runner: cfg.Runner, Name: "merge", Needs: needs, Attempts: cfg.Merges,
		StopsAtFailure: true, Run: m.run}
	return m
}

// unfit reports whether a segment is known to be one that must not be merged.
func (m *Merger) unfit(segment uuid.UUID) bool { return !m.spoilt[segment].IsZero() }

// MergePass merges small segments of the partitions that are led here, one run after another.
func (m *Merger) MergePass(ctx context.Context) error {
	// What was damaged a day ago may be whole again.
	maps.DeleteFunc(m.spoilt, func(_ uuid.UUID, since time.Time) bool { return time.Since(since) > day })
	m.setRate()
	m.budget = reindexBudget
	return m.job.Pass(ctx)
}

func (m *Merger) run(ctx context.Context, p tier.LedPartition, epoch int32, s *partitionState) error {
	if err := m.compressDeferred(ctx, p, epoch, s); err != nil {
		return err
	}
	if err := m.mergePartition(ctx, p, epoch, s); err != nil {
		return err
	}
	return m.reindex(ctx, p, epoch, s)
}

// setRate samples the ingest, and sets and returns the limit in bytes per second.
func (m *Merger) setRate() float64 {
	limit := m.ingest.mergeRate(time.Now(), m.UploadedBytes())
	if configured := m.MergeRate(); configured >= 0 {
		limit = float64(configured)
	}
	m.Limit.SetLimit(rate.Limit(limit))
	return limit
}

// allowMerge sets the rate of the next merge, and reports whether there may be one now. A pass over
// many partitions may last for days, in which all of that changes.
func (m *Merger) allowMerge(ctx context.Context) bool {
	return m.setRate() > 0 && !m.LowOnSpace() && m.Runner.Confirm(ctx, needs)
}

// Merge puts one segment in the place of run, live segments of p without a gap. A part that is
// damaged is reported, and ends the merge without an error.
func (m *Merger) Merge(ctx context.Context, p tier.Partition, epoch int32, run []metadata.RemoteSegment) error {
	if err := m.merge(ctx, p, epoch, run); !errors.Is(err, tier.ErrPostponed) {
		return err
	}
	return nil
}

// merge is Merge, but returns tier.ErrPostponed if run stays.
func (m *Merger) merge(ctx context.Context, p tier.Partition, epoch int32, run []metadata.RemoteSegment) error {
	ctx, cancel := m.UploadTime(ctx)
	defer cancel()

	started := time.Now()
	size := int64(0)
	for i := range run {
		size += run[i].LogBytes
	}
	file, err := m.ScratchFor("merging", p, size)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it has no name any more

	merged, err := m.Rewrite(p, m.Limit).Build(tier.ForReading(ctx, run), run, file)
	if damaged := m.NoteDamagedInput(ctx, err); damaged != nil {
		m.spoilt[damaged.ID] = time.Now()
		return tier.ErrPostponed
	}
	if err != nil {
		return err
	}

	row := &merged.Segment
	edit := m.EditOf(p, epoch, metadata.CauseMerge, manifest.IDsOf(run)...)
	if err := m.Publisher.Stage(ctx, &edit, merged); err != nil {
		return err
	}
	if err := m.Publisher.Commit(ctx, edit); err != nil {
		if p.Offsets().LogStart > row.BaseOffset {
			return tier.ErrPostponed // retention or DeleteRecords was faster
		}
		return err
	}

	m.CountMerge(run, *row)
	m.Log.Info("merged small segments in the bucket", "topic", p.Topic(), "partition", p.Key().Partition,
		"first_offset", row.BaseOffset, "end_offset", row.EndOffset, "segments", len(run), "bytes", row.LogBytes,
		"took", time.Since(started))
	return nil
}
