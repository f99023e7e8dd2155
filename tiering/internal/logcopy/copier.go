package logcopy

import (
	"context"

	"varve/metadata"
	"varve/tiering/internal/tier"
	"varve/tiering/internal/upload"
)

// A Copier keeps the copies of a broker's compacted logs up to date. It implements upload.Copier.
type Copier struct {
	*upload.Uploader
	States States
}

// AsCopies returns c as the other jobs see it.
func (c *Copier) AsCopies() tier.Copies { return copies{&c.States, c} }

type copies struct {
	*States
	copier *Copier
}

func (c copies) FindSeam(ctx context.Context, p tier.Partition, rows []metadata.RemoteSegment,
	has tier.Coverage) tier.Seam {
	return c.copier.findSeam(ctx, p, rows, has)
}
