package records

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/filter"
	"varve/internal/client/kafkaops"
)

// compactedReading returns a reading of offsets 0 to 2, which have the keys a, b and c. When the first is read, the
// log gets the keys of after, in which _ is a gap.
func compactedReading(t *testing.T, after string, tombstoneMs int64) *Reading {
	t.Helper()
	all, err := filter.New(filter.Query{})
	if err != nil {
		t.Fatal(err)
	}

	keys := "abc"
	fetch := func(_ kafkaops.PartitionInfo, offset int64, _ int32, _ bool) (kafkaops.Fetched, error) {
		got := kafkaops.Fetched{Next: offset + 1, HasGaps: keys[offset] == '_'}
		if !got.HasGaps {
			got.Records = []*kgo.Record{{Key: []byte{keys[offset]}, Value: []byte{}, Offset: offset}}
		}
		keys = after
		return got, nil
	}
	return &Reading{IsState: true, Cursors: []*Cursor{{LogRange: kafkaops.LogRange{End: 3}}}, Config: Config{
		Filter: all, Fetch: fetch, Authorize: func() error { return nil },
		Range: func(kafkaops.PartitionInfo, bool) kafkaops.LogRange {
			return kafkaops.LogRange{End: int64(len(keys))}
		},
		Compaction: func(context.Context) kafkaops.Compaction {
			return kafkaops.Compaction{IsOn: true, TombstoneMs: tombstoneMs}
		}}}
}

func scanKeys(t *testing.T, r *Reading, limit int64) (string, error) {
	var keys strings.Builder
	_, err := r.Scan(t.Context(), limit, time.Hour, func(record *kgo.Record) error {
		_, err := keys.Write(record.Key)
		return err
	})
	return keys.String(), err
}

func TestAScanFollowsCompaction(t *testing.T) {
	t.Parallel()
	if keys, err := scanKeys(t, compactedReading(t, "a_cb", 0), 9); keys != "acb" || err != nil {
		t.Errorf("with a key that moves: %q, %v", keys, err)
	}
	if _, err := scanKeys(t, compactedReading(t, "__c_b", 0), 9); !errors.Is(err, kafkaops.ErrMissedDeletions) {
		t.Errorf("with a tombstone that expires: %v", err)
	}

	fixed := compactedReading(t, "a_cb", 0)
	fixed.IsState = false
	if keys, err := scanKeys(t, fixed, 9); keys != "ac" || err != nil {
		t.Errorf("with an end of its own: %q, %v", keys, err)
	}
}

// The first part meets the gap, and the second one the end.
func TestTheRestOfAScanFollowsCompaction(t *testing.T) {
	t.Parallel()
	r := compactedReading(t, "a_cb", time.Hour.Milliseconds())
	first, firstErr := scanKeys(t, r, 1)
	second, secondErr := scanKeys(t, r, 9)
	if err := errors.Join(firstErr, secondErr); first != "a" || second != "cb" || err != nil {
		t.Errorf("%q and %q, %v", first, second, err)
	}
}
