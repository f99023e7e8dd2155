package clone

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// An Incoming is a sealed segment whose batches were fetched from another cluster. Its topic does
// not exist here yet (docs/internals/design/0010-moving-in.md).
type Incoming struct {
	Row   metadata.RemoteSegment
	Whole bool // every offset has its record: compaction has taken none

	built   *segment.Built
	storage *manifest.Storage
}

// StoreAs has Import compress s and choose its storage class as a broker would, in a topic with the
// settings c. The compressed object waits in dir. degraded is told if either fails, which fails no import.
func (s *Incoming) StoreAs(c *config.Topic, dir *commitlog.Dir, degraded func(cause error)) {
	s.storage.Degraded = func(_ string, cause error) { degraded(cause) }
	s.storage.Class = func(row *metadata.RemoteSegment) string { return tier.ClassOf(c, row, true, 0, time.Now()) }
	s.storage.KeyFilter = c.KeyFilters
	if c.TierCompression {
		s.storage.Scratch = func(int64) (segment.ScratchFile, error) { return dir.Scratch() }
	}
}

// NewIncoming reads and checks a sealed segment of partition tp, and makes its row and its bundle.
// epoch is the latest leader epoch in the segment's log. The caller releases sealed after Import.
func NewIncoming(cluster uuid.UUID, topic string, tp metadata.TopicPartition, epoch int32,
	sealed *commitlog.Sealed) (*Incoming, error) {
	src := segment.SealedSource(topic, tp, sealed)
	src.ClusterID = cluster
	src.Segment.LeaderEpoch = epoch
	src.Segment.Uploader = metadata.NoBroker

	// The next segment needs the producers only to index transactions that are open here. So the
	// last segment has none, and no id or epoch of the other cluster holds up a producer.
	producers, err := commitlog.ReadSnapshot(sealed.ProducerSnapshot)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(producers, openThere) {
		src.Producers = nil
	}

	b, err := segment.Build(src)
	if err != nil {
		return nil, err
	}
	return &Incoming{Row: sizedRow(b), Whole: b.Sum.Whole, built: b, storage: &manifest.Storage{}}, nil
}

// Import takes s from intent to live in store, and notes in s.Row how it is stored.
func (p *Publisher) Import(ctx context.Context, store manifest.Imports, s *Incoming) error {
	pipeline := p.pipeline.ForImport(tier.AdaptImports(store), *s.storage)
	edit, err := s.stage(ctx, pipeline)
	if err != nil {
		return err
	}
	return pipeline.Commit(ctx, edit)
}

// stage returns the edit that adds s.
func (s *Incoming) stage(ctx context.Context, p *manifest.Publisher) (metadata.SegmentEdit, error) {
	// The sweeper takes the objects of an older intent for orphans. What came later would stay.
	ctx, cancel := context.WithTimeout(ctx, tier.IntentGrace/4*3)
	defer cancel()

	edit := metadata.SegmentEdit{Partition: s.Row.TopicPartition, Fence: metadata.Unfenced(),
		Cause: metadata.CauseImport}
	err := p.Stage(ctx, &edit, s.built)
	row := &s.built.Segment
	s.Row.IdxBytes, s.Row.StoredBytes, s.Row.StorageClass = row.IdxBytes, row.StoredBytes, row.StorageClass
	return edit, err
}

// StateBehind returns the leader epochs and the producer snapshot with which a log goes on behind
// an incoming segment. The snapshot is empty unless a transaction is open there.
func StateBehind(ctx context.Context, b objstore.Bucket,
	row *metadata.RemoteSegment) ([]commitlog.EpochEntry, []byte, error) {
	bundle, err := segment.FetchBundle(ctx, b, row)
	if err != nil {
		return nil, nil, err
	}
	return bundle.LeaderEpochs, bundle.Producers, nil
}
