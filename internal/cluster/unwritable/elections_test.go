package unwritable

import (
	"fmt"
	"testing"

	"varve/internal/test/simcluster"
	"varve/metadata"
)

type (
	ids     = []metadata.BrokerID
	reports = map[metadata.BrokerID]BucketAccess
)

func setOf(bucket reports, full ids) Set {
	s := Set{}
	for _, id := range full {
		s[prefix(id, 0)+metadata.DirID{1}.String()] = string(Full) + " /d"
	}
	for id, access := range bucket {
		s = s.WithBucket(id, 0, access)
	}
	return s
}

func TestWhoSucceedsALeaderThatCannotWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replicas ids
		set      Set
		want     string // leader, replicas, ISR, recovery
	}{
		"all can write":     {ids{1}, nil, "stays"},
		"others are silent": {ids{1}, setOf(reports{1: NoBucket}, nil), "stays"},
		"all lack it":       {ids{1}, setOf(reports{1: NoBucket, 2: NoBucket, 3: NoBucket}, nil), "stays"},
		"one has it":        {ids{1}, setOf(reports{1: NoBucket, 3: HasBucket}, nil), "3 [3] [3] 1"},
		"that one is full":  {ids{1}, setOf(reports{1: NoBucket, 3: HasBucket}, ids{3}), "stays"},
		"full disks":        {ids{1}, setOf(nil, ids{1, 2}), "3 [3] [3] 1"},
		"a follower has it": {ids{1, 2, 3}, setOf(reports{1: NoBucket, 3: HasBucket}, nil), "3 [1 2 3] [1 2 3] 0"},
		"no replica has it": {ids{1, 2}, setOf(reports{1: NoBucket, 2: NoBucket, 3: HasBucket}, nil), "3 [3 2] [3] 1"},
	} {
		cluster := simcluster.New(3)
		p, brokers := cluster.AddTopic(c.replicas).Partitions[0], cluster.Image.Brokers
		if c.set.CanYieldToBucket(p, brokers) {
			t.Errorf("%s: it yields although the bucket is not in sync", name)
		}

		p.BucketInSync = true
		got := "stays"
		if c.set.CanYieldToBucket(p, brokers) {
			next := c.set.HandOver(p, brokers, 1)
			if next == p {
				next = c.set.TakeOver(p, brokers, "", 0)
			}
			got = fmt.Sprint(next.Leader, next.Replicas, next.ISR, next.Recovery)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestWhoTakesAnOfflinePartitionOver(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		set      Set
		draining ids
		rack     string
		want     metadata.BrokerID
	}{
		"the first":             {nil, nil, "", 2},
		"not without a bucket":  {setOf(reports{2: NoBucket}, nil), nil, "", 3},
		"not without a disk":    {setOf(nil, ids{2}), nil, "", 3},
		"nobody can write":      {setOf(reports{2: NoBucket}, ids{3}), nil, "", metadata.NoBroker},
		"in the rack":           {nil, nil, "c", 3},
		"the rack cannot write": {setOf(reports{3: NoBucket}, nil), nil, "c", 2},
		"the rack drains":       {nil, ids{3}, "c", 2},
		"the last resort":       {setOf(reports{2: NoBucket}, nil), ids{3}, "", 3},
	} {
		cluster := simcluster.New(3, "a", "b", "c")
		tp := cluster.AddTopic(ids{1}).Partitions[0].TopicPartition
		cluster.SetLive(false, 1)
		for _, id := range c.draining {
			cluster.Drain(id)
		}

		p, brokers := cluster.Image.Partition(tp), cluster.Image.Brokers
		if got := c.set.TakeOver(p, brokers, c.rack, 0).Leader; got != c.want {
			t.Errorf("%s: broker %d, want %d", name, got, c.want)
		}
		if got := c.set.ElectUnclean(p, brokers, 1, 0).Leader; got != c.want && c.rack == "" {
			t.Errorf("%s: broker %d in an unclean election, want %d", name, got, c.want)
		}
	}
}

// Released brokers read the set with Dirs alone, and clear it with OfBroker.
func TestAReportOfTheBucketIsNoDirectory(t *testing.T) {
	t.Parallel()
	s, b := setOf(reports{1: NoBucket}, nil), &metadata.Broker{ID: 1}
	if len(s.Dirs(b)) != 0 || len(s.OfBroker(1)) != 1 || s.Bucket(b) != NoBucket {
		t.Errorf("%v has the directories %v", s, s.Dirs(b))
	}
	if s.Bucket(&metadata.Broker{ID: 1, Epoch: 1}) != "" || s.Bucket(&metadata.Broker{ID: 1, Fenced: true}) != "" {
		t.Error("the report outlasts its process")
	}
}
