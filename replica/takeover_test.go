package replica

import (
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
)

func TestAStoppingLeaderAcknowledgesOnlyWhatItsFollowersHave(t *testing.T) {
	t.Parallel()
	m, d, id := start(t, &ledger{})
	apply := func(stopping bool) {
		im := image(id, 0, uuid.Nil, withOneOutside)
		im.Brokers = map[metadata.BrokerID]*metadata.Broker{2: {ID: 2, Epoch: 7}, 3: {ID: 3, Epoch: 7},
			self: {ID: self, Epoch: 7, Dirs: []metadata.DirID{d.ID()}, InShutdown: stopping}}
		m.Apply(im)
	}
	apply(false)
	p := leading(t, m, id, 0)
	mustAppend(t, p)
	acked := func() bool { ok, _ := p.Acked(2, 1, 0); return ok }
	eventually(t, "the leader's own disk", acked)
	if apply(true); acked() {
		t.Error("acks=1 is acknowledged for records that the next leader lacks")
	}
}
