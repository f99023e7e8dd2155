package tiering

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// catalogPage is how many rows are read from the manifest at a time.
const catalogPage = 1000

// catalogIdle is how often the catalog frees the unpacked rows of partitions that nobody reads.
const catalogIdle = 5 * time.Second

// A catalog keeps the live segments of partitions in memory, by offset, so that a read costs no
// query. They are packed, but for those that readers use. The slices that it hands out are
// immutable. It is exact for a partition whose only uploader is this process; load brings what
// others did.
type catalog struct {
	lister SegmentLister

	mu struct {
		sync.Mutex
		rows    map[metadata.TopicPartition]*packedRows // no entry: not loaded
		doubted map[metadata.TopicPartition]bool        // rows may be out of date
		loading map[metadata.TopicPartition]*loading
	}
}

// A loading is a look-up under way. There is one at a time for a partition, so that none puts its
// older answer in the place of a newer one.
type loading struct {
	done    chan struct{} // closed at its end
	changed bool          // the live segments changed since it asked: its answer may be from before
}

func newCatalog(l SegmentLister) *catalog {
	c := &catalog{lister: l}
	c.mu.rows = map[metadata.TopicPartition]*packedRows{}
	c.mu.doubted = map[metadata.TopicPartition]bool{}
	c.mu.loading = map[metadata.TopicPartition]*loading{}
	return c
}

// get returns the live segments if they were loaded. Readers are content with what may be out of
// date: objects outlive their segments for a while.
func (c *catalog) get(tp metadata.TopicPartition) ([]metadata.RemoteSegment, bool) {
	packed, _ := c.packed(tp)
	if packed == nil {
		return nil, false
	}
	return packed.forReader(), true
}

// packed returns the live segments, nil unless they were loaded. current is false if they may be
// out of date, which matters to callers that change something.
func (c *catalog) packed(tp metadata.TopicPartition) (rows *packedRows, current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rows = c.mu.rows[tp]
	return rows, rows != nil && !c.mu.doubted[tp]
}

// covers reports whether the live segments are loaded and up to date, and have all offsets from
// from on that are below to.
func (c *catalog) covers(tp metadata.TopicPartition, from, to int64) bool {
	packed, current := c.packed(tp)
	return current && packed.gapless <= from && to <= packed.to
}

// ensure loads the live segments unless they are there and up to date.
func (c *catalog) ensure(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	packed, err := c.ensurePacked(ctx, tp)
	if err != nil {
		return nil, err
	}
	return packed.rows(), nil
}

// ensurePacked is ensure for a caller that may not need the single rows.
func (c *catalog) ensurePacked(ctx context.Context, tp metadata.TopicPartition) (*packedRows, error) {
	if packed, current := c.packed(tp); current {
		return packed, nil
	}

	l, err := c.begin(ctx, tp)
	if err != nil {
		return nil, err
	}
	defer c.end(tp, l)

	if packed, current := c.packed(tp); current { // another caller has loaded them meanwhile
		return packed, nil
	}
	return c.fill(ctx, tp, l)
}

// load reads the live segments from the manifest, as they are now or later.
func (c *catalog) load(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	l, err := c.begin(ctx, tp)
	if err != nil {
		return nil, err
	}
	defer c.end(tp, l)

	packed, err := c.fill(ctx, tp, l)
	if err != nil {
		return nil, err
	}
	return packed.rows(), nil
}

// begin waits until nobody else looks up tp.
func (c *catalog) begin(ctx context.Context, tp metadata.TopicPartition) (*loading, error) {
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

func (c *catalog) end(tp metadata.TopicPartition, l *loading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.mu.loading, tp)
	close(l.done)
}

