package clone

import (
	"context"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// Store is [Publisher.StoreBranch] without a lineage, or a check of the bucket's owner.
// cluster is the id of the cluster.
//
// Deprecated: Use [Publisher.StoreBranch].
func (b *Branch) Store(ctx context.Context, bucket objstore.Bucket, cluster uuid.UUID) error {
	if b.ending != nil {
		b.ending.ClusterID = cluster
	}
	return Unguarded(bucket).StoreBranch(ctx, b)
}

// Put stores both objects, and makes sure that the store has them. The manifest must have the
// intent of Row, which may be older than this call by a moment only.
//
// Deprecated: Use [Publisher.Import].
func (s *Incoming) Put(ctx context.Context, b objstore.Bucket) error {
	_, err := s.stage(ctx, manifest.UnguardedPublisher(b))
	return err
}

// sizedRow returns the row of b with the size that its bundle has if Store or Put writes it. Their
// callers may read the row before.
func sizedRow(b *segment.Built) metadata.RemoteSegment {
	manifest.UnguardedPublisher(nil).Encode(&metadata.SegmentEdit{Fence: metadata.Unfenced()}, b)
	return b.Segment
}
