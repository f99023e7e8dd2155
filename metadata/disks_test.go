package metadata

import (
	"fmt"
	"testing"
)

func TestWithoutAbsent(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		live  []BrokerID
		evict bool
		want  string // replicas and leader of the partitions on [1 2], [2 3] and [3]
	}{
		"all have started":         {[]BrokerID{1, 2, 3}, true, "[1 2]:1 [2 3]:2 [3]:3 "},
		"a replica leads":          {[]BrokerID{1, 3}, false, "[1 2]:1 [2 3]:3 [3]:3 "},
		"no replica may yet start": {[]BrokerID{1}, false, "[1 2]:1 [2 3]:2 [3]:3 "},
		"no replica has started":   {[]BrokerID{1}, true, "[1 2]:1 [1 3]:1 [1]:1 "},
		"other ids":                {[]BrokerID{7, 8, 9}, false, "[7 8]:7 [8 9]:8 [9]:9 "},
		"one other id":             {[]BrokerID{1, 2, 7}, false, "[1 2]:1 [2 7]:2 [7]:7 "},
	} {
		brokers := map[BrokerID]*Broker{1: {ID: 1, Fenced: true}, 2: {ID: 2, Fenced: true}, 3: {ID: 3, Fenced: true}}
		for _, id := range test.live {
			brokers[id] = &Broker{ID: id}
		}
		var partitions []*Partition
		for i, replicas := range [][]BrokerID{{1, 2}, {2, 3}, {3}} {
			partitions = append(partitions, WithoutDisks(&Partition{TopicPartition: TopicPartition{Partition: int32(i)},
				Replicas: replicas, Dirs: make([]DirID, len(replicas))}))
		}

		for _, p := range WithoutAbsent(partitions, brokers, minus([]BrokerID{1, 2, 3}, test.live), test.evict) {
			was := partitions[p.Partition]
			if p.Recovery != Recovering || p.LeaderEpoch <= was.LeaderEpoch || len(p.Dirs) != len(p.Replicas) {
				t.Errorf("%s: %+v after %+v", name, p, was)
			}
			partitions[p.Partition] = p
		}
		got := ""
		for _, p := range partitions {
			got += fmt.Sprintf("%v:%d ", p.Replicas, p.Leader)
		}
		if got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
