package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/metadata"
)

// Members of the classic protocol in a consumer group: while its clients are upgraded or
// downgraded, clients of both protocols share its partitions. The group has no leader, as the
// broker assigns.
//
//   - JoinGroup is such a member's heartbeat that says everything.
//   - SyncGroup tells it its assignment.
//   - Heartbeat asks it to join again when it has to give up partitions, or can get some.

// joinClassic joins a member of the classic protocol. If the group has no members, it becomes a
// classic group instead.
func (g *consumerGroup) joinClassic(e joinEvent, at coordinator.Moment) {
	if at.Outage {
		refuse(g, e.reply, kerr.CoordinatorNotAvailable)
		return
	}
	if g.vacant() && e.memberID == "" {
		g.becomeClassic(e, at)
		return
	}

	said, err := readSubscription(e.protocols, "")
	id, refused := g.checkJoin(e, err)
	if refused != nil {
		refuseJoin(g, e.reply, id, refused)
		return
	}

	m, refused := g.admitClassic(e)
	if refused != nil {
		refuseJoin(g, e.reply, e.memberID, refused)
		return
	}

	m.Classic = toClassicMember(e.session, e.protocols)
	g.prolong(m, at.Now)
	g.changed(m)

	// A JoinGroup says everything about the member: what it does not name the member does not have.
	beat := beatEvent{
		memberID:   m.MemberID,
		clientID:   e.clientID,
		clientHost: e.clientHost,
		rackID:     said.Rack,
		rebalance:  timeToJoin(e.session, e.rebalance),
		topics:     append([]string{}, said.Topics...),
		regex:      new(""),
		assignor:   new(""),
		owned:      []metadata.TopicPartition{},
	}

	for _, t := range said.OwnedPartitions {
		beat.owned = append(beat.owned, existing(g.image, t.Topic, t.Partitions)...)
	}

	g.refresh(g.update(m, beat))
	g.serveOrWait(visitor{member: m, beat: beat, join: &e}, at.Now)
}

// checkJoin returns why a member may not join, and the id that the answer names. unread is the
// error of reading what the member says, if there is one.
func (g *consumerGroup) checkJoin(e joinEvent, unread error) (id string, err *kerr.Error) {
	switch {
	case g.dead, len(g.members) == 0 && e.memberID == "":
		// The last change is not saved yet. Then the group may become a classic one.
		return e.memberID, kerr.CoordinatorNotAvailable
	case len(g.members) == 0:
		return e.memberID, kerr.UnknownMemberID
	case g.members[e.memberID] == nil && len(g.members) >= g.settings.consumer.maxSize:
		return "", kerr.GroupMaxSizeReached
	case unread != nil, e.protocolType != consumerProtocol, !g.supportsOneOf(e):
		return e.memberID, kerr.InconsistentGroupProtocol
	case e.memberID == "" && e.instanceID == nil && e.needsKnownID:
		return e.newID, kerr.MemberIDRequired
	}
	return "", nil
}

// supportsOneOf returns true if all other members of the classic protocol support one of those that
// the member offers.
func (g *consumerGroup) supportsOneOf(e joinEvent) bool {
	return slices.ContainsFunc(e.protocols, func(offered protocol) bool {
		for _, m := range g.members {
			if m.Classic == nil || m.MemberID == e.memberID {
				continue
			}
			if !slices.ContainsFunc(m.Classic.Protocols,
				func(p metadata.ClassicProtocol) bool { return p.Name == offered.name }) {
				return false
			}
		}
		return true
	})
}

// admitClassic returns the member that joins. Ids that MEMBER_ID_REQUIRED gave out are not kept: a
// member that names an unknown one is new, as in Kafka.
func (g *consumerGroup) admitClassic(e joinEvent) (*consumerMember, *kerr.Error) {
	if e.instanceID == nil {
		id := e.memberID
		if id == "" {
			id = e.newID
		}

		m := g.members[id]
		switch {
		case m == nil:
			return g.add(id, nil), nil
		case m.Classic == nil:
			return nil, kerr.UnknownMemberID
		}
		return m, nil
	}

	if e.memberID != "" {
		return g.identifyClassic(e.memberID, e.instanceID)
	}

	former := g.members[g.static[*e.instanceID]]
	if former == nil {
		return g.add(e.newID, e.instanceID), nil
	}
	return g.replace(former, e.newID), nil
}

// identifyClassic is identify for members of the classic protocol.
func (g *consumerGroup) identifyClassic(memberID string, instanceID *string) (*consumerMember, *kerr.Error) {
	m, err := g.identify(memberID, instanceID)
	if err == nil && m.Classic == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, err
}

