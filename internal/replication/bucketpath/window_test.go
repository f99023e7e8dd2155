package bucketpath

import (
	"slices"
	"testing"
	"time"

	"varve/metadata"
)

// A sender sends rounds of requests, and gets the responses of a round together, as from one tail object.
type sender struct {
	inFlight   int // requests of a round
	bytes      int // of a request
	partitions int // that take turns
	together   int // partitions in a request
}

// send returns the last cause that was found in so many rounds.
func (s sender) send(w *Window, rounds int) (last Cause) {
	next := 0
	for range rounds {
		for range s.inFlight {
			var partitions []metadata.TopicPartition
			for range s.together {
				partitions = append(partitions, metadata.TopicPartition{Partition: int32(next % s.partitions)})
				next++
			}
			cause := w.Begin(s.bytes, partitions)
			if cause != NotHeldBack {
				last = cause
			}
		}
		for range s.inFlight {
			w.End()
		}
	}
	return last
}

func TestAWindowTellsWhatHoldsAProducerBack(t *testing.T) {
	t.Parallel()
	const small, large = 16 << 10, 1 << 20
	for name, c := range map[string]struct {
		sender sender
		want   Cause
	}{
		"small requests":                     {sender{5, small, 200, 3}, SmallRequests},
		"small requests to one partition":    {sender{5, small, 1, 1}, SmallRequests},
		"room in the window":                 {sender{4, small, 200, 1}, NotHeldBack},
		"large requests":                     {sender{5, large, 200, 3}, NotHeldBack},
		"large requests to one partition":    {sender{5, large, 1, 1}, NotHeldBack},
		"partitions take turns":              {sender{5, small, 200, 1}, OnePartition},
		"partitions with large batches, too": {sender{5, large, 200, 1}, OnePartition},
		"no limit of five requests":          {sender{50, small, 200, 1}, NotHeldBack},
	} {
		got := c.sender.send(new(Window), 30)
		if got != c.want {
			t.Errorf("%s: the cause is %d, want %d", name, got, c.want)
		}
	}
}

func TestRareFullWindowsDoNotAddUp(t *testing.T) {
	t.Parallel()
	var w Window
	for range 3 * minFull {
		sender{inFlight: 1, bytes: 100, partitions: 1, together: 1}.send(&w, 100)
		got := sender{inFlight: 5, bytes: 100, partitions: 200, together: 1}.send(&w, 1)
		if got != NotHeldBack {
			t.Fatalf("the cause is %d", got)
		}
	}
}

func TestProducersKeepTheirLastCause(t *testing.T) {
	t.Parallel()
	var p Producers
	now := time.Unix(1e9, 0)
	p.Add("java", SmallRequests, now)
	p.Add("rdkafka", SmallRequests, now)
	p.Add("rdkafka", OnePartition, now)

	all, onePartition := p.Names(now)
	if !slices.Equal(all, []string{"java", "rdkafka"}) || !slices.Equal(onePartition, []string{"rdkafka"}) {
		t.Errorf("all are %q, and those with one partition %q", all, onePartition)
	}
}
