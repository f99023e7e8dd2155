// Package drain connects a stopping broker with its tier, which brings the last records into the bucket.
package drain

import (
	"context"

	"varve/metadata"
)

// A Result says whether the bucket has the whole log of a partition.
type Result struct {
	LeaderEpoch        int32
	End, HighWatermark int64
	Err                error // why the bucket lacks records below End; nil: it has them all
	Permanent          bool  // a retry would not help
	// IsPartial says that the bucket has the log only up to End, and that the rest was not acknowledged. That holds
	// only while the topic has no fallback, and the bucket is in the ISR.
	IsPartial bool
}

// Results has an entry for each tiered or compacted partition that the broker leads.
type Results map[metadata.TopicPartition]Result

// A Hook runs when the tier's jobs have ended. The logs must take no more acknowledged writes by then.
type Hook struct {
	// Deadline ends when the tier must stop waiting for the bucket.
	Deadline context.Context
	// Run may call ship repeatedly. Each call waits for the bucket for about a second at most.
	Run func(ship func() Results)
}
