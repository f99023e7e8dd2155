package replica

import (
	"testing"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"varve/commitlog"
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

func TestARebuildIsCleanOnlyIfItReachesTheFinalOffset(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		final   int64
		unclean float64
	}{"none": {0, 1}, "reached": {8, 0}, "missed": {9, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, id, store := openDir(t, t.TempDir()), uuid.New(), &ledger{}
			defer d.Close()
			store.final.Store(c.final)
			m := configured(t, nil, Config{Store: store, Dirs: []*commitlog.Dir{d}, Restorer: bucket{8, 1}})
			defer m.Close()

			m.Apply(image(id, 3, uuid.Nil, func(p *metadata.Partition) { p.Recovery = metadata.Recovering }))
			leading(t, m, id, 3)

			if got := testutil.ToFloat64(m.metrics.unclean); got != c.unclean {
				t.Errorf("%v unclean elections, want %v", got, c.unclean)
			}
			if got := store.recoveredAt.Load(); got != 8 {
				t.Errorf("groups are set back to %d, want 8", got)
			}
		})
	}
}
