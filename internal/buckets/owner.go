package buckets

import (
	"context"

	"varve/metadata/postgres"
	"varve/tiering"
)

// CheckOwner returns an error if the bucket is not this cluster's. Every object of another cluster
// would be unknown here, and somebody might delete them.
func CheckOwner(ctx context.Context, store *postgres.Store, bucket tiering.Bucket) error {
	cluster, err := store.ClusterID(ctx)
	if err != nil {
		return err
	}
	restore, err := store.RestoreID(ctx)
	if err != nil {
		return err
	}
	return CheckClaim(ctx, bucket, tiering.Owner{Cluster: cluster, Restore: restore})
}

// CheckClaim returns an error unless the bucket belongs to owner.
func CheckClaim(ctx context.Context, bucket tiering.Bucket, owner tiering.Owner) error {
	// Only brokers claim a bucket that has no owner.
	claimed := func(context.Context) (chosen, claimed bool, err error) { return false, true, nil }
	return tiering.Claim(ctx, bucket, owner, claimed)
}
