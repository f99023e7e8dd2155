package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/metadata"
)

// A group changes its kind when the first member of the other protocol joins. Without members it
// always may, with members if group.consumer.migration.policy allows it. The next group continues
// the generations, or epochs, of the former one. Kafka begins anew: a member of the former group
// that wakes up could be taken for one of the new.

// beat lets the first member of the consumer protocol into a classic group, which becomes a
// consumer group by it.
func (g *classicGroup) beat(e beatEvent, at coordinator.Moment) {
	// Clients end when they hear GROUP_ID_NOT_FOUND, so that is no answer while the group only
	// has to wait.
	if e.epoch == joining && (at.Outage || g.state == dead) {
		refuse(g, e.reply, kerr.CoordinatorNotAvailable) // soon it may
		return
	}

	next := g.upgraded(e, at)
	if next == nil {
		answer(g, e.reply, *refusal(kerr.GroupIDNotFound, "Group %s is not a consumer group.", g.id))
		return
	}

	// A member that is refused changes nothing.
	refused := next.checkRoom(e)
	if refused == nil {
		refused = next.checkPattern(e)
	}
	if refused != nil {
		answer(g, e.reply, *refused)
		return
	}

	// Members that wait for an answer are told to join again, and join the consumer group then.
	for _, t := range g.takeovers {
		refuseJoin(g, t.reply, t.id, kerr.RebalanceInProgress)
	}
	for _, m := range g.members {
		if m.join != nil {
			refuseJoin(g, m.join, m.id, kerr.RebalanceInProgress)
		}
		if m.sync != nil {
			answer(g, m.sync, synced{err: kerr.RebalanceInProgress})
		}
	}
	g.next = next
	g.doAll(next.Step(e, at))
}

// upgraded returns the consumer group that the heartbeat makes of this group, or nil if it cannot.
func (g *classicGroup) upgraded(e beatEvent, at coordinator.Moment) *consumerGroup {
	if e.epoch != joining || g.state == dead {
		return nil
	}

	next := newConsumerGroup(g.id, g.settings, at.Image, at.Now)

	// The numbers of writes go on, so that the result of an earlier one is not taken for that of
	// a later one.
	next.lastSave = g.lastSave
	next.stored = g.stored
	next.epoch = g.generation

	if g.state == empty {
		return next
	}

	if !g.settings.upgrades || g.protocolType != consumerProtocol {
		return nil
	}

	next.assignmentEpoch = g.generation
	for _, m := range g.members {
		if !next.takeIn(m, g, at.Now) {
			return nil
		}
	}

	next.countTopics()
	for _, m := range next.members {
		next.changed(m) // members hear nothing before Postgres has the consumer group
	}
	return next
}

// takeIn adds a member of a classic group, which goes on with the partitions of its last
// assignment. It returns false if the broker cannot read what the members agreed on, as with Kafka
// Streams: then it cannot assign in their place.
func (g *consumerGroup) takeIn(old *classicMember, from *classicGroup, now time.Time) bool {
	said, err := readSubscription(old.protocols, from.protocol)
	if err != nil {
		return false
	}

	var last kmsg.ConsumerMemberAssignment
	if len(old.assignment) > 0 {
		err = last.ReadFrom(old.assignment)
	}
	if err != nil || len(last.UserData) > 0 {
		return false
	}

	m := g.add(old.id, old.instanceID)
	m.ClientID = old.clientID
	m.ClientHost = old.clientHost
	m.RackID = said.Rack
	m.RebalanceTimeout = timeToJoin(old.session, old.rebalance)
	m.Topics = inOrderOnce(said.Topics)
	m.Epoch = from.generation
	m.Classic = toClassicMember(old.session, old.protocols)
	m.target = map[metadata.TopicPartition]bool{}

	// A leader may have given a partition to two members. Here it has one owner.
	assigned := map[metadata.TopicPartition]int32{}
	for _, t := range last.Topics {
		for _, tp := range existing(g.image, t.Topic, t.Partitions) {
			_, taken := g.owner[tp]
			if !taken {
				assigned[tp] = from.generation
				m.target[tp] = true
			}
		}
	}

	g.subscribe(m)
	g.own(m, assigned, nil)
	g.prolong(m, now)
	return true
}

