package admin

import (
	"context"

	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
)

// openBucket returns s.Bucket, or else opens the bucket of s.Config. Without s.Store it is only read.
func (s *Service) openBucket(ctx context.Context) (*bucket.Handle, error) {
	switch {
	case s.Bucket != nil:
		return bucket.Of(s.Bucket), nil
	case s.Config.BucketURL == "":
		return nil, errNoBucket
	case s.Store == nil:
		h, err := buckets.OpenToRead(ctx, s.Config.BucketURL, s.Config.BucketSourceURL)
		if err == nil {
			err = objstore.CheckUnmarked(ctx, h)
		}
		return h, buckets.Explain(err)
	}
	h, err := buckets.OpenCurrent(ctx, s.Store, s.Config.BucketURL, s.Config.BucketSourceURL)
	return h, buckets.Explain(err)
}

// OwnBucket returns the bucket, or an error unless it belongs to the cluster whose metadata is in s.Store.
func (s *Service) OwnBucket(ctx context.Context) (*bucket.Handle, error) {
	h, err := s.openBucket(ctx)
	if err != nil {
		return nil, err
	}
	return h, buckets.Explain(buckets.CheckOwner(ctx, s.Store, h))
}
