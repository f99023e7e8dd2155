package records

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// scanBytes is about how much a scan takes of a partition at a time. It holds no more than that.
const scanBytes = 1 << 20

// HasRest returns true if a part of the range is still to be scanned.
func (r *Reading) HasRest() bool { return slices.ContainsFunc(r.Cursors, r.hasMore) }

// Offsets returns how many offsets are still to be scanned.
func (r *Reading) Offsets() (total int64) {
	for _, c := range r.Cursors {
		total += max(c.End-c.At, 0)
	}
	return total
}

// Scan calls take with each record, one partition after the other, and moves the cursors behind
// those that take has accepted. It ends without an error at the limit of records, and at the first
// fetch that would begin after patience. HasRest tells these ends from that of the range.
// The reading must go forward.
func (r *Reading) Scan(ctx context.Context, limit int64, patience time.Duration,
	take func(*kgo.Record) error) (taken int64, err error) {
	began := time.Now()
	for _, c := range r.Cursors {
		for r.hasMore(c) {
			if time.Since(began) > patience {
				return taken, nil
			}
			r.skip(ctx, c)
			if !r.hasMore(c) {
				break
			}
			got, err := r.fetchNext(c)
			if err != nil {
				return taken, err
			}

			isBehind := func(record *kgo.Record) bool { return record.Offset >= c.End }
			for record, v := range r.examineAll(ctx, slices.DeleteFunc(got.Records, isBehind)) {
				c.At = record.Offset
				if v.outage != nil {
					return taken, v.outage
				}
				if !v.matches {
					continue
				}
				if taken == limit {
					return taken, nil
				}
				if err := take(record); err != nil {
					return taken, err
				}
				taken++
			}
			c.At = min(got.Next, c.End)
		}
	}
	return taken, nil
}

// fetchNext reads a partition once. It asks for the right each time, because a scan may outlast it,
// and other brokers do not know the person's address.
func (r *Reading) fetchNext(c *Cursor) (kafkaops.Fetched, error) {
	if err := r.Authorize(); err != nil {
		return kafkaops.Fetched{}, err
	}
	return r.Fetch(c.PartitionInfo, c.At, scanBytes, r.Committed)
}