// fill reads the live segments, again if they have changed meanwhile, and keeps them. REQUIRES: l
// is the partition's loading.
func (c *catalog) fill(ctx context.Context, tp metadata.TopicPartition, l *loading) (*packedRows, error) {
	for {
		rows, err := c.read(ctx, tp)
		if err != nil {
			return nil, err
		}
		packed := packRows(rows)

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

func (c *catalog) read(ctx context.Context, tp metadata.TopicPartition) ([]metadata.RemoteSegment, error) {
	rows := []metadata.RemoteSegment{}
	for from := int64(0); ; {
		page, err := c.lister.LiveSegments(ctx, tp, from, catalogPage)
		if err != nil {
			return nil, err
		}
		rows = append(rows, page...)
		if len(page) < catalogPage {
			return rows, nil
		}

		// The lister returns what ends above from, and live segments do not overlap:
		// none comes twice.
		from = page[len(page)-1].EndOffset
	}
}

// change replaces the rows of a partition by f(rows) if they are loaded, and has a look-up under
// way repeated. f may be called several times, and with rows that have the change already.
func (c *catalog) change(tp metadata.TopicPartition, f func(rows []metadata.RemoteSegment) []metadata.RemoteSegment) {
	// Packing takes too long for the mutex. So change begins again if the rows were replaced
	// meanwhile.
	var was, next *packedRows
	for {
		c.mu.Lock()
		c.outdate(tp)
		is := c.mu.rows[tp]
		if is != nil && is == was {
			c.mu.rows[tp] = next
		}
		c.mu.Unlock()

		if is == nil || is == was {
			return
		}
		was = is
		next = packRows(f(was.rows()))
	}
}

// remove notes segments that are live no longer.
func (c *catalog) remove(tp metadata.TopicPartition, ids []uuid.UUID) {
	gone := setOf(ids)
	c.change(tp, func(rows []metadata.RemoteSegment) []metadata.RemoteSegment {
		return slices.DeleteFunc(slices.Clone(rows), func(s metadata.RemoteSegment) bool { return gone[s.ID] })
	})
}

// setOf returns ids as a set: a topic that is emptied has thousands.
func setOf(ids []uuid.UUID) map[uuid.UUID]bool {
	set := make(map[uuid.UUID]bool, len(ids))
	for _, id := range ids {
		set[id] = true
	}
	return set
}

// replace notes that s has taken the place of the segments old. Readers see either all of them or
// s. A look-up may have found s already.
func (c *catalog) replace(old []uuid.UUID, s metadata.RemoteSegment) {
	gone := setOf(append(slices.Clip(old), s.ID))
	c.change(s.TopicPartition, func(rows []metadata.RemoteSegment) []metadata.RemoteSegment {
		left := slices.DeleteFunc(slices.Clone(rows), func(r metadata.RemoteSegment) bool { return gone[r.ID] })
		return slices.Insert(left, segmentOf(left, s.BaseOffset), s)
	})
}

// doubt has a partition loaded again before anything is changed. Until that works, which may be
// long, readers go on with what there is.
func (c *catalog) doubt(tp metadata.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdate(tp)
	c.mu.doubted[tp] = true
}

// forget drops a partition: what it holds is loaded again when asked for.
func (c *catalog) forget(tp metadata.TopicPartition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.outdate(tp)
	delete(c.mu.rows, tp)
	delete(c.mu.doubted, tp)
}

// outdate has a look-up under way repeated. REQUIRES: mu.
func (c *catalog) outdate(tp metadata.TopicPartition) {
	if l := c.mu.loading[tp]; l != nil {
		l.changed = true
	}
}

// retainOnly forgets every partition that is not wanted.
func (c *catalog) retainOnly(wanted func(metadata.TopicPartition) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tp := range c.mu.rows {
		if !wanted(tp) {
			delete(c.mu.rows, tp)
			delete(c.mu.doubted, tp)
		}
	}
}

// closeIdle frees the unpacked rows that no reader has asked for since the last call.
func (c *catalog) closeIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, packed := range c.mu.rows {
		packed.closeIfIdle()
	}
}

// tieredEnd is one past the last offset of rows, 0 without any.
func tieredEnd(rows []metadata.RemoteSegment) int64 {
	if len(rows) == 0 {
		return 0
	}
	return rows[len(rows)-1].EndOffset
}

// segmentOf returns the index of the segment that holds offset, or of the first one behind it:
// offsets between two segments hold no records.
func segmentOf(rows []metadata.RemoteSegment, offset int64) int {
	return sort.Search(len(rows), func(i int) bool { return rows[i].EndOffset > offset })
}
