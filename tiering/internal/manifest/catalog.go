package manifest

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
)

// CatalogPage is how many rows are read from the manifest at a time.
const CatalogPage = 1000

// A Catalog keeps an Index for each partition, and caches their pages, so that most reads cost no
// query. It is exact for a partition whose only uploader is this process; Load brings what others did.
type Catalog struct {
	// Pages has summaries of older segments. nil: all rows stay in memory. It is set before the first use.
	Pages segmentpage.Store

	lister SegmentLister
	cache  atomic.Pointer[pageCache]

	Suspects suspects
	Lost     lostRanges

	mu struct {
		sync.Mutex
		rows    map[metadata.TopicPartition]*Index // no entry: not loaded
		doubted map[metadata.TopicPartition]bool   // rows may be out of date
		loading map[metadata.TopicPartition]*loading
	}
}

// A loading is a look-up under way. There is one at a time for a partition, so that none puts its
// older answer in the place of a newer one.
type loading struct {
	done    chan struct{} // closed at its end
	changed bool          // the live segments changed since it asked: its answer may be from before
}

// NewCatalog returns an empty Catalog that loads from l.
func NewCatalog(l SegmentLister) *Catalog {
	c := &Catalog{lister: l}
	c.SetCacheBytes(0)
	c.mu.rows = map[metadata.TopicPartition]*Index{}
	c.mu.doubted = map[metadata.TopicPartition]bool{}
	c.mu.loading = map[metadata.TopicPartition]*loading{}
	return c
}

// Lister returns what c loads from.
func (c *Catalog) Lister() SegmentLister { return c.lister }

// Packed returns the live segments, nil unless they were loaded. current is false if they may be
// out of date, which matters to callers that change something. Readers are content with them:
// objects outlive their segments for a while.
func (c *Catalog) Packed(tp metadata.TopicPartition) (rows *Index, current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rows = c.mu.rows[tp]
	return rows, rows != nil && !c.mu.doubted[tp]
}

// Covers reports whether the live segments are loaded and up to date, and have all offsets from
// from on that are below to.
func (c *Catalog) Covers(tp metadata.TopicPartition, from, to int64) bool {
	packed, current := c.Packed(tp)
	return current && packed.Gapless <= from && to <= packed.To
}

// EnsurePacked loads the live segments unless they are there and up to date.
func (c *Catalog) EnsurePacked(ctx context.Context, tp metadata.TopicPartition) (*Index, error) {
	if packed, current := c.Packed(tp); current {
		return packed, nil
	}

	l, err := c.begin(ctx, tp)
	if err != nil {
		return nil, err
	}
	defer c.end(tp, l)

	if packed, current := c.Packed(tp); current { // another caller has loaded them meanwhile
		return packed, nil
	}
	return c.fill(ctx, tp, l)
}

// Load reads the live segments from the manifest, as they are now or later.
func (c *Catalog) Load(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	return c.LoadFrom(ctx, tp, 0)
}

// LoadFrom is Load for the rows of Index.Rows.
func (c *Catalog) LoadFrom(ctx context.Context, tp metadata.TopicPartition, offset int64) ([]metadata.RemoteSegment,
	error) {
	x, err := c.LoadPacked(ctx, tp)
	if err != nil {
		return nil, err
	}
	return x.Rows(c.Loader(ctx, tp), offset)
}

// LoadLast is Load for the rows of Index.Last.
func (c *Catalog) LoadLast(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	x, err := c.LoadPacked(ctx, tp)
	if err != nil {
		return nil, err
	}
	return x.Last(c.Loader(ctx, tp))
}

// LoadPacked is Load for a caller that may not need all rows.
func (c *Catalog) LoadPacked(ctx context.Context, tp metadata.TopicPartition) (*Index, error) {
	l, err := c.begin(ctx, tp)
	if err != nil {
		return nil, err
	}
	defer c.end(tp, l)
	return c.fill(ctx, tp, l)
}

