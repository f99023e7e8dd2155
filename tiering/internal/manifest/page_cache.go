package manifest

import (
	"context"
	"errors"
	"maps"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/lru"
	"varve/internal/bucket/segmentpage"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

const (
	minCacheBytes = 2 << 20
	// plannedRowBytes is what Preload expects a row to take at most. That of a fork takes twice as much as others.
	plannedRowBytes = 128
	// preloadPages is how many pages one call of Preload reads at most.
	preloadPages = 256
)

// ErrStalePage says that segments have changed since an Index was loaded. The catalog has a newer one by then.
var ErrStalePage = kafkaerr.New(kerr.KafkaStorageError, "segments have changed while they were looked up")

type pageCache struct {
	*lru.Cache[uuid.UUID, *PackedRows]
	bytes int64
}

// SetCacheBytes empties the cache of pages, and limits its memory.
func (c *Catalog) SetCacheBytes(bytes int64) {
	bytes = max(bytes, minCacheBytes)
	c.cache.Store(&pageCache{lru.NewCache[uuid.UUID, *PackedRows](bytes), bytes})
}

// Cached returns the rows of a page if they are in memory.
func (c *Catalog) Cached(page uuid.UUID) (*PackedRows, bool) { return c.cache.Load().Get(page) }

// Loader returns a PageLoader that waits for Postgres if a page of tp is not in memory. It may fail with ErrStalePage.
func (c *Catalog) Loader(ctx context.Context, tp metadata.TopicPartition) PageLoader {
	return func(page segmentpage.Page) (*PackedRows, error) {
		if part, found := c.Cached(page.ID); found {
			return part, nil
		}
		rows, err := c.lister.LiveSegments(ctx, tp, page.After, page.Count)
		if err != nil {
			return nil, err
		}
		if part := PackRows(rows); part.Summary == page.Summary {
			c.cache.Load().Put(page.ID, part, part.bytes())
			return part, nil
		}

		// The page is gone already, unless somebody has changed rows with triggers disabled.
		if err := c.Pages.DropSegmentPage(ctx, tp, page); err != nil {
			return nil, err
		}
		if _, err := c.LoadPacked(ctx, tp); err != nil {
			return nil, err
		}
		return nil, ErrStalePage
	}
}

// Preload reads some missing pages if all fit in the cache, so that history stays readable without Postgres.
func (c *Catalog) Preload(ctx context.Context) error {
	c.mu.Lock()
	all := maps.Clone(c.mu.rows)
	c.mu.Unlock()

	var rows, loaded int
	for _, x := range all {
		rows += x.Count - x.recent.Count
	}
	if int64(rows)*plannedRowBytes > c.cache.Load().bytes {
		return nil
	}
	for tp, x := range all {
		for _, page := range x.pages {
			if _, found := c.Cached(page.ID); found || loaded == preloadPages {
				continue
			}
			loaded++
			if _, err := c.Loader(ctx, tp)(page); errors.Is(err, ErrStalePage) {
				break
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}
