package planner

import (
	"cmp"
	"slices"
)

// A scope is the partitions over which a role is evened out: those of one topic, or all.
type scope struct {
	role    role
	topic   *topic         // nil: all topics
	brokers []*broker      // that take part
	level   []int          // by broker: for how many partitions it has the role
	movable [][]*partition // by broker: those of them that may move
}

// eachUneven calls even for each topic, and then for the cluster, if two brokers differ by more than
// one there.
func (c *cluster) eachUneven(r role, even func(*scope)) {
	s := &scope{role: r, brokers: c.brokersThat((*broker).stays), level: make([]int, len(c.brokers)),
		movable: make([][]*partition, len(c.brokers))}
	for _, t := range c.topics {
		if !t.pinned && len(t.partitions) > 1 && s.load(t, t.partitions) {
			even(s)
		}
	}
	if !c.deferred && s.load(nil, c.partitions) {
		even(s)
	}
}

// load points s at the partitions of t, and reports whether they are uneven.
func (s *scope) load(t *topic, partitions []*partition) bool {
	s.topic = t
	clear(s.level)
	if t == nil {
		for _, b := range s.brokers {
			s.level[b.index] = b.count[s.role]
		}
	} else {
		for _, p := range partitions {
			for _, b := range p.holders(s.role) {
				s.level[b.index]++
			}
		}
	}
	if len(s.brokers) == 0 || s.gap(slices.MaxFunc(s.brokers, s.gap), slices.MinFunc(s.brokers, s.gap)) < 2 {
		return false
	}

	for i := range s.movable {
		s.movable[i] = s.movable[i][:0]
	}
	for _, p := range partitions {
		for _, b := range p.holders(s.role) {
			if p.movable() {
				s.movable[b.index] = append(s.movable[b.index], p)
			}
		}
	}
	return true
}

// gap returns how many more a has than b. Moving one from a to b is progress from 2 on.
func (s *scope) gap(a, b *broker) int { return s.level[a.index] - s.level[b.index] }

// sort puts the brokers with the fewest first. Between calls few change, which suits insertion sort.
func (s *scope) sort() {
	for i, b := range s.brokers {
		for ; i > 0; i-- {
			a := s.brokers[i-1]
			if cmp.Or(s.gap(a, b), a.count[s.role]-b.count[s.role]) <= 0 {
				break
			}
			s.brokers[i] = a
		}
		s.brokers[i] = b
	}
}

// allows reports whether the role for p may pass between two brokers. The cluster is never evened out
// at the cost of a topic.
func (s *scope) allows(p *partition, from, to *broker) bool {
	return s.topic != nil || p.topic.count(s.role, from) > p.topic.count(s.role, to)
}

// moved records that the role for p has passed between two brokers.
func (s *scope) moved(p *partition, from, to *broker) {
	s.level[from.index]--
	s.level[to.index]++
	list := s.movable[from.index]
	list[slices.Index(list, p)] = list[len(list)-1]
	s.movable[from.index] = list[:len(list)-1]
	s.movable[to.index] = append(s.movable[to.index], p)
}
