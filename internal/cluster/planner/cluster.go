package planner

import (
	"maps"
	"slices"

	"github.com/google/uuid"

	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/metadata"
)

// cluster is the working state of one round: the placement as it will be once the running moves and
// those planned so far have finished.
type cluster struct {
	Input
	brokers    []*broker // by id
	byID       map[metadata.BrokerID]*broker
	racks      map[string]int // their indexes
	topics     []*topic       // by name
	partitions []*partition
	maxFill    float64 // up to which share of a disk optional moves may fill it

	changed  []*partition
	deferred bool // a move waits for its turn
	result   Result
}

// A role is something of which brokers should have equally many.
type role int

const (
	asReplica role = iota
	asLeader       // preferred leader
	roles
)

type broker struct {
	*metadata.Broker
	index, rack int
	live        bool
	count       [roles]int // without deleted topics
	slots       slots
	unwritable  unwritable.Set // of all brokers

	// These count replicas in the image: all, those whose partition has a leader, and those of the
	// latter that are in a failed directory.
	assigned, replaceable, failed int

	diskBytes, usedBytes int64 // 0: unknown
	reported             bool  // its load is known
}

type topic struct {
	*metadata.Topic
	partitions []*partition
	deleted    bool
	leaderRack string         // empty: any
	pinned     bool           // only repairs and drains move it
	counts     [][roles]int32 // by broker; nil up to smallTopic partitions
}

// smallTopic is up to how many partitions a topic's replicas are counted on demand. A table for each
// of 100,000 topics would take longer than the plan.
const smallTopic = 8

type partition struct {
	state    *metadata.Partition
	topic    *topic
	replicas []*broker // preferred leader first
	leader   *broker   // from which new replicas copy; nil if none can serve them
	healthy  bool      // all replicas are live and in sync, and none is moving

	bytes, bytesIn, bytesOut int64

	reason Reason // of its first change in this round
	cancel bool
}

func newCluster(in Input) *cluster {
	c := &cluster{Input: in, byID: map[metadata.BrokerID]*broker{}, racks: map[string]int{}}
	for _, id := range slices.Sorted(maps.Keys(in.Image.Brokers)) {
		c.broker(id)
	}
	for _, t := range metadata.TopicsByName(in.Image.Topics) {
		c.topics = append(c.topics, c.newTopic(t))
	}
	c.countTopics()
	return c
}

// broker finds or adds a broker. A restored topic may name one that is no longer registered.
func (c *cluster) broker(id metadata.BrokerID) *broker {
	if b := c.byID[id]; b != nil {
		return b
	}
	b := &broker{Broker: c.Image.Brokers[id], index: len(c.brokers), live: c.Image.Live(id)}
	if b.Broker == nil {
		b.Broker = &metadata.Broker{ID: id, Fenced: true}
	}
	b.unwritable = unwritable.In(c.Image)
	if _, known := c.racks[b.Rack]; !known {
		c.racks[b.Rack] = len(c.racks)
	}
	b.rack = c.racks[b.Rack]
	c.byID[id] = b
	c.brokers = append(c.brokers, b)
	return b
}

func (c *cluster) newTopic(from *metadata.Topic) *topic {
	t := &topic{Topic: from, deleted: !from.IsVisible(), partitions: make([]*partition, len(from.Partitions))}
	t.pinned = t.deleted || t.optedOut() || c.Held[t.ID] > 0
	t.leaderRack = t.Configs[config.LeaderRack]

	all := make([]partition, len(from.Partitions))
	for i, state := range from.Partitions {
		all[i] = partition{state: state, topic: t, replicas: make([]*broker, 0, len(state.Replicas))}
		t.partitions[i] = &all[i]
		t.pinned = t.pinned || state.ReassigningManually()
		c.addReplicas(&all[i])
	}
	return t
}

func (t *topic) optedOut() bool { return t.Configs[config.TopicBalance] == "false" }

func (c *cluster) addReplicas(p *partition) {
	s := p.state
	if b := c.byID[s.Leader]; b != nil && b.live && s.Recovery == metadata.Recovered {
		p.leader = b
	}
	p.healthy = p.leader != nil && !s.Reassigning() && len(s.ISR) == len(s.Replicas)

	for _, id := range s.Replicas {
		b := c.broker(id)
		b.assigned++
		if !slices.Contains(s.Removing, id) {
			p.replicas = append(p.replicas, b)
		}
		if p.leader == nil {
			continue
		}
		b.replaceable++
		if p.failedOn(b) {
			b.failed++
			p.healthy = false
		}
		p.healthy = p.healthy && b.live
	}
}