// serveClassic takes a member that has joined one step towards its target, and has it sync.
func (g *consumerGroup) serveClassic(v visitor, now time.Time) {
	m := v.member
	if g.members[m.MemberID] != m || m.Classic == nil {
		refuseJoin(g, v.join.reply, m.MemberID, kerr.UnknownMemberID)
		return
	}

	g.reconcile(m, v.beat.owned, now)
	g.expectNextStep(m, now)

	// The answer names no leader and no members, as the broker assigns.
	next := joined{generation: m.Epoch, protocolType: new(consumerProtocol), protocol: &m.Classic.Protocols[0].Name,
		memberID: m.MemberID}
	g.promise(joinPromise{plainPromise[joined]{v.join.reply, next}}, m.version)
}

// expectNextStep gives a member its rebalance timeout, unless it runs already, to sync or to join
// again.
func (g *consumerGroup) expectNextStep(m *consumerMember, now time.Time) {
	if m.fencedAt.IsZero() {
		g.giveTime(m, now)
	}
}

// syncClassic tells a member its assignment.
func (g *consumerGroup) syncClassic(e syncEvent, now time.Time) {
	m, err := g.checkSync(e, now)
	if err != nil {
		answer(g, e.reply, synced{err: err})
		return
	}

	g.prolong(m, now)

	// A member that has to give up partitions must still join again in time.
	if m.state != unrevoked {
		m.fencedAt = time.Time{}
	}

	next := synced{protocolType: new(consumerProtocol), protocol: &m.Classic.Protocols[0].Name,
		assignment: g.classicAssignment(m)}
	g.promise(syncPromise{plainPromise[synced]{e.reply, next}}, m.version)
}

// checkSync returns the member that syncs, or why it has to do something else.
func (g *consumerGroup) checkSync(e syncEvent, now time.Time) (*consumerMember, *kerr.Error) {
	m, err := g.identifyClassic(e.memberID, e.instanceID)
	switch {
	case err != nil:
		return nil, err
	case e.generation != m.Epoch:
		return nil, kerr.IllegalGeneration
	case differs(e.protocolType, consumerProtocol), differs(e.protocol, m.Classic.Protocols[0].Name):
		return nil, kerr.InconsistentGroupProtocol
	case g.epoch > m.Epoch && m.state != unrevoked:
		// A member that has to give up partitions is not sent back: it learns by the answer which
		// ones it keeps.
		g.expectNextStep(m, now)
		return nil, kerr.RebalanceInProgress
	}
	return m, nil
}

// heartbeatClassic keeps a member's session. It returns REBALANCE_IN_PROGRESS if the member has to
// join again.
func (g *consumerGroup) heartbeatClassic(e heartbeatEvent, at coordinator.Moment) *kerr.Error {
	m, err := g.identifyClassic(e.memberID, e.instanceID)
	switch {
	case err != nil:
		return err
	case e.generation != m.Epoch:
		return kerr.IllegalGeneration
	}
	g.prolong(m, at.Now)

	// Nobody can join now, so the member goes on with what it has.
	if at.Outage {
		return nil
	}

	if g.stale {
		g.refresh(false)
	}

	// Such a member gets its next partitions only when it joins again.
	canGetMore := m.state == unreleased && !g.waitsForOthers(m)
	if m.Epoch < g.epoch || m.state == unrevoked || canGetMore {
		g.expectNextStep(m, at.Now)
		return kerr.RebalanceInProgress
	}
	return nil
}

// waitsForOthers returns true if other members still own a partition that this one shall get.
func (g *consumerGroup) waitsForOthers(m *consumerMember) bool {
	for tp := range m.target {
		if g.ownedByOther(tp, m) {
			return true
		}
	}
	return false
}

// leaveClassic removes members of either protocol.
func (g *consumerGroup) leaveClassic(e leaveEvent, at coordinator.Moment) {
	if at.Outage {
		refuse(g, e.reply, kerr.CoordinatorNotAvailable)
		return
	}

	var results left
	for _, ref := range e.members {
		id := ref.memberID

		// An administrator names a static member by its instance id alone.
		if id == "" && ref.instanceID != nil {
			id = g.static[*ref.instanceID]
		}

		m, err := g.identify(id, ref.instanceID)
		if err == nil {
			g.remove(m)
		}
		results.members = append(results.members, err)
	}

	g.promise(leftPromise{e.reply, results}, g.version)
}

// classicAssignment returns what a member has, in the form that consumers of the classic protocol
// read.
func (g *consumerGroup) classicAssignment(m *consumerMember) []byte {
	assignment := kmsg.NewConsumerMemberAssignment()
	said, err := readSubscription([]protocol{{metadata: m.Classic.Protocols[0].Metadata}}, "")
	if err == nil {
		assignment.Version = min(said.Version, 2)
	}

	for id, partitions := range byTopic(m.Assigned) {
		topic := g.image.Topics[id]
		if topic != nil {
			t := kmsg.NewConsumerMemberAssignmentTopic()
			t.Topic = topic.Name
			t.Partitions = partitions
			assignment.Topics = append(assignment.Topics, t)
		}
	}
	return assignment.AppendTo(nil)
}
