package kafkaops

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// maxCatchUps is how often a reader goes on with the records that have come meanwhile.
const maxCatchUps = 20

var errOutrun = errors.New("compaction removes new records faster than they are read: raise min.compaction.lag.ms " +
	"of the topic, and try again")

// A Log reads partitions, always at the same isolation level.
type Log interface {
	Range(ctx context.Context, p PartitionInfo) LogRange
	Fetch(ctx context.Context, p PartitionInfo, offset int64) (Fetched, error)
}

// A CatchUp says where a read of a compacted partition may end. Compaction may have removed a record in favour of one
// behind the end that the reader has set itself, and that one in turn. So only a span without a gap ends the read.
type CatchUp struct {
	Log       Log
	Partition PartitionInfo
	HasGaps   bool // in the last span; the reader sets it

	rounds int
}

// Next returns the span to read behind end. It is empty if the reader has caught up.
func (c *CatchUp) Next(ctx context.Context, end int64) (Span, error) {
	span := Span{c.Partition, end, end}
	if !c.HasGaps {
		return span, nil
	}
	log := c.Log.Range(ctx, c.Partition)
	if log.Err != nil {
		return span, log.Err
	}
	if log.End > end && c.rounds == maxCatchUps {
		return span, errOutrun
	}

	c.rounds++
	c.HasGaps = false
	span.End = max(end, log.End)
	return span, nil
}

// ScanSpan calls visit with the responses for a span, until it returns false or an error. What retention has removed
// is a gap.
func ScanSpan(ctx context.Context, log Log, span Span, visit func(Fetched) (more bool, err error)) error {
	for at := span.First; at < span.End; {
		got, err := log.Fetch(ctx, span.PartitionInfo, at)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if now := log.Range(ctx, span.PartitionInfo); now.Err == nil && now.Start > at {
				got, err = Fetched{Next: now.Start, HasGaps: true}, nil
			}
		}
		if err != nil {
			return err
		}

		got.Records = got.Below(span.End).Records
		if more, err := visit(got); err != nil || !more {
			return err
		}
		at = got.Next
	}
	return nil
}
