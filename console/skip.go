package console

import (
	"context"
	"time"

	"varve/internal/admin"
	"varve/internal/client/kafkaops"
)

// skipTimeout bounds the look-ups before one fetch. What they have skipped by then stays skipped.
const skipTimeout = 8 * time.Second

// index returns the index of keys and times, with the person's permissions.
func (v *visit) index() kafkaops.Index {
	return admin.NewIndex(func(ctx context.Context, req admin.CandidatesRequest) (*admin.CandidatesPage, error) {
		if v.console.cfg.Admin == nil {
			return nil, errNoAdminAPI
		}
		returned, err := v.console.cfg.Admin(ctx, func(ctx context.Context, s *admin.Service) (any, error) {
			return s.Candidates(ctx, v.user(), req, func(admin.Event) {})
		})
		page, _ := returned.(*admin.CandidatesPage)
		return page, err
	})
}

// setTimes limits a reading to a time range, and has it skip by that and by its key.
func (r *reading) setTimes(times kafkaops.TimeRange) {
	r.times = times
	r.skipper = kafkaops.NewSkipper(r.visit.index(),
		kafkaops.Search{Times: times, Keys: r.filter.StoredKeys(), SchemaKeys: r.visit.decoder != nil})
}

// skip moves cursors, which have nothing ahead, past offsets without a match.
func (r *reading) skip(cursors ...*cursor) {
	if r.skipper == nil || len(cursors) == 0 {
		return
	}
	var spans []kafkaops.Span
	for _, c := range cursors {
		spans = append(spans, r.unread(c))
	}
	ctx, cancel := context.WithTimeout(r.visit.ctx, skipTimeout)
	defer cancel()
	_ = r.skipper.Skip(ctx, spans, r.backward, func(n int) { r.skipped += int64(n) }) // the rest is read
	for i, c := range cursors {
		if c.at = spans[i].First; r.backward {
			c.at = spans[i].End
		}
	}
}

// unread returns the offsets that a cursor has not passed.
func (r *reading) unread(c *cursor) kafkaops.Span {
	if r.backward {
		return kafkaops.Span{PartitionInfo: c.partition, First: c.Start, End: c.at}
	}
	return kafkaops.Span{PartitionInfo: c.partition, First: c.at, End: c.End}
}
