package tiering

import (
	"context"

	"github.com/google/uuid"

	"varve/metadata"
)

// Unavailable reports whether an HTTP status is 429, or at least 500.
//
// Deprecated: Use [StatusError], which tells 501 from the statuses that are worth a retry.
func Unavailable(status int) bool { return StatusError(status) != nil }

// TieredEnd returns the end of the range that Tiered returns; 0: nothing is in the bucket.
//
// Deprecated: Use [Reader.Tiered].
func (r *Reader) TieredEnd(ctx context.Context, tp metadata.TopicPartition) (int64, error) {
	_, end, err := r.Tiered(ctx, tp)
	return end, err
}

// CopySegment is [Publisher.CopySegment] without a lineage, or a check of the bucket's owner.
//
// Deprecated: Use [Publisher.CopySegment].
func CopySegment(ctx context.Context, b Bucket, c metadata.SegmentCopy, topic string) (metadata.RemoteSegment, error) {
	return unguardedPublisher(b).CopySegment(ctx, c, topic)
}

// EndCopies is [Publisher.EndCopies] without a lineage, or a check of the bucket's owner.
//
// Deprecated: Use [Publisher.EndCopies].
func EndCopies(ctx context.Context, b Bucket, c metadata.SegmentCopy, ends OpenEnds) (metadata.RemoteSegment, error) {
	return unguardedPublisher(b).EndCopies(ctx, c, ends)
}

// Store is [Publisher.StoreBranch] without a lineage, or a check of the bucket's owner.
// cluster is the id of the cluster.
//
// Deprecated: Use [Publisher.StoreBranch].
func (b *Branch) Store(ctx context.Context, bucket Bucket, cluster uuid.UUID) error {
	if b.ending != nil {
		b.ending.ClusterID = cluster
	}
	return unguardedPublisher(bucket).StoreBranch(ctx, b)
}

// Put stores both objects, and makes sure that the store has them. The manifest must have the
// intent of Row, which may be older than this call by a moment only.
//
// Deprecated: Use [Publisher.Import].
func (s *Incoming) Put(ctx context.Context, b Bucket) error {
	_, err := s.stage(ctx, unguardedPublisher(b))
	return err
}

// sizedRow returns the row of b with the size that its bundle has if Store or Put writes it. Their
// callers may read the row before.
func sizedRow(b *built) metadata.RemoteSegment {
	unguardedPublisher(nil).encode(&metadata.SegmentEdit{Fence: metadata.Unfenced()}, b)
	return b.Segment
}
