// Package drain connects a stopping broker with its tier, which brings the last records into the bucket.
// The hook travels in a context, because the exported API of package tiering is frozen.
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

type hookKey struct{}

// WithHook returns a context for tiering.Manager.Run.
func WithHook(ctx context.Context, h Hook) context.Context {
	return context.WithValue(ctx, hookKey{}, h)
}

// HookOf returns the Hook of ctx, if it has one.
func HookOf(ctx context.Context) (Hook, bool) {
	h, ok := ctx.Value(hookKey{}).(Hook)
	return h, ok
}
