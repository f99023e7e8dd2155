package tiering

import (
	"varve/tiering/internal/compact"
	"varve/tiering/internal/merge"
	"varve/tiering/internal/rebuild"
	"varve/tiering/internal/repair"
	"varve/tiering/internal/tier"
)

// The jobs that run on the tier.Runner get from the shared state only what they use.

func newDigester(s *tier.State) *repair.Digester {
	return repair.NewDigester(repair.DigestConfig{Runner: s.Runner, Attempts: s.Digests, Store: s.Store,
		Bucket: s.Config.Bucket, Suspect: s.Catalog.Suspects.Add})
}

func newGapCloser(s *tier.State) *rebuild.GapCloser {
	return rebuild.NewGapCloser(rebuild.GapConfig{Losses: s, Runner: s.Runner, Attempts: s.GapSearches,
		Self: s.Config.Self, Store: s.Store, Catalog: s.Catalog, Log: s.Log})
}

func newMerger(s *tier.State) *merge.Merger {
	uploadedBytes := func() int64 {
		_, total := s.Metrics.Activities.Snapshot()
		return total.CopyBytes
	}
	return merge.NewMerger(merge.Config{Rewriter: s, Rules: s, Runner: s.Runner,
		Merges: s.Merges, Compactions: s.Compactions,
		Store: s.Store, Manifest: s.Config.Manifest, Bucket: s.Bucket, Catalog: s.Catalog, Publisher: s.Publisher,
		Now: s.Now, MergeRate: s.Config.MergeRate, RetentionInterval: s.Config.RetentionInterval,
		LeaderSlots: s.LeaderSlots, Deferral: &s.Deferral, UploadedBytes: uploadedBytes, LowOnSpace: s.LowOnSpace.Load,
		CountMerge: s.Metrics.Merged, Log: s.Log})
}

func newCompactor(s *tier.State, requestUpload tier.RequestUpload) *compact.Compactor {
	cfg := s.Config
	shipsTails := func() bool { return s.Tail != nil && !s.Unsupported.Tails && cfg.TailInterval() != 0 }
	return compact.New(compact.Config{Rewriter: s, Runner: s.Runner,
		Compactions: s.Compactions, Seals: s.Seals, RequestUpload: requestUpload,
		Self: cfg.Self, Store: s.Store, Unsupported: s.Unsupported.Compaction,
		Manifest: cfg.Manifest, Bucket: s.Bucket, Catalog: s.Catalog, Publisher: s.Publisher,
		ShipsTails: shipsTails, Image: cfg.Image, Converted: cfg.Converted, Cleaner: cfg.Cleaner, Space: cfg.Space,
		Now: s.Now, TaskInterval: cfg.TaskInterval, RetentionInterval: cfg.RetentionInterval,
		Log: s.Log, Registerer: cfg.Registerer})
}
