package kafkasource

import (
	"testing"
	"time"
)

// TestQuietBeginsWithTheLastRecord: two partitions are tried again a minute into the last pass. One
// has got records meanwhile, so that minute does not count as quiet.
func TestQuietBeginsWithTheLastRecord(t *testing.T) {
	listed := time.Now()
	retried := listed.Add(time.Minute)
	idle := &Partition{}
	busy := &Partition{}
	topics := []*Topic{{Partitions: []*Partition{busy, idle}}}
	idle.TakeEnd(0, listed)
	busy.TakeEnd(5, listed)

	idle.TakeEnd(0, retried)
	if since := StillSince(topics); !since.Equal(listed) {
		t.Errorf("without new records, quiet begins %s after the plan", since.Sub(listed))
	}
	busy.TakeEnd(6, retried)
	if since := StillSince(topics); !since.Equal(retried) {
		t.Errorf("with a new record, quiet begins %s after the plan", since.Sub(listed))
	}
}
