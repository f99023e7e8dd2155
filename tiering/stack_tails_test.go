package tiering_test

import (
	"context"
	"io"
	"strings"
	"time"

	"varve/internal/base/memory"
	"varve/internal/test/testfault"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/internal/tail"
)

// addTails has the tier ship tails, as it does by default.
func (s *stack) addTails(c *tiering.Config) {
	c.Bucket = &splitBucket{Bucket: c.Bucket}
	c.TailInterval = func() time.Duration { return 5 * time.Millisecond }
	c.TailMemory = memory.NewPool(48 << 20)
	if c.Image == nil {
		c.Image = func() *metadata.Image { return s.publisher.Image() }
	}
}

// A splitBucket keeps tail objects apart. They are written in the background, and would otherwise meet
// the faults and counters that a test has meant for segments.
type splitBucket struct {
	tiering.Bucket
	tails testfault.Memory
}

func (b *splitBucket) of(key string) tiering.Bucket {
	if strings.HasPrefix(key, tail.Prefix) {
		return &b.tails
	}
	return b.Bucket
}

func (b *splitBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	return b.of(key).Put(ctx, key, body, o)
}

func (b *splitBucket) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return b.of(key).Get(ctx, key, offset, length)
}

func (b *splitBucket) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	return b.of(key).Stat(ctx, key)
}

func (b *splitBucket) List(ctx context.Context, prefix, after string, f func(tiering.ObjectInfo) bool) error {
	return b.of(prefix).List(ctx, prefix, after, f)
}

func (b *splitBucket) Delete(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return b.of(keys[0]).Delete(ctx, keys)
}
