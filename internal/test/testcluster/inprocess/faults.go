package inprocess

import (
	"context"
	"io"
	"net/url"

	"varve/internal/bucket/objstore"
	"varve/internal/test/testcluster"
	"varve/tiering"
)

// Drivers has no lock, so it is changed before any test runs.
func init() {
	open := objstore.Drivers["file"]
	objstore.Drivers["file"] = func(ctx context.Context, u *url.URL) (tiering.Bucket, error) {
		b, err := open(ctx, u)
		if err != nil {
			return nil, err
		}
		return &blockable{b.(directory), u.Path}, nil
	}
}

// directory is all that the file driver implements.
type directory interface {
	tiering.Bucket
	tiering.Copier
}

// A blockable is a bucket that obeys testcluster.Cluster.BlockTails.
type blockable struct {
	directory
	path string
}

func (b *blockable) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	if testcluster.IsBlocked(b.path, key) {
		return &tiering.ObjectError{Op: "put", Key: key, Err: tiering.ErrUnavailable}
	}
	return b.directory.Put(ctx, key, body, o)
}
