package table

import (
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
)

func TestOwnersChangeOnlyToANewBroker(t *testing.T) {
	t.Parallel()
	moved := 0
	for piece := range int64(1000) {
		switch after := Owner([]metadata.BrokerID{4, 3, 2, 1}, uuid.Nil, piece); after {
		case 4:
			moved++
		case Owner([]metadata.BrokerID{1, 2, 3}, uuid.Nil, piece):
		default:
			t.Fatalf("piece %d has moved to broker %d", piece, after)
		}
	}
	if moved < 200 || moved > 300 || Owner(nil, uuid.Nil) != metadata.NoBroker {
		t.Errorf("%d pieces have moved", moved)
	}
}

func TestLagAndItsCause(t *testing.T) {
	t.Parallel()
	const old = 2 * ReportTTL
	for _, c := range []struct {
		state           PartitionState
		claimed, staged Range
		lag             int64
		cause           Cause
	}{
		{PartitionState{Current: true, Age: old}, Range{0, 0, 10}, Range{}, 0, ""},
		{PartitionState{Current: true, LogStart: 12}, Range{}, Range{}, 0, ""},
		{PartitionState{Current: true}, Range{0, 0, 12}, Range{0, 9, 12}, 3, CauseCommit},
		{PartitionState{Current: true}, Range{0, 4, 10}, Range{}, 4, CauseHistory},
		{PartitionState{Current: true}, Range{0, 0, 4}, Range{}, 6, CauseConverting},
		{PartitionState{Current: true, Report: Report{Gaps: []Range{{0, 0, 6}}}},
			Range{0, 4, 10}, Range{}, 4, CauseGap},
		{PartitionState{Current: true, Age: old, Report: Report{Cause: "slow"}}, Range{}, Range{}, 10, CauseUnknown},
		{PartitionState{Leaderless: true}, Range{0, 0, 10}, Range{}, 0, CauseNoLeader},
	} {
		var s Status
		c.state.HighWatermark = 10
		s.SetLag([]PartitionState{c.state}, Normalize([]Range{c.claimed}), Normalize([]Range{c.staged}))
		if s.Lag != c.lag || s.Cause != c.cause {
			t.Errorf("%+v: %d, %q", c, s.Lag, s.Cause)
		}
	}
}

func FuzzParseKey(f *testing.F) {
	prefix := (&Table{ID: uuid.Max}).Prefix()
	for _, key := range []string{prefix + "data/a", strings.ReplaceAll(prefix, "f", "F"), "tables/a/b/c", ""} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if topic, id, ok := ParseKey(key); ok && !strings.HasPrefix(key, (&Table{ID: id, Topic: topic}).Prefix()) {
			t.Error(topic, id)
		}
		if _, id, ok := ParseKey(prefix + key); !ok || id != uuid.Max {
			t.Error(id, ok)
		}
	})
}
