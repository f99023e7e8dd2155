package changelog

import (
	"context"
	"slices"

	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
	"varve/tiering"
)

// Seed appends changes without checking them, many in each entry. It is for benchmarks. bucket is the cluster's, or
// nil if it has none.
func Seed(ctx context.Context, store logstore.Store, bucket tiering.Bucket, changes []catalog.Change) error {
	l := New(Config{Store: store, Bucket: bucket})
	if err := l.Load(ctx); err != nil {
		return err
	}
	for batch := range slices.Chunk(changes, 1000) {
		err := l.Update(ctx, func(*catalog.State, func(string) (int32, error)) ([]catalog.Change, error) {
			return batch, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
