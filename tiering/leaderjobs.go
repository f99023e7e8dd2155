package tiering

import (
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
