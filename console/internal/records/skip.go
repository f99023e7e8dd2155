package records

import (
	"context"
	"time"

	"varve/internal/client/kafkaops"
)

// skipTimeout bounds the look-ups before one fetch. What they have skipped by then stays skipped.
const skipTimeout = 8 * time.Second

// SetTimes limits a reading to a time range, and has it skip by that and by its key.
func (r *Reading) SetTimes(times kafkaops.TimeRange) {
	r.times = times
	r.skipper = kafkaops.NewSkipper(r.Index,
		kafkaops.Search{Times: times, Keys: r.Filter.StoredKeys(), SchemaKeys: r.SchemaKeys})
}

// Times returns the range of SetTimes.
func (r *Reading) Times() kafkaops.TimeRange { return r.times }

// skip moves cursors, which have nothing ahead, past offsets without a match.
func (r *Reading) skip(ctx context.Context, cursors ...*Cursor) {
	if r.skipper == nil || len(cursors) == 0 {
		return
	}
	var spans []kafkaops.Span
	for _, c := range cursors {
		spans = append(spans, r.unread(c))
	}
	ctx, cancel := context.WithTimeout(ctx, skipTimeout)
	defer cancel()
	_ = r.skipper.Skip(ctx, spans, r.Backward, func(n int) { r.skipped += int64(n) }) // the rest is read
	for i, c := range cursors {
		c.At = spans[i].First
		if r.Backward {
			c.At = spans[i].End
		}
	}
}

// unread returns the offsets that a cursor has not passed.
func (r *Reading) unread(c *Cursor) kafkaops.Span {
	if r.Backward {
		return kafkaops.Span{PartitionInfo: c.PartitionInfo, First: c.Start, End: c.At}
	}
	return kafkaops.Span{PartitionInfo: c.PartitionInfo, First: c.At, End: c.End}
}