// begin waits until nobody else looks up tp.
func (c *Catalog) begin(ctx context.Context, tp metadata.TopicPartition) (*loading, error) {
	for {
		c.mu.Lock()
		other := c.mu.loading[tp]
		if other == nil {
			l := &loading{done: make(chan struct{})}
			c.mu.loading[tp] = l
			c.mu.Unlock()
			return l, nil
		}
		c.mu.Unlock()

		select {
		case <-other.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (c *Catalog) end(tp metadata.TopicPartition, l *loading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.loading, tp)
	close(l.done)
}

// fill reads the live segments, again if they have changed meanwhile, and keeps them. REQUIRES: l
// is the partition's loading.
func (c *Catalog) fill(ctx context.Context, tp metadata.TopicPartition, l *loading) (*Index, error) {
	for {
		packed, err := c.readIndex(ctx, tp)
		if err != nil {
			return nil, err
		}

		// If the live segments changed while the manifest was read, the answer may be
		// from before. Then it is asked again.
		c.mu.Lock()
		changed := l.changed
		l.changed = false
		if !changed {
			c.mu.rows[tp] = packed
			delete(c.mu.doubted, tp)
		}
		c.mu.Unlock()

		if !changed {
			return packed, nil
		}
	}
}

func (c *Catalog) Read(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	return c.ReadFrom(ctx, tp, 0)
}

// ReadFrom returns the live segments that end behind offset from. It asks the manifest, and keeps nothing.
func (c *Catalog) ReadFrom(ctx context.Context, tp metadata.TopicPartition, from int64) ([]metadata.RemoteSegment,
	error) {
	packed, err := c.read(ctx, tp, from)
	if err != nil {
		return nil, err
	}
	return packed.Rows(), nil
}

// readIndex takes one query for a young partition.
func (c *Catalog) readIndex(ctx context.Context, tp metadata.TopicPartition) (*Index, error) {
	var pages []segmentpage.Page
	var oldest metadata.RemoteSegment
	var end int64
	if c.Pages != nil {
		first, err := c.lister.LiveSegments(ctx, tp, 0, segmentpage.RecentRows)
		if err != nil || len(first) < segmentpage.RecentRows {
			return IndexOf(first), err
		}
		if pages, err = c.Pages.SegmentPages(ctx, tp); err != nil {
			return nil, err
		}
		if oldest = first[0]; len(pages) > 0 {
			end = pages[len(pages)-1].To
		}
	}
	recent, err := c.read(ctx, tp, end)
	if err != nil {
		return nil, err
	}
	return newIndex(pages, recent, oldest), nil
}

// read packs each response at once, so that loading takes little more memory than the result.
func (c *Catalog) read(ctx context.Context, tp metadata.TopicPartition, from int64) (*PackedRows, error) {
	var blocks []*block
	for {
		rows, err := c.lister.LiveSegments(ctx, tp, from, CatalogPage)
		if err != nil {
			return nil, err
		}
		blocks = append(blocks, packBlocks(rows)...)
		if len(rows) < CatalogPage {
			return joinBlocks(blocks), nil
		}

		// The lister returns what ends above from, and live segments do not overlap:
		// none comes twice.
		from = TieredEnd(rows)
	}
}

// change edits the rows of a partition if they are loaded, and has a look-up under way repeated.
func (c *Catalog) change(tp metadata.TopicPartition, old []uuid.UUID, add *metadata.RemoteSegment) {
	// Packing takes too long for the mutex. So change begins again if the rows were replaced
	// meanwhile.
	var was, next *Index
	var exact bool
	for {
		c.mu.Lock()
		c.outdate(tp)
		is := c.mu.rows[tp]
		if is != nil && is == was {
			c.mu.rows[tp] = next
			// Loading makes the pages that have changed, or are due.
			if !exact || c.Pages != nil && next.recent.Count >= segmentpage.MaxRows+segmentpage.RecentRows {
				c.mu.doubted[tp] = true
			}
		}
		c.mu.Unlock()

		if is == nil || is == was {
			return
		}
		was = is
		next, exact = was.edit(old, add)
	}
}

// Remove notes segments that are live no longer.
func (c *Catalog) Remove(tp metadata.TopicPartition, ids []uuid.UUID) {
	c.change(tp, ids, nil)
}

// replace notes that s has taken the place of the segments old. Readers see either all of them or
// s. A look-up may have found s already.
func (c *Catalog) replace(old []uuid.UUID, s metadata.RemoteSegment) {
	c.change(s.TopicPartition, old, &s)
}

// Invalidate has a partition loaded again before anything is changed. Until that works, which may be
// long, readers go on with what there is.
func (c *Catalog) Invalidate(tp metadata.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdate(tp)
	c.mu.doubted[tp] = true
}

// Forget drops a partition: what it holds is loaded again when asked for.
func (c *Catalog) Forget(tp metadata.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdate(tp)
	delete(c.mu.rows, tp)
	delete(c.mu.doubted, tp)
}

// outdate has a look-up under way repeated. REQUIRES: mu.
func (c *Catalog) outdate(tp metadata.TopicPartition) {
	if l := c.mu.loading[tp]; l != nil {
		l.changed = true
	}
}

// RetainOnly forgets every partition that is not wanted.
func (c *Catalog) RetainOnly(wanted func(metadata.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tp := range c.mu.rows {
		if !wanted(tp) {
			delete(c.mu.rows, tp)
			delete(c.mu.doubted, tp)
		}
	}
}

// Scan yields the live segments that end behind offset from, or an error as the last value. It asks the manifest as it
// goes, and keeps nothing. So a segment that is merged meanwhile may overlap those yielded before it.
func (c *Catalog) Scan(ctx context.Context, tp metadata.TopicPartition,
	from int64) iter.Seq2[metadata.RemoteSegment, error] {
	return func(yield func(metadata.RemoteSegment, error) bool) {
		// Most callers stop early.
		for at, limit := from, 16; ; limit = min(4*limit, CatalogPage) {
			rows, err := c.lister.LiveSegments(ctx, tp, at, limit)
			if err != nil {
				yield(metadata.RemoteSegment{}, err)
				return
			}
			for _, row := range rows {
				if !yield(row, nil) {
					return
				}
			}
			if len(rows) < limit {
				return
			}
			at = TieredEnd(rows)
		}
	}
}
