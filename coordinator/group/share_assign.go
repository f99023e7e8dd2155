package group

import (
	"cmp"
	"maps"
	"slices"

	"varve/metadata"
)

// simpleAssignor is the only assignor of share groups.
const simpleAssignor = "simple"

// A shareTarget is a member's target while it is computed.
type shareTarget struct {
	*shareMember
	before map[metadata.TopicID][]metadata.TopicPartition
}

// assignSimple replaces the members' targets. As in Kafka, all partitions are balanced together if
// all members subscribe to the same topics. Otherwise each topic is balanced among its subscribers.
func assignSimple(members []*shareMember, image *metadata.Image) {
	var all []shareTarget
	subscribers := map[string][]shareTarget{}
	homogeneous := true
	for _, m := range members {
		t := shareTarget{m, map[metadata.TopicID][]metadata.TopicPartition{}}
		for _, tp := range m.Target {
			t.before[tp.TopicID] = append(t.before[tp.TopicID], tp)
		}
		m.Target = nil
		all = append(all, t)
		for _, name := range m.Topics {
			if image.ByName[name] != nil {
				subscribers[name] = append(subscribers[name], t)
			}
		}
		homogeneous = homogeneous && slices.Equal(m.Topics, members[0].Topics)
	}

	var topics []*metadata.Topic
	for _, name := range slices.Sorted(maps.Keys(subscribers)) {
		topics = append(topics, image.ByName[name])
	}
	if homogeneous {
		sharePartitions(all, topics...)
		return
	}
	for _, t := range topics {
		sharePartitions(subscribers[t.Name], t)
	}
}

// sharePartitions adds the partitions of topics to the members' targets. All partitions get the
// same number of members, the lowest that leaves no member idle. The members' numbers of
// partitions differ by one at most. Within these rules members keep what they had.
func sharePartitions(members []shareTarget, topics ...*metadata.Topic) {
	var partitions []metadata.TopicPartition
	for _, t := range topics {
		for p := range int32(len(t.Partitions)) {
			partitions = append(partitions, metadata.TopicPartition{TopicID: t.ID, Partition: p})
		}
	}
	if len(partitions) == 0 {
		return
	}
	sharing := (len(members) + len(partitions) - 1) / len(partitions)
	each, spare := sharing*len(partitions)/len(members), sharing*len(partitions)%len(members)
	missing := make(map[metadata.TopicPartition]int, len(partitions)) // members
	for _, tp := range partitions {
		missing[tp] = sharing
	}

	// Those who have the least of other topics get the spare partitions.
	slices.SortStableFunc(members, func(a, b shareTarget) int { return cmp.Compare(len(a.Target), len(b.Target)) })
	got := make([][]metadata.TopicPartition, len(members))
	offer := func(i int, tp metadata.TopicPartition, limit int) {
		n := len(got[i])
		if missing[tp] == 0 || n >= limit || n == each && spare == 0 || sharing > 1 && slices.Contains(got[i], tp) {
			return
		}
		if n == each {
			spare--
		}
		missing[tp]--
		got[i] = append(got[i], tp)
	}

	for i, m := range members {
		for _, t := range topics {
			for _, tp := range m.before[t.ID] {
				offer(i, tp, each+1)
			}
		}
	}
	for _, limit := range []int{each, each + 1} {
		next := 0 // round robin, so that each topic is spread
		for _, tp := range partitions {
			for tried := 0; tried < len(members) && missing[tp] > 0; tried++ {
				offer(next, tp, limit)
				next = (next + 1) % len(members)
			}
		}
	}
	for i, m := range members {
		m.Target = append(m.Target, got[i]...)
	}
}