// becomeClassic makes a classic group of one without members, for the member that joins.
func (g *consumerGroup) becomeClassic(e joinEvent, at coordinator.Moment) {
	next := g.emptyClassic(at.Now)
	next.generation = g.epoch
	if g.version != g.savedVersion { // Postgres may still have members that are gone
		next.saveAgainAt(at.Now.Add(saveAgain))
	}
	g.next = next
	g.doAll(next.Step(e, at))
}

// emptyClassic returns a classic group that can take the place of this one.
func (g *consumerGroup) emptyClassic(now time.Time) *classicGroup {
	next := newClassicGroup(g.id, g.settings, now)
	next.lastSave = g.lastSave
	next.stored = g.stored
	return next
}

// canDowngrade returns true if the last member of the consumer protocol has gone, and the others
// may go on as a classic group.
func (g *consumerGroup) canDowngrade() bool {
	if !g.settings.downgrades || g.dead || len(g.members) == 0 || len(g.members) > g.settings.classic.maxSize {
		return false
	}
	for _, m := range g.members {
		if m.Classic == nil {
			return false
		}
	}
	return true
}

// downgrade makes a classic group of this one, whose members join again. epoch is what the group
// was at before the member left: it becomes the generation.
//
// Postgres keeps the consumer group, and the member that has gone, until the next generation is
// there. A coordinator that takes over meanwhile does the same again when that member's session
// ends.
func (g *consumerGroup) downgrade(epoch int32, now time.Time) {
	g.serveCrowd(now) // members that wait for an assignment have joined, or are gone

	next := g.emptyClassic(now)
	next.protocolType = consumerProtocol
	next.state = stable
	next.generation = epoch

	for _, m := range g.sorted() {
		next.generation = max(next.generation, m.Epoch) // generations never go back for a member
		old := &classicMember{id: m.MemberID, instanceID: m.InstanceID, clientID: m.ClientID, clientHost: m.ClientHost,
			session: m.Classic.SessionTimeout, rebalance: m.RebalanceTimeout, expires: m.expires,
			assignment: g.classicAssignment(m)}

		for _, p := range m.Classic.Protocols {
			old.protocols = append(old.protocols, protocol{p.Name, p.Metadata})
		}
		next.add(old)
	}
	next.leader = next.members[0].id
	next.protocol = next.chooseProtocol()

	// This group is not saved any more, so nobody else would give these answers.
	for _, p := range g.promises {
		p.promise.handOver(g, next)
	}
	g.promises = nil

	next.beginJoins(now)
	g.next = next
	g.doAll(next.drainEffects())
}

// toClassicMember returns what a consumer group keeps of a member of the classic protocol.
func toClassicMember(session time.Duration, protocols []protocol) *metadata.ClassicMember {
	m := &metadata.ClassicMember{SessionTimeout: session}
	for _, p := range protocols {
		m.Protocols = append(m.Protocols, metadata.ClassicProtocol{Name: p.name, Metadata: p.metadata})
	}
	return m
}

// readSubscription reads what a consumer says about itself by the named protocol, or by the first
// one if it has none of that name.
func readSubscription(protocols []protocol, name string) (said kmsg.ConsumerMemberMetadata, err error) {
	if len(protocols) == 0 {
		return said, kerr.InconsistentGroupProtocol
	}

	data := protocols[0].metadata
	for _, p := range protocols {
		if p.name == name {
			data = p.metadata
		}
	}
	return said, said.ReadFrom(data)
}

// existing returns those partitions of a topic that exist.
func existing(image *metadata.Image, topic string, partitions []int32) []metadata.TopicPartition {
	t := image.ByName[topic]
	if t == nil {
		return nil
	}
	var found []metadata.TopicPartition
	for _, p := range partitions {
		if p >= 0 && int(p) < len(t.Partitions) {
			found = append(found, metadata.TopicPartition{TopicID: t.ID, Partition: p})
		}
	}
	return found
}
