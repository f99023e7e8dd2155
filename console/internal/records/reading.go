// Package records reads, searches and copies the records of a topic for the console. It knows neither HTTP nor
// ACLs: the functions of a Config act with a person's permissions.
package records

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/console/internal/filter"
	"varve/internal/client/kafkaops"
	"varve/internal/registry/serde"
)

const (
	// recordsPerPage is how many records a reading returns at most.
	recordsPerPage = 50
	// readingBytes and readingTime bound a search. The next page goes on from where it has ended.
	readingBytes = 64 << 20
	readingTime  = 3 * time.Second
	// fetchesAtOnce is how many partitions a reading asks at a time.
	fetchesAtOnce = 4
	// windowBytes is about how much a reading takes of a partition at a time.
	windowBytes = 256 << 10
)

// Config says what a Reading looks for, and how it reaches the records. Its functions act for one person and one
// request, and must be safe for concurrent use.
type Config struct {
	Filter     *filter.Filter
	Committed  bool // aborted records are left out
	SchemaKeys bool // Decode may decode keys, so that the stored key of a match can differ from the filter's

	// Fetch reads about maxBytes of a partition.
	Fetch func(p kafkaops.PartitionInfo, offset int64, maxBytes int32, committed bool) (kafkaops.Fetched, error)
	// Range returns where a partition begins and ends now.
	Range func(p kafkaops.PartitionInfo, committed bool) kafkaops.LogRange
	// Compaction returns that of the topic, as it is now.
	Compaction func(context.Context) kafkaops.Compaction
	// Decode returns a key or value as JSON, and neither JSON nor an error for data without a schema.
	Decode func(*kgo.Record, serde.Field) (serde.Decoded, error)
	// Index finds the offsets that may have a key or a time.
	Index kafkaops.Index
	// Authorize returns an error if the person may no longer read the topic. Scan calls it before each fetch.
	Authorize func() error
}

// A Reading searches partitions of one topic. The caller positions its Cursors, and then calls Page or Scan, which
// move them. It is not safe for concurrent use.
type Reading struct {
	Config
	Backward bool
	Cursors  []*Cursor
	// IsState says that the cursors end where their partitions did. Scan moves these ends if compaction calls for it.
	IsState bool
	// Resumes is of the first cursor with more, if an earlier Scan has ended within it. Scan leaves the next one here.
	Resumes *kafkaops.Resumption
	// CacheBytes is how much of the bucket a broker keeps in memory; 0: unknown.
	CacheBytes int64

	times   kafkaops.TimeRange
	skipper *kafkaops.Skipper // nil: nothing is skipped
	skipped int64             // offsets

	unreadable     atomic.Int64
	records, bytes atomic.Int64          // that were looked at
	undecoded      atomic.Pointer[error] // why the filter has dropped a record that it could not decode
}

// Stats says how much work a page has taken, and how much is left.
type Stats struct {
	Records, Bytes int64 // that were looked at
	Skipped, Left  int64 // offsets that cannot match, and those for the next pages
	Unreadable     int64 // records that have failed the filter because their value could not be read or compared
	Undecoded      error // why the filter has dropped a record that it could not decode
}

// Stats returns the totals so far.
func (r *Reading) Stats() Stats {
	stats := Stats{Records: r.records.Load(), Bytes: r.bytes.Load(), Skipped: r.skipped,
		Unreadable: r.unreadable.Load()}
	if err := r.undecoded.Load(); err != nil {
		stats.Undecoded = *err
	}

	for _, c := range r.Cursors {
		if span := r.unread(c); r.hasMore(c) {
			stats.Left += span.End - span.First
		}
	}
	return stats
}

// A Cursor is how far a reading has come in one partition.
type Cursor struct {
	kafkaops.PartitionInfo
	kafkaops.LogRange
	At int64 // all from here on, or backward all below, is still to be shown

	// LocalStart is the offset below which only the bucket has records. It is needed if MayTakeTurns.
	LocalStart int64
	// NextMillis is the time at which the merge needs this partition again; 0: at once. Page leaves it for the next
	// page, which then need not read the partition to find that out.
	NextMillis int64
}

