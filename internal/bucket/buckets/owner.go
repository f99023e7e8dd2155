package buckets

import (
	"context"

	"varve/internal/store/postgres"
	"varve/tiering"
)

// CheckOwner returns an error if the bucket is not this cluster's. Every object of another cluster
// would be unknown here, and somebody might delete them.
func CheckOwner(ctx context.Context, store *postgres.Store, bucket tiering.Bucket) error {
	owner, err := OwnerOf(ctx, store)
	if err != nil {
		return err
	}
	if err := CheckClaim(ctx, bucket, owner); err != nil {
		return err
	}
	clonedFrom, err := store.ClonedFrom(ctx)
	if err != nil {
		return err
	}
	return CheckSource(ctx, bucket, clonedFrom)
}

// OwnerOf returns the cluster whose metadata is in store, as its bucket names it.
func OwnerOf(ctx context.Context, store *postgres.Store) (owner tiering.Owner, err error) {
	// RestoreID refuses an empty database, in which ClusterID would create a cluster and so prevent a restore.
	if owner.Restore, err = store.RestoreID(ctx); err == nil {
		owner.Cluster, err = store.ClusterID(ctx)
	}
	return owner, err
}

// CheckClaim returns an error unless the bucket belongs to owner.
func CheckClaim(ctx context.Context, bucket tiering.Bucket, owner tiering.Owner) error {
	// Only brokers claim a bucket that has no owner.
	claimed := func(context.Context) (chosen, claimed bool, err error) { return false, true, nil }
	return tiering.Claim(ctx, bucket, owner, claimed)
}
