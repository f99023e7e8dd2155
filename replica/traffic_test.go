package replica

import (
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
)

// TestTrafficNeverFalls: a topic is deleted. The broker's total keeps what clients did with it, and
// the topic's own series ends.
func TestTrafficNeverFalls(t *testing.T) {
	m, _, id := start(t, &ledger{})
	c := newCollector(m)
	m.Apply(image(id, 0, uuid.Nil, nil))
	leading(t, m, id, 0).Traffic().BytesIn.Add(100)
	before := *c.sumTraffic()[""]
	if before[0] != 100 {
		t.Fatalf("the total is %v", before)
	}

	m.Apply(&metadata.Image{})
	for range 2 {
		if after := c.sumTraffic(); *after[""] != before || len(after) != 1 {
			t.Errorf("the total is %v, in %d series", *after[""], len(after))
		}
	}
}
