package group

import (
	"maps"
	"slices"

	"varve/metadata"
)

// An assignor shares the partitions of topics among the members that subscribe to them. The result
// is in the order of the members. It is a function of its arguments alone, and changes none of
// them.
type assignor func(members []claimant, topics map[string]topicSize) []target

// assignors are the server-side ones, by the names that clients know.
var assignors = map[string]assignor{"uniform": uniform, "range": ranges}

// claimant is a member as assignors see it.
type claimant struct {
	topics []string // that it subscribes to and that exist, in order; may be shared
	had    target
	rack   string // empty: unknown
}

// target is the set of partitions that a member shall have.
type target = map[metadata.TopicPartition]bool

// topicSize is a topic as assignors see it.
type topicSize struct {
	id         metadata.TopicID
	partitions int32
	racks      [][]string // of the replicas, by partition; nil: nobody asks
}

func newTargets(n int) []target {
	targets := make([]target, n)
	for i := range targets {
		targets[i] = target{}
	}
	return targets
}

// uniform gives all members as many partitions, and moves as few as that needs. When all subscribe
// to the same topics, nobody has more than one partition more than another. Of the partitions that
// are free, members get first those with a replica on their rack.
func uniform(members []claimant, topics map[string]topicSize) []target {
	if len(members) == 0 {
		return nil
	}
	for _, m := range members[1:] {
		if !sameTopics(m.topics, members[0].topics) {
			return uniformMixed(members, topics)
		}
	}

	// Partitions have numbers here, which is faster than looking them up.
	all := partitionsOf(members[0].topics, topics)
	number := make(map[metadata.TopicPartition]int, len(all))
	for i, tp := range all {
		number[tp] = i
	}

	targets := newTargets(len(members))
	quota := quotas(members, number)
	taken := make([]bool, len(all))

	give := func(member, partition int) {
		targets[member][all[partition]] = true
		taken[partition] = true
	}

	// Members keep what they had, up to their quota.
	for i, m := range members {
		var had []int
		for tp := range m.had {
			n, exists := number[tp]
			if exists && !taken[n] {
				had = append(had, n)
			}
		}
		slices.Sort(had)
		for _, n := range had[:min(len(had), quota[i])] {
			give(i, n)
		}
	}

	// What is free goes to members on the same rack, and then to anybody.
	near := partitionsByRack(members[0].topics, topics)
	for i, m := range members {
		for len(targets[i]) < quota[i] && len(near[m.rack]) > 0 {
			next := near[m.rack][0]
			near[m.rack] = near[m.rack][1:]
			if !taken[next] {
				give(i, next)
			}
		}
	}

	next := 0
	for i := range members {
		for ; len(targets[i]) < quota[i]; next++ {
			if !taken[next] {
				give(i, next)
			}
		}
	}
	return targets
}

// sameTopics compares two subscriptions. Those of one group are mostly one and the same slice.
func sameTopics(a, b []string) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// partitionsByRack returns the places in partitionsOf of the partitions that have a replica on each
// rack.
func partitionsByRack(names []string, topics map[string]topicSize) map[string][]int {
	places := map[string][]int{}
	first := 0 // place of the topic's partition 0
	for _, name := range names {
		for i, racks := range topics[name].racks {
			for _, rack := range inOrderOnce(racks) {
				places[rack] = append(places[rack], first+i)
			}
		}
		first += int(topics[name].partitions)
	}
	return places
}

// quotas returns how many partitions each member gets. Each gets the even share, rounded down. The
// remainder goes, one each, to members that had more than that share, so that fewer partitions
// move. What is still left goes to the first of the other members.
func quotas(members []claimant, partitions map[metadata.TopicPartition]int) []int {
	least := len(partitions) / len(members)
	extra := len(partitions) % len(members)
	quota := make([]int, len(members))

	for i, m := range members {
		quota[i] = least
		had := 0
		for tp := range m.had {
			_, exists := partitions[tp]
			if exists {
				had++
			}
		}

		if had > least && extra > 0 {
			quota[i]++
			extra--
		}
	}

	for i := range members {
		if extra > 0 && quota[i] == least {
			quota[i]++
			extra--
		}
	}
	return quota
}

// partitionsOf returns all partitions of the topics, in order.
func partitionsOf(names []string, topics map[string]topicSize) []metadata.TopicPartition {
	n := 0
	for _, name := range names {
		n += int(topics[name].partitions)
	}

	partitions := make([]metadata.TopicPartition, 0, n)
	for _, name := range names {
		for p := range topics[name].partitions {
			partitions = append(partitions, metadata.TopicPartition{TopicID: topics[name].id, Partition: p})
		}
	}
	return partitions
}

// subscribers returns the members of each topic, by index.
func subscribers(members []claimant) map[string][]int {
	byTopic := map[string][]int{}
	for i, m := range members {
		for _, name := range m.topics {
			byTopic[name] = append(byTopic[name], i)
		}
	}
	return byTopic
}

