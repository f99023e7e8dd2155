package cost

import (
	"math"
	"strings"
	"testing"
)

// The example of docs/replication.md.
func TestReplicationPays(t *testing.T) {
	t.Parallel()
	flows := func(rate float64) (all []Flow) {
		for i := range int32(1000) {
			all = append(all, Flow{rate / 1000, i % 3, []int32{(i + 1) % 3, (i + 2) % 3}})
		}
		return all
	}
	r, busy := NewReport(DefaultPrices(), 0), Streams{}
	busy.Add(flows(20e6), 1)
	r.AddReplication("", "direct", flows(20e6), nil)
	r.AddReplication("", "direct", flows(1e6), nil)
	r.AddReplication("", "bucket", flows(1e6), nil)
	r.AddReplication("", "direct", flows(1e6), busy)
	r.AddReplication("", "direct", flows(math.NaN()), nil)
	for i, want := range []string{"saves 1655.", "costs 179.", "saves 179.", "saves 38.", "unknown"} {
		if got := r.Replication[i].Verdict(); !strings.HasPrefix(got, want) {
			t.Errorf("row %d %s, want %s", i, got, want)
		}
	}
}
