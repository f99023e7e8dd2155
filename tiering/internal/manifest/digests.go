package manifest

import (
	"context"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering/internal/segment"
)

// Digests stores the segment.Digest of segments. internal/store/manifest documents the methods.
type Digests interface {
	SetDigest(ctx context.Context, id uuid.UUID, digest []byte) error
	DigestOf(ctx context.Context, id uuid.UUID) ([]byte, error)
	LastWithoutDigest(ctx context.Context, tp metadata.TopicPartition, end int64) (*metadata.RemoteSegment, error)
}

// addDigest stores the digest of b with its intent, if it needs one. So it is never live without it.
func (p *Publisher) addDigest(ctx context.Context, b *segment.Built) error {
	if p.digests == nil || !segment.NeedsDigest(b) {
		return nil
	}
	digest, err := segment.Digest(b.Log, b.Segment.LogBytes)
	if err != nil {
		return err
	}
	return p.digests.SetDigest(ctx, b.Segment.ID, digest)
}
