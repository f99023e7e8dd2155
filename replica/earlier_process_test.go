package replica

import (
	"testing"
	"time"

	"github.com/google/uuid"
)

// TestAFetchOfAnEarlierProcessAcknowledgesNothing: a follower has copied two records, loses them
// with its power, and starts again. Then the last fetch of its old process reaches the leader. The
// leader must not commit the records, because the follower could be elected without them.
func TestAFetchOfAnEarlierProcessAcknowledgesNothing(t *testing.T) {
	const oldProcess, newProcess = 7, 9
	m, _, id := start(t, &ledger{})
	m.Apply(image(id, 0, uuid.Nil, withFollower))
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	eventually(t, "the leader's own disk", func() bool { return p.Log().Durable() == 2 })

	if err := p.ReplicaFetched(2, newProcess, 0, 0, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := p.ReplicaFetched(2, oldProcess, 0, 2, time.Now()); err != nil {
		t.Fatal(err)
	}
	if hw := p.Offsets().HighWatermark; hw != 0 {
		t.Fatalf("high watermark %d", hw)
	}

	if err := p.ReplicaFetched(2, newProcess, 0, 2, time.Now()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the records to be committed", func() bool { return p.Offsets().HighWatermark == 2 })
}
