package console

import (
	"errors"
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

// A reading merges partitions by the times of their records, forward or backward.
type reading struct {
	visit     *visit
	backward  bool
	committed bool
	filter    *filter.Filter
	times     kafkaops.TimeRange
	skipper   *kafkaops.Skipper // nil: nothing is skipped
	skipped   int64             // offsets
	cursors   []*cursor

	records, bytes atomic.Int64          // that were looked at
	undecoded      atomic.Pointer[error] // why the filter has dropped a record that it could not decode
}

// match applies the filter. It fails if the result depends on a schema that the registry cannot supply now.
func (r *reading) match(record *kgo.Record) (bool, error) {
	if !r.times.Contains(record.Timestamp) {
		return false, nil
	}
	var failure, outage error
	if r.filter.MatchDecoded(record, func(field serde.Field) []byte {
		decoded, err := r.visit.decode(record, field)
		if err != nil && !serde.IsPlain(err) {
			failure = err
			if decoded.Type == "" && !errors.Is(err, serde.ErrForbidden) {
				outage = err
			}
		}
		return decoded.JSON
	}) {
		return true, nil
	}
	if failure != nil {
		r.undecoded.Store(new(failure))
	}
	return false, outage
}

func (r *reading) wanted(record *kgo.Record) bool {
	matches, _ := r.match(record) // a page reports r.undecoded
	return matches
}

// A cursor is how far a reading has come in one partition.
type cursor struct {
	partition
	kafkaops.LogRange
	at     int64  // all from here on, or backward all below, is still to be shown
	window int64  // how many offsets the next step back takes
	ahead  []stop // what was fetched, in the order of the reading
}

// A stop is a wanted record, or the end of a stretch without one. Such an end keeps the partitions
// of a search in step, although one of them finds nothing.
type stop struct {
	millis  int64
	next    int64    // where the cursor is behind the stop
	message *message // nil: the end of a stretch
}

// hasMore returns true if a cursor has not reached the end of its partition.
func (r *reading) hasMore(c *cursor) bool {
	if r.backward {
		return c.Err == nil && c.at > c.Start
	}
	return c.Err == nil && c.at < c.End
}

// run returns a page of records. It returns fewer if the partitions end, or if it has searched for
// long enough. A partition that fails is left out, and its cursor has the error.
func (r *reading) run() (found []*message) {
	began := time.Now()
	for first := true; len(found) < recordsPerPage; first = false {
		empty := slices.DeleteFunc(slices.Clone(r.cursors), func(c *cursor) bool {
			return len(c.ahead) > 0 || !r.hasMore(c)
		})
		isSpent := r.bytes.Load() > readingBytes || time.Since(began) > readingTime
		if len(empty) > 0 && isSpent && !first {
			break
		}
		r.skip(empty...)
		r.fill(slices.DeleteFunc(empty, func(c *cursor) bool { return !r.hasMore(c) }))

		c := r.nextInOrder()
		if c == nil {
			break
		}
		if c.ahead[0].message != nil {
			found = append(found, c.ahead[0].message)
		}
		c.at = c.ahead[0].next
		c.ahead = c.ahead[1:]
	}
	return found
}

// nextInOrder returns the cursor whose next stop comes first, or nil if none has a stop.
func (r *reading) nextInOrder() (best *cursor) {
	for _, c := range r.cursors {
		switch {
		case len(c.ahead) == 0:
		case best == nil,
			r.backward && c.ahead[0].millis > best.ahead[0].millis,
			!r.backward && c.ahead[0].millis < best.ahead[0].millis:
			best = c
		}
	}
	return best
}

// fill gives each cursor at least one stop, or an error.
func (r *reading) fill(cursors []*cursor) {
	var fetching errgroup.Group
	fetching.SetLimit(fetchesAtOnce)
	for _, c := range cursors {
		fetching.Go(func() error {
			if r.backward {
				c.Err = r.stepBack(c)
			} else {
				c.Err = r.stepForward(c)
			}
			return nil
		})
	}
	_ = fetching.Wait() // the cursors have the errors
}

// fetchBelow reads a partition once, from an offset on, and drops the records from end on.
func (r *reading) fetchBelow(c *cursor, offset, end int64) (kafkaops.Fetched, error) {
	got, err := r.visit.fetch(c.partition, offset, windowBytes, r.committed)
	got.Records = slices.DeleteFunc(got.Records, func(record *kgo.Record) bool { return record.Offset >= end })
	got.Next = min(got.Next, end)
	r.records.Add(int64(len(got.Records)))
	r.bytes.Add(got.Bytes)
	return got, err
}

func (r *reading) stepForward(c *cursor) error {
	got, err := r.fetchBelow(c, c.at, c.End)
	if err != nil {
		return err
	}

	end := stop{millis: math.MinInt64, next: got.Next}
	for _, record := range got.Records {
		end.millis = record.Timestamp.UnixMilli()
		if r.wanted(record) {
			c.ahead = append(c.ahead, stop{end.millis, record.Offset + 1, r.visit.messageOf(record, inList)})
		}
		if len(c.ahead) == recordsPerPage {
			return nil
		}
	}
	c.ahead = append(c.ahead, end)
	return nil
}

// stepBack reads a window of offsets below the cursor, because a log can only be read forward. The
// window grows while it has few bytes: records may be small, or compaction may have left few.
func (r *reading) stepBack(c *cursor) error {
	end := stop{millis: math.MaxInt64, next: max(c.Start, c.at-c.window)}
	var stops []stop // the newest first
	var bytes int64
	fetches := 0
	for offset := end.next; offset < c.at; fetches++ {
		// The window has reached records that are much denser than those before.
		if bytes > kafkaops.MaxDecompressed && c.window > 1 {
			c.window = max(1, c.window/16)
			return r.stepBack(c)
		}

		got, err := r.fetchBelow(c, offset, c.at)
		if err != nil {
			return err
		}
		if len(got.Records) > 0 {
			end.millis = min(end.millis, got.Records[0].Timestamp.UnixMilli())
		}
		stops = append(r.newestWanted(got.Records), stops...)
		stops = stops[:min(len(stops), recordsPerPage)]
		bytes += got.Bytes
		offset = got.Next
	}

	if fetches <= 2 && c.window < c.at-c.Start {
		c.window *= 4
	}
	c.ahead = stops
	if len(stops) < recordsPerPage {
		c.ahead = append(stops, end)
	}
	return nil
}

// newestWanted returns stops for up to a page of the wanted records, the newest first.
func (r *reading) newestWanted(records []*kgo.Record) (stops []stop) {
	for _, record := range slices.Backward(records) {
		if len(stops) < recordsPerPage && r.wanted(record) {
			stops = append(stops, stop{record.Timestamp.UnixMilli(), record.Offset,
				r.visit.messageOf(record, inList)})
		}
	}
	return stops
}