// A pager merges partitions by the times of their records, for one call of Page.
type pager[M any] struct {
	*Reading
	convert func(*kgo.Record) *M
	buffers []*buffer[M]

	began     time.Time
	hasPassed bool // a turn has read far without a match, so the page may end without a record
}

// A buffer is a cursor with what was fetched ahead of it.
type buffer[M any] struct {
	*Cursor
	window int64     // how many offsets the next step back takes
	ahead  []stop[M] // in the order of the reading

	takesTurns bool  // where only the bucket has the records
	logBytes   int64 // that were fetched
}

// position returns where the next step begins.
func (c *buffer[M]) position() int64 {
	if len(c.ahead) == 0 {
		return c.At
	}
	return c.ahead[len(c.ahead)-1].next
}

// A stop is a wanted record, or the end of a stretch without one. Such an end keeps the partitions
// of a search in step, although one of them finds nothing.
type stop[M any] struct {
	millis  int64
	next    int64 // where the cursor is behind the stop
	message *M    // nil: the end of a stretch
}

// hasMore returns true if a cursor has not reached the end of its partition.
func (r *Reading) hasMore(c *Cursor) bool { return r.hasMoreFrom(c, c.At) }

func (r *Reading) hasMoreFrom(c *Cursor, offset int64) bool {
	if r.Backward {
		return c.Err == nil && offset > c.Start
	}
	return c.Err == nil && offset < c.End
}

// Page returns a page of records. It returns fewer if the partitions end, or if it has searched for
// long enough. A partition that fails is left out, and its cursor has the error.
//
// A record shares the memory of its whole fetch, so Page keeps only what convert makes of it. convert is called
// concurrently, also for records that the page does not get, and must not return nil.
func Page[M any](ctx context.Context, r *Reading, convert func(*kgo.Record) *M) []*M {
	p := &pager[M]{Reading: r, convert: convert, began: time.Now()}
	inBucket := r.countInBucket()
	for _, c := range r.Cursors {
		b := &buffer[M]{Cursor: c, window: int64(1 + recordsPerPage/len(r.Cursors)),
			takesTurns: r.exceedsCache(inBucket[c.Leader])}
		if c.NextMillis != 0 && r.hasMore(c) {
			b.ahead = []stop[M]{{millis: c.NextMillis, next: c.At}}
		}
		p.buffers = append(p.buffers, b)
	}

	found := p.run(ctx)
	for _, c := range p.buffers {
		p.leaveTime(c)
	}
	return found
}

// isSpent reports whether the page has searched for long enough.
func (r *pager[M]) isSpent() bool {
	return r.bytes.Load() > readingBytes || time.Since(r.began) > readingTime
}

func (r *pager[M]) run(ctx context.Context) (found []*M) {
	for first := true; len(found) < recordsPerPage; first = false {
		empty := slices.DeleteFunc(slices.Clone(r.buffers), func(c *buffer[M]) bool {
			return len(c.ahead) > 0 || !r.hasMore(c.Cursor)
		})
		if len(empty) > 0 && r.isSpent() && !first {
			break
		}

		isFilled := r.fill(ctx, empty)
		if !isFilled {
			break
		}

		c := r.nextInOrder()
		if c == nil {
			break
		}
		if c.ahead[0].message != nil {
			found = append(found, c.ahead[0].message)
		}
		c.At = c.ahead[0].next
		c.ahead = c.ahead[1:]
	}
	return found
}

// nextInOrder returns the cursor whose next stop comes first, or nil if none has a stop.
func (r *pager[M]) nextInOrder() (best *buffer[M]) {
	for _, c := range r.buffers {
		switch {
		case len(c.ahead) == 0:
		case best == nil,
			r.Backward && c.ahead[0].millis > best.ahead[0].millis,
			!r.Backward && c.ahead[0].millis < best.ahead[0].millis:
			best = c
		}
	}
	return best
}

// fill gives each cursor at least one stop or an error, or moves it to its end. It returns false if the page has to end
// before that.
func (r *pager[M]) fill(ctx context.Context, empty []*buffer[M]) bool {
	var cursors []*Cursor
	for _, c := range empty {
		cursors = append(cursors, c.Cursor)
	}
	r.skip(ctx, cursors...)

	var stepping, waiting []*buffer[M]
	for _, c := range empty {
		switch {
		case !r.hasMore(c.Cursor):
		case r.needsTurn(c):
			waiting = append(waiting, c)
		default:
			stepping = append(stepping, c)
		}
	}

	r.step(ctx, stepping)
	return r.takeTurns(ctx, waiting)
}

