package compact

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/vfs"
	"varve/internal/bucket"
	"varve/internal/bucket/compaction"
	"varve/internal/inventory/tombstone"
	"varve/internal/table"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// Store is what compaction needs of Postgres. internal/store/postgres documents the methods.
type Store interface {
	compaction.Store
	IsBeingErased(ctx context.Context, topic metadata.TopicID) (bool, error)
	IsLossAccepted(ctx context.Context, tp metadata.TopicPartition, from, to int64) (bool, error)
	TailReports(ctx context.Context) (map[metadata.BrokerID]metadata.TailReport, error)
}

// A Rewriter is a tier.Rewriter with what only compaction needs. tier.State documents the methods.
type Rewriter interface {
	tier.Rewriter
	OptionalScratch(job string, p tier.Partition, bytes int64) (*vfs.File, error)
	MaxJoinedBytes(p tier.Partition) int64
	PutTombstone(ctx context.Context, t tombstone.Tombstone) error
}

// Config of a Compactor. Its fields are required, unless they or their namesakes in tier.Config say otherwise.
type Config struct {
	Rewriter
	Runner *tier.Runner
	// An erasure waits for Compactions. Seals go on beside them: a pass may outlast max.compaction.lag.ms.
	Compactions, Seals *tier.Attempts
	RequestUpload      tier.RequestUpload

	Self        metadata.BrokerID
	Store       Store
	Unsupported bool // by Store, so that nothing is compacted
	Manifest    manifest.SegmentLister
	Bucket      *bucket.Handle
	Catalog     *manifest.Catalog
	Publisher   *manifest.Publisher

	// ShipsTails reports whether brokers ship tail objects now. Only then is Image called.
	ShipsTails func() bool
	Image      func() *metadata.Image
	Converted  func(context.Context, metadata.TopicPartition) (table.Converted, error)

	Cleaner func() (memory int64, bytesPerSecond float64)
	Space   func(path string) (total, usable int64)

	Now                             func() time.Time // tier.State.Now
	TaskInterval, RetentionInterval time.Duration

	Log        *slog.Logger
	Registerer prometheus.Registerer
}