// countTopics adds c.topics to the sums, once all brokers are known.
func (c *cluster) countTopics() {
	for _, t := range c.topics {
		if len(t.partitions) > smallTopic {
			t.counts = make([][roles]int32, len(c.brokers))
		}
		for _, p := range t.partitions {
			p.account(1)
		}
		c.partitions = append(c.partitions, t.partitions...)
	}
}

// count returns for how many partitions of t broker b has a role.
func (t *topic) count(r role, b *broker) (n int) {
	if t.counts != nil {
		return int(t.counts[b.index][r])
	}
	for _, p := range t.partitions {
		if slices.Contains(p.holders(r), b) {
			n++
		}
	}
	return n
}

// holders returns the brokers that have a role for p.
func (p *partition) holders(r role) []*broker {
	if r == asLeader {
		return p.replicas[:min(1, len(p.replicas))]
	}
	return p.replicas
}

// account adds p to the sums of its brokers and topic, or with sign -1 takes it out.
func (p *partition) account(sign int) {
	for _, b := range p.replicas {
		b.usedBytes += int64(sign) * p.bytes
	}
	for r := range roles {
		for _, b := range p.holders(r) {
			if !p.topic.deleted {
				b.count[r] += sign
			}
			if p.topic.counts != nil {
				p.topic.counts[b.index][r] += int32(sign)
			}
		}
	}
}

// exchange gives to the place of from among the replicas of p, and from that of to, if it has one.
func (c *cluster) exchange(p *partition, from, to *broker, reason Reason) {
	p.account(-1)
	i := slices.Index(p.replicas, from)
	if j := slices.Index(p.replicas, to); j >= 0 {
		p.replicas[j] = from
	} else {
		p.leader.slots.take(reason)
		to.slots.take(reason)
	}
	p.replicas[i] = to
	p.account(1)
	c.markChanged(p, reason)
}

func (c *cluster) markChanged(p *partition, reason Reason) {
	if p.reason == "" {
		p.reason = reason
		c.changed = append(c.changed, p)
	}
}

// move returns the sum of the changes of p, and false if they cancel out.
func (p *partition) move() (Move, bool) {
	m := Move{TopicPartition: p.state.TopicPartition, PartitionEpoch: p.state.PartitionEpoch,
		From: p.state.OriginalReplicas(), To: ids(p.replicas), Reason: p.reason, Cancel: p.cancel}
	if p.cancel {
		m.From, m.To = m.To, m.From
	}
	return m, p.state.Reassigning() || !slices.Equal(m.From, m.To)
}

func ids(brokers []*broker) []metadata.BrokerID {
	out := make([]metadata.BrokerID, len(brokers))
	for i, b := range brokers {
		out[i] = b.ID
	}
	return out
}

// movable reports whether p may move although none of its replicas has to.
func (p *partition) movable() bool { return p.healthy && !p.topic.pinned }

func (p *partition) has(b *broker) bool { return slices.Contains(p.replicas, b) }

// failedOn reports whether the replica of p on b is in a log directory that b no longer has or, unless
// the topic is pinned, cannot write.
func (p *partition) failedOn(b *broker) bool {
	if !p.topic.pinned && b.unwritable.HasReplica(p.state, b.Broker) {
		return true
	}
	i := slices.Index(p.state.Replicas, b.ID)
	return i >= 0 && p.state.Dirs[i] != uuid.Nil && !slices.Contains(b.Dirs, p.state.Dirs[i])
}

// movableOn returns the movable partitions with a replica on b.
func (c *cluster) movableOn(b *broker) (out []*partition) {
	for _, p := range c.partitions {
		if p.movable() && p.has(b) {
			out = append(out, p)
		}
	}
	return out
}

// brokersThat returns the brokers for which f is true.
func (c *cluster) brokersThat(f func(*broker) bool) []*broker {
	return slices.DeleteFunc(slices.Clone(c.brokers), func(b *broker) bool { return !f(b) })
}

// stays reports whether b takes part in balancing.
func (b *broker) stays() bool { return b.live && !b.Draining }

// receives reports whether b can get a new replica.
func (b *broker) receives() bool {
	if b.unwritable.Bucket(b.Broker) == unwritable.NoBucket {
		return false
	}
	return b.live && b.AcceptsReplicas() && !b.slots.jammed && (len(b.unwritable) == 0 ||
		slices.ContainsFunc(b.Dirs, func(d metadata.DirID) bool { return !b.unwritable.HasDir(b.Broker, d) }))
}

func (c *cluster) block(b Blocked) { c.result.Blocked = append(c.result.Blocked, b) }