// step gives each cursor at least one more stop, or an error.
func (r *pager[M]) step(ctx context.Context, cursors []*buffer[M]) {
	var fetching errgroup.Group
	fetching.SetLimit(fetchesAtOnce)
	for _, c := range cursors {
		fetching.Go(func() error {
			if r.Backward {
				c.Err = r.stepBack(ctx, c)
			} else {
				c.Err = r.stepForward(ctx, c)
			}
			return nil
		})
	}
	_ = fetching.Wait() // the cursors have the errors
}

// fetchBelow reads a partition once, from an offset on, and drops the records from end on.
func (r *pager[M]) fetchBelow(c *buffer[M], offset, end int64) (kafkaops.Fetched, error) {
	got, err := r.Fetch(c.PartitionInfo, offset, windowBytes, r.Committed)
	got = got.Below(end)
	r.records.Add(int64(len(got.Records)))
	r.bytes.Add(got.Bytes)
	c.logBytes += got.LogBytes
	return got, err
}

func (r *pager[M]) stepForward(ctx context.Context, c *buffer[M]) error {
	got, err := r.fetchBelow(c, c.position(), c.End)
	if err != nil {
		return err
	}

	end := stop[M]{millis: math.MinInt64, next: got.Next}
	for record, v := range r.examineAll(ctx, got.Records) {
		end.millis = record.Timestamp.UnixMilli()
		if v.matches {
			c.ahead = append(c.ahead, stop[M]{end.millis, record.Offset + 1, r.convert(record)})
		}
		if len(c.ahead) >= recordsPerPage {
			return nil
		}
	}
	c.ahead = append(c.ahead, end)
	return nil
}

// stepBack reads a window of offsets below the cursor, because a log can only be read forward. The
// window grows while it has few bytes: records may be small, or compaction may have left few.
func (r *pager[M]) stepBack(ctx context.Context, c *buffer[M]) error {
	top := c.position()
	end := stop[M]{millis: math.MaxInt64, next: max(c.Start, top-c.window)}
	var stops []stop[M] // the newest first
	var bytes int64
	fetches := 0
	for offset := end.next; offset < top; fetches++ {
		// The window has reached records that are much denser than those before.
		if bytes > kafkaops.MaxDecompressed && c.window > 1 {
			c.window = max(1, c.window/16)
			return r.stepBack(ctx, c)
		}

		got, err := r.fetchBelow(c, offset, top)
		if err != nil {
			return err
		}
		if len(got.Records) > 0 {
			end.millis = min(end.millis, got.Records[0].Timestamp.UnixMilli())
		}
		stops = append(r.newestWanted(ctx, got.Records), stops...)
		stops = stops[:min(len(stops), recordsPerPage)]
		bytes += got.Bytes
		offset = got.Next
	}

	if fetches <= 2 && c.window < top-c.Start {
		c.window *= 4
	}
	c.ahead = append(c.ahead, stops...)
	if len(stops) < recordsPerPage {
		c.ahead = append(c.ahead, end)
	}
	return nil
}

// newestWanted returns stops for up to a page of the wanted records, the newest first. It reverses records.
func (r *pager[M]) newestWanted(ctx context.Context, records []*kgo.Record) (stops []stop[M]) {
	slices.Reverse(records)
	for record, v := range r.examineAll(ctx, records) {
		if v.matches {
			stops = append(stops, stop[M]{record.Timestamp.UnixMilli(), record.Offset, r.convert(record)})
		}
		if len(stops) == recordsPerPage {
			break
		}
	}
	return stops
}

// LeaveOut has a backward reading end at the offsets that a tail has seen. A partition whose leader
// does not answer keeps its offset for the next time.
func (r *Reading) LeaveOut(seen map[int32]int64) {
	for _, c := range r.Cursors {
		offset, known := seen[c.Partition]
		switch {
		case known && c.Err != nil:
			c.End = offset
		case known:
			c.Start = max(c.Start, offset)
		}
	}
}
