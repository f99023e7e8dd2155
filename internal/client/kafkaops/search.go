package kafkaops

import (
	"context"
	"time"
)

// A TimeRange selects records by their timestamps, which need not ascend with their offsets. Until is exclusive, and
// a zero time is no bound.
type TimeRange struct{ Since, Until time.Time }

// IsZero reports whether the range has no bound.
func (r TimeRange) IsZero() bool { return r.Since.IsZero() && r.Until.IsZero() }

// Contains reports whether a timestamp is in the range. Like ListOffsets, it compares whole milliseconds.
func (r TimeRange) Contains(timestamp time.Time) bool {
	ms := timestamp.UnixMilli()
	return (r.Since.IsZero() || ms >= r.Since.UnixMilli()) && (r.Until.IsZero() || ms < r.Until.UnixMilli())
}

// A Search has the conditions on records that the brokers have indexes for.
type Search struct {
	Times TimeRange
	Keys  [][]byte // as stored; empty: any key
	// SchemaKeys says that any key with a schema may match, too: its stored bytes are not known.
	SchemaKeys bool
}

// A Span is the offsets [First, End) of a partition.
type Span struct {
	PartitionInfo
	First, End int64
}

// A Candidate is offsets [First, End) that may have a match.
type Candidate struct {
	First, End int64
	Indexed    bool // an index points here; false: these offsets have none
}

// Candidates say where a span may have matches.
type Candidates struct {
	Ranges []Candidate // ascending
	Next   int64       // the offsets from here on were not looked up
}

// An Index looks up spans of distinct partitions, and returns an entry for each. It may stop early, but has then
// advanced in at least one.
type Index func(context.Context, Search, []Span) ([]Candidates, error)
