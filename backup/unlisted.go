package backup

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"varve/metadata"
	"varve/tiering"
)

// findUnlisted asks the store for each segment that m names and the listing lacks, and adds those
// to found that are there. Some stores list an object later than they serve it. Without the
// question, a restore would forget such a live segment, and brokers would delete such an upload.
func findUnlisted(ctx context.Context, bucket tiering.Bucket, m Manifest, states map[uuid.UUID]metadata.SegmentState,
	shares map[uuid.UUID]uuid.UUID, found map[uuid.UUID]objects) error {
	var unlisted []uuid.UUID
	for id, state := range states {
		objects, shared := shares[id]
		if !shared {
			objects = id
		}
		o := found[objects]
		if (state == metadata.SegmentLive || state == metadata.SegmentIntent) && !o.whole() {
			unlisted = append(unlisted, objects)
		}
	}

	var noting sync.Mutex
	for ids := range slices.Chunk(unlisted, forgetBatch) {
		rows, err := m.SegmentsByID(ctx, ids)
		if err != nil {
			return err
		}

		asking, ctx := errgroup.WithContext(ctx)
		asking.SetLimit(requestsAtOnce)
		for i := range rows {
			asking.Go(func() error {
				o, err := statObjects(ctx, bucket, &rows[i])
				if o.log {
					noting.Lock()
					defer noting.Unlock()
					found[rows[i].ID] = o
				}
				return err
			})
		}
		if err := asking.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// statObjects returns what a listing that is not late says of a segment. It does not ask for the
// bundle of a segment whose log is missing.
func statObjects(ctx context.Context, bucket tiering.Bucket, row *metadata.RemoteSegment) (o objects, err error) {
	o = objectsOf(row)
	info, err := bucket.Stat(ctx, tiering.LogKey(row))
	if err == nil {
		o = o.with(true, info.Size)
		info, err = bucket.Stat(ctx, tiering.IdxKey(row))
	}
	if err == nil {
		o = o.with(false, info.Size)
	}

	if errors.Is(err, tiering.ErrNotFound) {
		return o, nil
	}
	return o, err
}
