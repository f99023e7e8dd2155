package records

import (
	"context"
	"errors"
	"iter"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/parallel"
	"varve/internal/registry/serde"
)

// A verdict is what the filter makes of a record. If that matches, the other fields are zero.
type verdict struct {
	matches    bool
	unreadable bool  // the value is not JSON, but the filter compares its fields
	failure    error // why a field that the filter has needed is not decoded
	outage     error // such a failure, if the registry cannot supply the schema of an id now
}

// Match applies the filter. It fails if the result depends on a schema that the registry cannot supply now.
func (r *Reading) Match(record *kgo.Record) (bool, error) {
	v := r.examine(record)
	r.count(v)
	return v.matches, v.outage
}

// examineAll applies the filter on all cores, and yields the verdicts in order. Stats has those that it has yielded.
func (r *Reading) examineAll(ctx context.Context, records []*kgo.Record) iter.Seq2[*kgo.Record, verdict] {
	examine := func(_ context.Context, record *kgo.Record) (verdict, int) { return r.examine(record), 0 }
	return func(yield func(*kgo.Record, verdict) bool) {
		for record, v := range parallel.Map(ctx, records, Size, examine) {
			r.count(v)
			if !yield(record, v) {
				return
			}
		}
	}
}

func (r *Reading) examine(record *kgo.Record) (v verdict) {
	if !r.times.Contains(record.Timestamp) {
		return v
	}
	matches, unreadable := r.Filter.MatchDecoded(record, func(field serde.Field) []byte {
		decoded, err := r.Decode(record, field)
		if err != nil && !serde.IsPlain(err) {
			v.failure = err
			if decoded.Type == "" && !decoded.Declared && !errors.Is(err, serde.ErrForbidden) {
				v.outage = err
			}
		}
		return decoded.JSON
	})
	if matches {
		return verdict{matches: true}
	}
	v.unreadable = unreadable
	return v
}

func (r *Reading) count(v verdict) {
	if v.unreadable {
		r.unreadable.Add(1)
	}
	if v.failure != nil {
		r.undecoded.Store(new(v.failure))
	}
}
