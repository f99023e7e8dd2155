package loadreport

import (
	"testing"
	"time"

	"varve/metadata"
)

func TestWritesInTenMinutes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ replicas, change, whole, small int }{
		"idle": {10, 0, 1, 19}, "a trickle": {10, 100, 1, 19}, "busy": {10, 1 << 20, 120, 0},
		"busy and large": {3000, 1 << 20, 40, 0},
	} {
		var r Reporter
		var whole, small int
		samples := map[metadata.TopicPartition]Sample{}
		for p := range int32(c.replicas) {
			samples[metadata.TopicPartition{Partition: p}] = Sample{}
		}
		for i := range 120 {
			samples[metadata.TopicPartition{}] = Sample{MoveBytes: int64(i % 2 * c.change)}
			if loads, due := r.Next(samples, time.Unix(int64(5*i), 0)); loads != nil {
				whole++
			} else if due {
				small++
			}
		}
		if whole != c.whole || small != c.small {
			t.Errorf("%s: %d whole reports and %d small ones", name, whole, small)
		}
	}
}

func TestTrafficIsSmoothedAndFollowsTheLeader(t *testing.T) {
	t.Parallel()
	var r Reporter
	var s Sample
	var now time.Time
	for _, c := range []struct {
		leads           bool
		rate, runs, low int64
	}{{true, 1000, 2, 1000}, {true, 1000, 30, 1000}, {true, 25000, 1, 1999}, {false, 0, 1, 0}} {
		var loads Loads
		for range c.runs {
			s.Leads, s.BytesIn, now = c.leads, s.BytesIn+5*c.rate, now.Add(Interval)
			r.Resend()
			loads, _ = r.Next(map[metadata.TopicPartition]Sample{{}: s}, now)
		}
		if got := loads[metadata.TopicPartition{}].BytesInPerSec; got < c.low || got > c.low+1 {
			t.Errorf("%+v: %d bytes a second", c, got)
		}
	}
}
