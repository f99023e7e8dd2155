package merge

import (
	"context"
	"log/slog"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/bucket"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// Store is what merges need of Postgres. internal/store/postgres documents the methods.
type Store interface {
	MergeCursor(ctx context.Context, tp metadata.TopicPartition) ([]byte, error)
	SaveMergeCursor(ctx context.Context, tp metadata.TopicPartition, cursor []byte) error
	IsBeingErased(ctx context.Context, topic metadata.TopicID) (bool, error)
	Unindexed(ctx context.Context, tp metadata.TopicPartition, from int64,
		keyFilter bool) (rows []metadata.RemoteSegment, next int64, err error)
}

// Rules say which segments a merge may write. tier.State documents the methods.
type Rules interface {
	MaxRewriteBytes() int64
	MaxMergedBytes(p tier.Partition) int64
	BuildsKeyFilters(c *config.Topic) bool
}

// Config of a Merger. All fields are required.
type Config struct {
	tier.Rewriter
	Rules
	Runner *tier.Runner
	// An erasure waits for Merges, and no merge begins beside Compactions.
	Merges, Compactions *tier.Attempts

	Store     Store
	Manifest  manifest.Manifest
	Bucket    *bucket.Handle
	Catalog   *manifest.Catalog
	Publisher *manifest.Publisher

	// Now, MergeRate and RetentionInterval are those of tier.State.
	Now               func() time.Time
	MergeRate         func() int64
	RetentionInterval time.Duration

	// Merges give way to uploads, and to a disk that is nearly full.
	LeaderSlots   *jobs.Limit
	Deferral      *tier.Deferral
	UploadedBytes func() int64 // since the broker started
	LowOnSpace    func() bool

	CountMerge func(parts []metadata.RemoteSegment, merged metadata.RemoteSegment)
	Log        *slog.Logger
}