// A mixed assignment is one for members whose subscriptions differ.
type mixed struct {
	topics      map[string]topicSize
	names       []string         // of the topics, those with the fewest subscribers first
	subscribers map[string][]int // by topic
	owner       map[metadata.TopicPartition]int
	targets     []target
}

// uniformMixed is uniform for members whose subscriptions differ: everybody keeps what it had, what
// is free goes to the subscriber with the fewest partitions, and then partitions move from members
// with many to members with few, as long as that brings them closer.
func uniformMixed(members []claimant, topics map[string]topicSize) []target {
	a := &mixed{topics: topics, subscribers: subscribers(members), owner: map[metadata.TopicPartition]int{},
		targets: newTargets(len(members))}

	// The fewer members read a topic, the less choice there is. So such topics come first.
	a.names = slices.Sorted(maps.Keys(a.subscribers))
	slices.SortStableFunc(a.names, func(x, y string) int { return len(a.subscribers[x]) - len(a.subscribers[y]) })

	a.keep(members)
	for _, name := range a.names {
		for _, tp := range partitionsOf([]string{name}, topics) {
			_, taken := a.owner[tp]
			if !taken {
				a.give(tp, a.poorest(name))
			}
		}
	}

	// Each move makes the sum of the squares smaller, so this ends.
	for a.balance() {
	}
	return a.targets
}

// keep gives members what they had, of topics that they still read.
func (a *mixed) keep(members []claimant) {
	named := map[metadata.TopicID]string{}
	for _, name := range a.names {
		named[a.topics[name].id] = name
	}

	for i, m := range members {
		for tp := range m.had {
			name := named[tp.TopicID]
			_, taken := a.owner[tp]
			_, reads := slices.BinarySearch(m.topics, name)
			if reads && !taken && tp.Partition < a.topics[name].partitions {
				a.give(tp, i)
			}
		}
	}
}

func (a *mixed) give(tp metadata.TopicPartition, member int) {
	a.owner[tp] = member
	a.targets[member][tp] = true
}

// poorest returns the subscriber of a topic with the fewest partitions.
func (a *mixed) poorest(topic string) int {
	return slices.MinFunc(a.subscribers[topic], func(x, y int) int { return len(a.targets[x]) - len(a.targets[y]) })
}

// balance moves partitions to members that have at least two less than the owner. It returns true
// if it has moved any.
func (a *mixed) balance() (moved bool) {
	for _, name := range a.names {
		to := a.poorest(name)
		for _, tp := range partitionsOf([]string{name}, a.topics) {
			from := a.owner[tp]

			// If the owner had only one more, the two would just change places.
			if len(a.targets[from])-len(a.targets[to]) < 2 {
				continue
			}

			delete(a.targets[from], tp)
			a.give(tp, to)
			moved = true
			to = a.poorest(name)
		}
	}
	return moved
}

// ranges gives each member a contiguous part of each topic, the first ones one partition more if it
// does not come out even. Members that had partitions keep the lowest of them, as many as they may.
// Topics with as many partitions and the same members are shared in the same way.
func ranges(members []claimant, topics map[string]topicSize) []target {
	targets := newTargets(len(members))
	before := hadByTopic(members)
	for name, sharers := range subscribers(members) {
		shareRange(topics[name], sharers, before, targets)
	}
	return targets
}

// shareRange shares one topic among the members at the indexes sharers.
func shareRange(t topicSize, sharers []int, before []map[metadata.TopicID][]int32, targets []target) {
	least := int(t.partitions) / len(sharers)
	extra := int(t.partitions) % len(sharers) // members that get one more
	taken := make([]bool, t.partitions)
	give := func(member int, p int32) {
		targets[member][metadata.TopicPartition{TopicID: t.id, Partition: p}] = true
		taken[p] = true
	}

	// Members keep the lowest of what they had. Those that had more than the least get one more
	// first.
	wants := make([]int, len(sharers)) // partitions that they still lack
	hasExtra := make([]bool, len(sharers))
	for n, i := range sharers {
		had := slices.DeleteFunc(before[i][t.id], func(p int32) bool { return p >= t.partitions || taken[p] })
		for _, p := range had[:min(len(had), least)] {
			give(i, p)
		}
		wants[n] = max(least-len(had), 0)
		if len(had) > least && extra > 0 {
			give(i, had[least])
			hasExtra[n] = true
			extra--
		}
	}

	// What is free is given out in order.
	next := int32(0)
	for n, i := range sharers {
		if !hasExtra[n] && extra > 0 {
			wants[n]++
			extra--
		}
		for ; wants[n] > 0; next++ {
			if !taken[next] {
				give(i, next)
				wants[n]--
			}
		}
	}
}

// hadByTopic returns the partitions that each member had, in order.
func hadByTopic(members []claimant) []map[metadata.TopicID][]int32 {
	all := make([]map[metadata.TopicID][]int32, len(members))
	for i, m := range members {
		all[i] = map[metadata.TopicID][]int32{}
		for tp := range m.had {
			all[i][tp.TopicID] = append(all[i][tp.TopicID], tp.Partition)
		}
		for _, partitions := range all[i] {
			slices.Sort(partitions)
		}
	}
	return all
}
