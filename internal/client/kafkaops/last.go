package kafkaops

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// firstStep is how many offsets a LastSearch reads at first. Each further step is twice as long.
const firstStep = 256

// A LastSearch finds the last record of a key, from the end of a log backwards. It is not safe for concurrent use.
type LastSearch struct {
	Log     Log      // of committed records
	Skipper *Skipper // may be nil
	Matches func(*kgo.Record) (bool, error)
}

// Find returns a record for each partition that has a match: the last one as of some moment of the call. spans are
// whole logs.
func (s LastSearch) Find(ctx context.Context, spans []Span) (found []*kgo.Record, err error) {
	// One look-up serves all partitions. Without the index the search only takes longer.
	left := slices.Clone(spans)
	_ = s.Skipper.Skip(ctx, left, true, func(int) {})

	for i, span := range spans {
		last, err := s.searchBack(ctx, left[i])
		if err == nil {
			last, err = s.catchUp(ctx, span, last)
		}
		if err != nil {
			return nil, partitionError(span.PartitionName, err)
		}
		if last != nil {
			found = append(found, last)
		}
	}
	return found, nil
}

// searchBack returns the last match in span, or nil.
func (s LastSearch) searchBack(ctx context.Context, span Span) (*kgo.Record, error) {
	for step := int64(firstStep); span.First < span.End; step = 2 * min(step, span.End) {
		left := []Span{span}
		_ = s.Skipper.Skip(ctx, left, true, func(int) {})
		if left[0].End < span.End {
			step = firstStep
		}

		part := left[0]
		part.First = max(part.First, part.End-step)
		last, _, err := s.read(ctx, part)
		if last != nil || err != nil {
			return last, err
		}
		span.End = part.First
	}
	return nil, nil
}

// catchUp returns the last match behind searched, or else found. A match there was the last one at some moment of the
// search, so it ends this early.
func (s LastSearch) catchUp(ctx context.Context, searched Span, found *kgo.Record) (*kgo.Record, error) {
	c := CatchUp{Log: s.Log, Partition: searched.PartitionInfo, HasGaps: true} // the index may have skipped some
	for {
		span, err := c.Next(ctx, searched.End)
		if err != nil || span.First == span.End {
			return found, err
		}

		last, hasGaps, err := s.read(ctx, span)
		if last != nil || err != nil {
			return last, err
		}
		c.HasGaps = hasGaps
		searched = span
	}
}

// read returns the last match in span, and whether some of its offsets may have lost their records.
func (s LastSearch) read(ctx context.Context, span Span) (last *kgo.Record, hasGaps bool, err error) {
	err = ScanSpan(ctx, s.Log, span, func(got Fetched) (bool, error) {
		hasGaps = hasGaps || got.HasGaps
		for _, r := range got.Records {
			matches, err := s.Matches(r)
			if err != nil {
				return false, err
			}
			if matches {
				last = r
			}
		}
		return true, nil
	})
	return last, hasGaps, err
}
