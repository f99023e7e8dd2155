package backup

import (
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"varve/metadata"
	"varve/tiering"
)

// FindCuts returns the transactions that are open behind last, the last segments of partitions. It
// passes over a segment whose bundle is missing or damaged: its leader ends what is open there.
func FindCuts(ctx context.Context, bucket tiering.Bucket,
	last []metadata.RemoteSegment) ([]metadata.CutTransaction, error) {
	cuts := make([][]metadata.CutTransaction, len(last))
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(requestsAtOnce)
	for i := range last {
		readers.Go(func() (err error) {
			cuts[i], err = tiering.CutAt(ctx, bucket, &last[i])
			if errors.Is(err, tiering.ErrUnavailable) {
				return err
			}
			return ctx.Err()
		})
	}

	err := readers.Wait()
	return slices.Concat(cuts...), err
}
