package tiering_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/internal/erase"
	segments "varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// With a method too few, these would be adapted as older stores, and lose a feature.
var (
	_ tier.Store           = (*postgres.Store)(nil)
	_ erase.Store          = (*postgres.Store)(nil)
	_ segments.ImportStore = (*postgres.Store)(nil)
	_ tier.Store           = frailErasure{}
	_ erase.Store          = frailErasure{}
)

// An olderStore has only the methods of the released interfaces.
type olderStore interface {
	tiering.Ledger
	tiering.Erasures
}

// A releasedStore has those methods of metadata/postgres.Store that the tier uses.
type releasedStore interface {
	olderStore
	tiering.ErasedVersions
	segments.DeletedTopics
	segments.RestoreLedger
	ReportTail(context.Context, metadata.BrokerID, metadata.TailReport) error
	TailReports(context.Context) (map[metadata.BrokerID]metadata.TailReport, error)
	SegmentsAbove(context.Context, map[metadata.TopicPartition]int64) ([]metadata.RemoteSegment, error)
	WantUploads(context.Context, metadata.TopicID, []int32) error
	ErasureEnds(context.Context, uuid.UUID) ([]metadata.ErasurePartition, error)
}

func TestOlderStoresStillUploadAndErase(t *testing.T) {
	t.Parallel()
	for name, hasTails := range map[string]bool{"the released store": true, "the released interfaces": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var store olderStore
			s := erasingStack{stack: startStack(t, nil, func(c *tiering.Config) {
				store = struct{ releasedStore }{c.Ledger.(*postgres.Store)}
				if !hasTails {
					store = struct{ olderStore }{store}
				}
				c.Ledger = store
			})}
			ships := slices.ContainsFunc(s.tier.Jobs(), func(j jobs.Job) bool { return j.Name == "tail-sweep" })
			if ships != hasTails {
				t.Errorf("the jobs for tail objects run: %v, want %v", ships, hasTails)
			}
			s.appendKeys("a", erasedKey)
			s.upload()
			s.passes(1)

			m := s.tier
			if !hasTails { // such a store refuses erasures in a cluster with tail objects
				m = tiering.New(tiering.Config{Self: 1, Bucket: s.bucket, Manifest: s.store, Ledger: store,
					Partitions: s.replicas, DeleteGrace: time.Nanosecond})
			}
			s.eraser = tiering.NewEraser(m, tiering.EraserConfig{Store: store,
				Dirs: []*commitlog.Dir{s.partition.Log().Dir()}, ClearCache: func() error { return nil }})
			s.erase(s.ask())
			if keys := s.keysIn(s.live()...); keys != "0:a" || len(s.holders()) > 0 {
				t.Errorf("the bucket has %q, and the key is in %v", keys, s.holders())
			}
		})
	}
}
