package skipindex

import (
	"context"
	"fmt"

	"varve/commitlog/record"
)

// A Checker verifies that a search finds every record of a segment. It holds one set of the filter at a time.
type Checker struct {
	x      *Index
	chunk  int
	loaded int      // how many sets were read
	values []uint64 // of the last one
	err    error
}

// NewChecker returns a Checker of x.
func NewChecker(x *Index) *Checker { return &Checker{x: x} }

// Add checks the next batch. Finish reports the result.
func (c *Checker) Add(ctx context.Context, batch record.Batch) {
	// No search skips a batch that does not decode: see Builder.Add.
	_ = walk(batch, func(r *record.Record) {
		if c.err == nil && !c.finds(ctx, batch, r) && c.err == nil {
			c.err = damaged(fmt.Sprintf("a search would miss offset %d", r.Offset(batch)))
		}
	})
}

func (c *Checker) finds(ctx context.Context, batch record.Batch, r *record.Record) bool {
	x, offset, timestamp := c.x, r.Offset(batch), r.Timestamp(batch)
	for c.chunk < len(x.chunks) && x.chunks[c.chunk].End <= offset {
		c.chunk++
	}
	if c.chunk == len(x.chunks) || timestamp < x.chunks[c.chunk].Min || timestamp > x.chunks[c.chunk].Max {
		return false
	}
	if batch.Control() || !x.HasFilter() || offset >= x.sets[len(x.sets)-1].End {
		return true
	}
	for c.err == nil && (c.loaded == 0 || x.sets[c.loaded-1].End <= offset) {
		c.loadNext(ctx)
	}
	return contains(c.values, x.sets[c.loaded-1].value(HashKey(x.Seed(), r.Key))) &&
		(x.HasSchemaKeys() || !hasSchemaKey(r)) && (x.json != jsonNone || !hasJSONKey(r))
}

func (c *Checker) loadNext(ctx context.Context) {
	s := c.x.sets[c.loaded]
	if c.values = c.values[:0]; cap(c.values) < int(s.Keys) {
		c.values = make([]uint64, 0, s.Keys)
	}
	c.err = c.x.readBlocks(ctx, c.loaded, 0, s.blocks(), func(n int, data []byte) {
		c.values = s.decode(c.values, n, data)
	})
	c.loaded++
}

// Finish verifies the checksums of what no batch has needed, and returns the first error: ErrDamaged, or one of the
// bucket.
func (c *Checker) Finish(ctx context.Context) error {
	for ; c.err == nil && c.loaded < len(c.x.sets); c.loaded++ {
		c.err = c.x.readBlocks(ctx, c.loaded, 0, c.x.sets[c.loaded].blocks(), func(int, []byte) {})
	}
	return c.err
}
