package metadata

import (
	"fmt"
	"testing"
)

func TestElectOutside(t *testing.T) {
	t.Parallel()
	const unchanged = "-1 [1 2] [2] 0 0"
	for name, c := range map[string]struct {
		old, spare Broker
		want       string // leader, replicas, ISR, recovery, leader epoch
	}{
		"automatic":           {Broker{Fenced: true, AutoID: true}, Broker{}, "3 [3 4] [3] 1 1"},
		"draining":            {Broker{Fenced: true, Draining: true}, Broker{}, "3 [3 4] [3] 1 1"},
		"automatic successor": {Broker{Fenced: true}, Broker{AutoID: true}, "3 [3 4] [3] 1 1"},
		"all with node.id":    {Broker{Fenced: true}, Broker{}, "3 [3 4] [3] 1 1"},
		"replicas live":       {Broker{AutoID: true}, Broker{}, unchanged},
		"only draining":       {Broker{Fenced: true, AutoID: true}, Broker{Draining: true}, "3 [3 2] [3] 1 1"},
		"no spare":            {Broker{Fenced: true, AutoID: true}, Broker{InShutdown: true}, unchanged},
	} {
		brokers := map[BrokerID]*Broker{}
		for i, b := range []Broker{c.old, c.old, c.spare, c.spare} {
			b.ID = BrokerID(i + 1)
			brokers[b.ID] = &b
		}
		p := ElectOutside(&Partition{Leader: NoBroker, Replicas: []BrokerID{1, 2}, ISR: []BrokerID{2},
			Dirs: []DirID{{1}, {2}}}, brokers, 0)
		if got := fmt.Sprint(p.Leader, p.Replicas, p.ISR, p.Recovery, p.LeaderEpoch); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
