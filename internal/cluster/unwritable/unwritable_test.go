package unwritable

import (
	"maps"
	"slices"
	"testing"

	"varve/internal/test/simcluster"
	"varve/metadata"
)

func TestOnlyReplicasThatCanWriteTakeOver(t *testing.T) {
	t.Parallel()
	c := simcluster.New(3)
	p, brokers := c.AddTopic([]metadata.BrokerID{1, 2, 3}).Partitions[0], c.Image.Brokers
	dir, s := p.Dirs[0], Set{}
	fill := func(id metadata.BrokerID, epoch metadata.BrokerEpoch) {
		maps.Copy(s, NewSet(id, epoch, []Dir{{dir, "/a b", Full}}))
	}

	fill(1, 0)
	fill(2, 0)
	fill(3, 7) // another process
	if next := s.Yield(p, 1, brokers, 2); !s.CanYield(p, 1, dir, brokers) || next.Leader != 3 ||
		slices.Contains(next.ISR, 1) {
		t.Errorf("leader %d, ISR %v", next.Leader, next.ISR)
	}
	if next := s.TakeOver(p, brokers, "", 0); next.Leader != 3 {
		t.Errorf("broker %d rebuilds", next.Leader)
	}
	if s.CanYield(p, 1, metadata.DirID{9}, brokers) {
		t.Error("a replica in another directory yields")
	}
	if fill(3, 0); s.CanYield(p, 1, dir, brokers) || s.CanYield(p, 2, dir, brokers) {
		t.Error("replicas yield although all are full")
	}
	if got := s.Dirs(brokers[3]); !slices.Equal(got, []Dir{{dir, "/a b", Full}}) {
		t.Errorf("directories: %v", got)
	}
}
