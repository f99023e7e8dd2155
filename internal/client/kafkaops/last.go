package kafkaops

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// firstStep is how many offsets a LastSearch reads at first. Each further step is twice as long.
	firstStep = 256
	// maxCatchUps is how often it reads the records that have come meanwhile.
	maxCatchUps = 20
)

// A CommittedLog reads the committed records of partitions.
type CommittedLog interface {
	Range(ctx context.Context, p PartitionInfo) LogRange
	Fetch(ctx context.Context, p PartitionInfo, offset int64) (Fetched, error)
}

// A LastSearch finds the last record of a key, from the end of a log backwards. It is not safe for concurrent use.
type LastSearch struct {
	Log     CommittedLog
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

// catchUp returns the last match behind searched, or else found. Compaction may have removed the right record during
// the search, in favour of a newer one, and that one in turn. So only a match ends this, or a read without a gap.
func (s LastSearch) catchUp(ctx context.Context, searched Span, found *kgo.Record) (*kgo.Record, error) {
	for range maxCatchUps {
		log := s.Log.Range(ctx, searched.PartitionInfo)
		if log.Err != nil {
			return nil, log.Err
		}
		searched.First, searched.End = searched.End, max(searched.End, log.End)

		last, hasGaps, err := s.read(ctx, searched)
		if last != nil || err != nil {
			return last, err
		}
		if !hasGaps {
			return found, nil
		}
	}
	return nil, errors.New("its new records are removed faster than they are read")
}

// read returns the last match in span, and whether some of its offsets may have lost their records.
func (s LastSearch) read(ctx context.Context, span Span) (last *kgo.Record, hasGaps bool, err error) {
	for at := span.First; at < span.End; {
		got, err := s.Log.Fetch(ctx, span.PartitionInfo, at)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if log := s.Log.Range(ctx, span.PartitionInfo); log.Err == nil && log.Start > at {
				got, err = Fetched{Next: log.Start, HasGaps: true}, nil
			}
		}
		if err != nil {
			return nil, false, err
		}

		for _, r := range got.Records {
			if r.Offset >= span.End {
				break
			}
			matches, err := s.Matches(r)
			if err != nil {
				return nil, false, err
			}
			if matches {
				last = r
			}
		}
		hasGaps = hasGaps || got.HasGaps
		at = got.Next
	}
	return last, hasGaps, nil
}
