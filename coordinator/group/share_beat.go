package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// beat handles a heartbeat, by which a member joins, stays or leaves.
func (g *shareGroup) beat(e shareBeatEvent, at coordinator.Moment) {
	if g.dead || at.Outage && e.epoch <= joining {
		refuse(g, e.reply, kerr.CoordinatorNotAvailable)
		return
	}
	cfg := g.settings.share(g.id, at.Image)
	m, refused := g.admit(e, cfg.MaxSize)
	if refused != nil {
		answer(g, e.reply, *refused)
		return
	}

	response := beaten{memberID: e.memberID, epoch: e.epoch}
	if e.epoch == leaving {
		g.remove(m, at.Image)
		g.promise(e.reply, response, g.version)
		return
	}

	g.prolong(m, at)
	resubscribed := e.topics != nil && !slices.Equal(e.topics, m.Topics)
	if at.Outage {
		// The member goes on with what it has. After an error it repeats its subscription, and
		// expects its assignment.
		switch {
		case e.topics == nil:
		case resubscribed || e.epoch != m.Epoch || m.version > g.savedVersion:
			response.err = kerr.CoordinatorNotAvailable
		default:
			response.assignment = m.Assigned
		}
		answer(g, e.reply, response)
		return
	}

	g.update(m, e)
	if resubscribed || g.stale {
		g.refresh(resubscribed, at.Image)
	}
	if g.epoch > g.assignmentEpoch && !at.Now.Before(g.assignedAt.Add(cfg.AssignmentInterval)) {
		assignSimple(g.sorted(), at.Image)
		g.assignmentEpoch, g.assignedAt = g.epoch, at.Now
		g.version++
	}

	// A member that names an earlier epoch has missed a response.
	tell := e.topics != nil || e.epoch != m.Epoch
	if resubscribed || m.Epoch != g.assignmentEpoch {
		tell = g.takeTarget(m, at.Image) || tell
	}
	response.epoch = m.Epoch
	if tell {
		response.assignment = m.Assigned
		m.version = g.version
	}
	g.promise(e.reply, response, m.version)
}

// admit returns the member of a heartbeat, which is new if it joins, or Kafka's refusal.
func (g *shareGroup) admit(e shareBeatEvent, maxSize int) (*shareMember, *beaten) {
	const fenced = "The share group member has a %s member epoch (%d) than the one known by the group coordinator (%d)"
	const rejoin = ". The member must abandon all its partitions and rejoin."

	m := g.members[e.memberID]
	switch {
	case m == nil && e.epoch != leaving && len(g.members) >= maxSize:
		return nil, refusal(kerr.GroupMaxSizeReached,
			"The share group has reached its maximum capacity of %d members.", maxSize)
	case m == nil && e.epoch != joining:
		return nil, refusal(kerr.UnknownMemberID, "Member %s is not a member of group %s.", e.memberID, g.id)
	case m == nil:
		m = &shareMember{ConsumerMember: metadata.ConsumerMember{MemberID: e.memberID}}
		g.members[e.memberID] = m
	case e.epoch > m.Epoch:
		return nil, refusal(kerr.FencedMemberEpoch, fenced+rejoin, "greater", e.epoch, m.Epoch)
	case e.epoch > joining && e.epoch != m.Epoch && e.epoch != m.PreviousEpoch:
		return nil, refusal(kerr.FencedMemberEpoch,
			fenced+", and it does not match the previous member epoch (%d)"+rejoin,
			"smaller", e.epoch, m.Epoch, m.PreviousEpoch)
	}
	return m, nil
}

// update stores what a member says about itself.
func (g *shareGroup) update(m *shareMember, e shareBeatEvent) {
	if e.topics != nil {
		m.Topics = e.topics
	}
	if e.rackID == nil {
		e.rackID = m.RackID
	}
	if valueOf(e.rackID) != valueOf(m.RackID) || e.clientID != m.ClientID || e.clientHost != m.ClientHost {
		m.RackID, m.ClientID, m.ClientHost = e.rackID, e.clientID, e.clientHost
		g.version++
	}
}

// refresh begins a new epoch if members have changed, or the topics that they subscribe to.
func (g *shareGroup) refresh(membersChanged bool, image *metadata.Image) {
	topics := map[metadata.TopicID]int32{}
	for _, m := range g.members {
		for _, name := range m.Topics {
			if t := image.ByName[name]; t != nil {
				topics[t.ID] = int32(len(t.Partitions))
			}
		}
	}
	g.stale = false
	if membersChanged || !maps.Equal(topics, g.topics) {
		g.topics = topics
		g.epoch++
		g.version++
	}
}

// takeTarget gives a member the partitions of its target that it still subscribes to. It returns
// true if these are not the ones that it had.
func (g *shareGroup) takeTarget(m *shareMember, image *metadata.Image) bool {
	before := m.Assigned
	m.Assigned = make(map[metadata.TopicPartition]int32, len(m.Target))
	for _, tp := range m.Target {
		if t := image.Topics[tp.TopicID]; t != nil {
			if _, subscribed := slices.BinarySearch(m.Topics, t.Name); subscribed {
				m.Assigned[tp] = 0 // nothing depends on the epoch in which it came
			}
		}
	}
	if m.Epoch != g.assignmentEpoch {
		m.PreviousEpoch, m.Epoch = m.Epoch, g.assignmentEpoch
	}
	g.version++
	m.version = g.version
	return !maps.Equal(before, m.Assigned)
}
