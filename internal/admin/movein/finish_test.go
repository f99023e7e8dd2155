package movein

import (
	"testing"
	"time"
)

// TestQuietBeginsWithTheLastRecord: two partitions are tried again a minute into the last pass. One
// has got records meanwhile, so that minute does not count as quiet.
func TestQuietBeginsWithTheLastRecord(t *testing.T) {
	listed := time.Now()
	retried := listed.Add(time.Minute)
	idle := &partition{}
	busy := &partition{}
	p := &plan{listed: listed, topics: []*topic{{partitions: []*partition{busy, idle}}}}
	idle.takeEnd(0, listed)
	busy.takeEnd(5, listed)

	idle.takeEnd(0, retried)
	if since := p.stillSince(); !since.Equal(listed) {
		t.Errorf("without new records, quiet begins %s after the plan", since.Sub(listed))
	}
	busy.takeEnd(6, retried)
	if since := p.stillSince(); !since.Equal(retried) {
		t.Errorf("with a new record, quiet begins %s after the plan", since.Sub(listed))
	}
}
