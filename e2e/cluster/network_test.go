//go:build e2e

package cluster

import (
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestPeersCut cuts a broker off from the other brokers; clients and Postgres still reach all of
// them.
func TestPeersCut(t *testing.T) {
	testenv.All(t)
	for name, how := range map[string]testcluster.Cut{"refused": testcluster.Refused, "silent": testcluster.Silent} {
		// in: the others cannot connect to it, so nobody follows what it leads; out: it cannot
		// connect to them; one: a single other cannot connect to it.
		for direction, of := range map[string]struct {
			in, out bool
			peers   int
		}{"in": {true, false, 2}, "out": {false, true, 2}, "both": {true, true, 2}, "one": {true, false, 1}} {
			t.Run(direction+"-"+name, func(t *testing.T) {
				s := begin(t, 3, testcluster.Proxies())
				s.perform(func(int) {
					id, led := s.aLeader()
					t.Logf("broker %d, which leads %v, is cut off from %d others", id, led, of.peers)
					s.history.Mark()
					s.cutPeers(id, s.others(id)[:of.peers], how, of.in, of.out)
					s.pass(cutFor)
					s.silences("cut off from its peers, its partitions", led)
					s.silences("cut off from its peers, all", allPartitions())
					for other := range s.Brokers() {
						s.Listener(other + 1).Heal()
					}
				})
				s.end()
			})
		}
	}
}

// others are the brokers but one.
func (s *scene) others(id int) (ids []int) {
	for i := range s.Brokers() {
		if i+1 != id {
			ids = append(ids, i+1)
		}
	}
	return ids
}

// cutPeers cuts the connections between broker id and some others, by who began them.
func (s *scene) cutPeers(id int, peers []int, how testcluster.Cut, in, out bool) {
	var pids []int
	for _, peer := range peers {
		pids = append(pids, s.Broker(peer).Pid())
		if out {
			s.Listener(peer).Cut(how, s.Broker(id).Pid())
		}
	}
	if in {
		s.Listener(id).Cut(how, pids...)
	}
}
