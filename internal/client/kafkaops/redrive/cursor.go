package redrive

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// A cursor finds records at ascending offsets.
type cursor struct {
	*kafkaops.Reader
	committed bool
	last      kafkaops.Fetched
}

// at returns the record at offset, or nil if there is none.
func (c *cursor) at(ctx context.Context, offset int64) (_ *kgo.Record, err error) {
	if offset >= c.last.Next {
		c.last, err = c.Fetch(ctx, offset, c.committed)
	}
	i, found := slices.BinarySearchFunc(c.last.Records, offset,
		func(r *kgo.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	if !found {
		return nil, err
	}
	return c.last.Records[i], nil
}
