package sharestate

import (
	"iter"
	"time"
)

// Losses counts the offsets that have ended neither accepted nor as dead letters, since the group's offset was last
// reset. Its JSON is stored.
type Losses struct {
	Expired   int64 `json:"expired"`   // the log start has passed them; some may have been transaction markers
	Exhausted int64 `json:"exhausted"` // at the delivery limit
	Rejected  int64 `json:"rejected"`
	Compacted int64 `json:"compacted"` // or erased
	// Latest is when Unintended last grew.
	Latest time.Time `json:"latest,omitzero"`
}

// Unintended counts the losses that neither a consumer nor a producer has asked for.
func (l Losses) Unintended() int64 { return l.Expired + l.Exhausted }

// Total counts all losses.
func (l Losses) Total() int64 { return l.Unintended() + l.Rejected + l.Compacted }

// ByReason yields each count with its name.
func (l Losses) ByReason() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		_ = yield("expired", l.Expired) && yield("exhausted", l.Exhausted) && yield("rejected", l.Rejected) &&
			yield("compacted", l.Compacted)
	}
}

// Add adds more to l.
func (l *Losses) Add(more Losses) {
	l.Expired += more.Expired
	l.Exhausted += more.Exhausted
	l.Rejected += more.Rejected
	l.Compacted += more.Compacted
	if more.Unintended() > 0 && more.Latest.After(l.Latest) {
		l.Latest = more.Latest.UTC()
	}
}
