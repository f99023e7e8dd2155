package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// An event is something that happens to a group: a request, or the result of an effect. Each kind
// of group says what it makes of it.
type event interface {
	applyToClassic(g *classicGroup, at coordinator.Moment)
	applyToConsumer(g *consumerGroup, at coordinator.Moment)
	applyToShare(g *shareGroup, at coordinator.Moment)

	// create returns the group that the event creates if there is none with this id, or the error
	// that the client hears instead.
	create(s *settings, id string, at coordinator.Moment) (kind, *kerr.Error)
}

// nothing is the answer to requests that succeed or fail, and no more.
type nothing struct{}

// The requests of members of the classic protocol.
type (
	// joinEvent is a JoinGroup request.
	joinEvent struct {
		reply                *coordinator.Reply[joined]
		memberID             string
		newID                string // what a member without an id is called from now on
		instanceID           *string
		clientID, clientHost string
		session, rebalance   time.Duration
		protocolType         string
		protocols            []protocol
		needsKnownID         bool // a dynamic member must learn its id before it joins (KIP-394)
		skipsAssignment      bool // the client knows the field SkipAssignment (v9)
	}

	// syncEvent is a SyncGroup request. assignments has what the leader gives to whom, by member
	// id.
	syncEvent struct {
		reply                  *coordinator.Reply[synced]
		memberID               string
		instanceID             *string
		generation             int32
		protocolType, protocol *string
		assignments            map[string][]byte
	}

	// heartbeatEvent is a Heartbeat request.
	heartbeatEvent struct {
		reply      *coordinator.Reply[nothing]
		memberID   string
		instanceID *string
		generation int32
	}

	// leaveEvent is a LeaveGroup request.
	leaveEvent struct {
		reply   *coordinator.Reply[left]
		members []memberRef
	}
)

// memberRef names a member by its id, by its instance id, or by both.
type memberRef struct {
	memberID   string
	instanceID *string
}

func (e joinEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.join(e, at) }
func (e joinEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.joinClassic(e, at) }

func (e joinEvent) create(s *settings, id string, at coordinator.Moment) (kind, *kerr.Error) {
	if e.memberID != "" {
		return nil, kerr.UnknownMemberID
	}
	return newClassicGroup(id, s, at.Now), nil
}

func (e syncEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.sync(e, at.Now) }
func (e syncEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.syncClassic(e, at.Now) }

func (syncEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.UnknownMemberID
}

func (e heartbeatEvent) applyToClassic(g *classicGroup, at coordinator.Moment) {
	conclude(g, e.reply, g.heartbeat(e, at))
}

func (e heartbeatEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) {
	conclude(g, e.reply, g.heartbeatClassic(e, at))
}

func (heartbeatEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.UnknownMemberID
}

func (e leaveEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.leave(e, at) }
func (e leaveEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.leaveClassic(e, at) }

func (leaveEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.UnknownMemberID
}

// beatEvent is a ConsumerGroupHeartbeat request (KIP-848). What is nil has not changed since the
// member's last one.
type beatEvent struct {
	reply                *coordinator.Reply[beaten]
	memberID             string
	unnamed              bool  // the member learns memberID from the answer
	epoch                int32 // of the member, or joining, leaving, leavingAsStatic
	instanceID, rackID   *string
	clientID, clientHost string
	rebalance            time.Duration // negative: as before
	topics               []string
	regex, assignor      *string
	mayDescribe          func(topic string) bool // by the client's rights; nil: it may describe all topics
	regexError           error                   // why regex is refused; nil: it is fine, or nobody has looked
	owned                []metadata.TopicPartition
}

func (e beatEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.beat(e, at) }
func (e beatEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.beat(e, at) }

func (e beatEvent) create(s *settings, id string, at coordinator.Moment) (kind, *kerr.Error) {
	if e.epoch != joining {
		return nil, kerr.GroupIDNotFound
	}
	return newConsumerGroup(id, s, at.Image, at.Now), nil
}

// The requests of clients of either protocol, of tools, and of the coordinator itself.
type (
	// commitEvent is an OffsetCommit request. offsets may be empty: then it asks only whether the
	// group would have allowed it.
	commitEvent struct {
		reply      *coordinator.Reply[goneTopics]
		memberID   string
		instanceID *string
		generation int32 // or member epoch; negative: of a simple consumer, which joins no group
		newer      bool  // the client knows GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (v9)
		offsets    []metadata.OffsetCommit
		// producer is set if the offsets belong to its transaction.
		producer *metadata.Producer
		// copied has the names of the topics if a mirror has copied all offsets from its source.
		copied map[metadata.TopicID]string
	}

	// fetchEvent is an OffsetFetch request. It is answered when the member may read the offsets in
	// Postgres: all commits before it are there then, or refused.
	fetchEvent struct {
		reply *coordinator.Reply[nothing]
		// memberID and epoch are set by consumers of the consumer protocol (v9). Else epoch is
		// negative.
		memberID *string
		epoch    int32
	}

	// deleteEvent deletes an empty group and all its offsets. If no client has asked for it, only
	// and idleSince are set: it deletes only this very group, and only if nothing has happened to
	// it since.
	deleteEvent struct {
		reply     *coordinator.Reply[nothing]
		only      kind
		idleSince time.Time
	}

	// deleteOffsetsEvent deletes offsets, by the names of their topics: at least one of each. Those
	// of topics that the group reads stay: the answer names these topics.
	deleteOffsetsEvent struct {
		reply   *coordinator.Reply[map[string]bool]
		offsets map[string][]metadata.Offset
	}

	// expireEvent deletes those of the group's offsets that have expired (KIP-211). The answer is
	// their number.
	expireEvent struct {
		reply     *coordinator.Reply[int]
		offsets   []metadata.Offset // of the group, without those that a transaction may replace
		retention time.Duration
		// now is the time by Postgres' clock, which stamps offsets, when that of the group was
		// groupNow.
		now, groupNow time.Time
	}
)

// goneTopics are topics that have been deleted, as Postgres knows before this broker does. A commit
// leaves out the offsets for them.
type goneTopics map[metadata.TopicID]bool

// names returns true if the request says which member sends it, or of which generation. Those of
// transactions need not.
func (e commitEvent) names() bool {
	return e.generation >= 0 || e.memberID != "" || e.instanceID != nil
}

func (e commitEvent) applyToClassic(g *classicGroup, at coordinator.Moment) {
	var session time.Duration
	if m := g.member(e.memberID); m != nil {
		session = m.session
	}
	commitIf(g, e, session, e.allowCopy(g, g.checkCommit(e, at.Now)))
}

func (e commitEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) {
	var session time.Duration
	if m := g.members[e.memberID]; m != nil && m.Classic != nil {
		session = m.Classic.SessionTimeout
	}
	commitIf(g, e, session, e.allowCopy(g, g.checkCommit(e, at.Now)))
}

func (e commitEvent) create(s *settings, id string, at coordinator.Moment) (kind, *kerr.Error) {
	switch {
	case e.generation < 0:
		return newClassicGroup(id, s, at.Now), nil
	case e.newer:
		return nil, kerr.GroupIDNotFound
	}
	return nil, kerr.IllegalGeneration
}

func (e fetchEvent) applyToClassic(g *classicGroup, _ coordinator.Moment)   { g.do(awaitEffect{e.reply}) }
func (e fetchEvent) applyToConsumer(g *consumerGroup, _ coordinator.Moment) { g.fetch(e) }

func (fetchEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

func (e deleteEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.delete(e, at) }
func (e deleteEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.delete(e, at) }

func (deleteEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

// allows returns true if the event may delete the group, which is empty.
func (e deleteEvent) allows(g kind) bool {
	return e.only == nil || e.only == g && g.idleSince(e.idleSince)
}

func (e deleteOffsetsEvent) applyToClassic(g *classicGroup, _ coordinator.Moment)   { e.applyTo(g) }
func (e deleteOffsetsEvent) applyToConsumer(g *consumerGroup, _ coordinator.Moment) { e.applyTo(g) }

func (e deleteOffsetsEvent) applyTo(g kind) {
	err := g.checkOffsetDelete()
	if err != nil {
		refuse(g, e.reply, err)
		return
	}

	var gone []metadata.Offset
	read := map[string]bool{}
	subscribes := g.subscription()
	for topic, offsets := range e.offsets {
		if subscribes(offsets[0].TopicID, topic) {
			read[topic] = true
		} else {
			gone = append(gone, offsets...)
		}
	}
	trim(g, gone, answered[map[string]bool]{to: e.reply, value: read})
}

func (deleteOffsetsEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

func (e expireEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { e.applyTo(g, at) }
func (e expireEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { e.applyTo(g, at) }

func (e expireEvent) applyTo(g kind, at coordinator.Moment) {
	// Offsets are stamped by the clock of Postgres. That of the group has stood still in outages.
	emptied := g.emptySince()
	if !emptied.IsZero() {
		emptied = emptied.Add(e.now.Sub(e.groupNow))
	}

	gone := expired(g, emptied, e.offsets, at.Image, e.retention, e.now)
	trim(g, gone, answered[int]{to: e.reply, value: len(gone)})
}

func (expireEvent) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

// The events that no request brings.
type (
	// tickEvent says that the group's deadline has come.
	tickEvent struct{ result }

	// topicsEvent says that topics were created, deleted, or got more partitions, or that groups
	// got other settings.
	topicsEvent struct{ result }

	// calmEvent lets the group do what it has put off while the shard was busy.
	calmEvent struct{ result }

	// savedEvent is the result of the saveEffect with the same id.
	savedEvent struct {
		result
		id  int64
		err *kerr.Error
	}

	// deletedEvent is the result of a deleteEffect.
	deletedEvent struct {
		result
		err *kerr.Error
	}
)

// result is part of the events that come only to groups that exist.
type result struct{}

func (result) create(*settings, string, coordinator.Moment) (kind, *kerr.Error) {
	return nil, kerr.GroupIDNotFound
}

func (tickEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.tick(at.Now) }
func (tickEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.tick(at.Now) }

func (topicsEvent) applyToClassic(*classicGroup, coordinator.Moment)        {}
func (topicsEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.followTopics(at) }

func (calmEvent) applyToClassic(*classicGroup, coordinator.Moment)        {}
func (calmEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.catchUp(at.Now) }

func (e savedEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.saved(e, at.Now) }
func (e savedEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.saved(e, at.Now) }

func (e deletedEvent) applyToClassic(g *classicGroup, at coordinator.Moment)   { g.deleted(e, at.Now) }
func (e deletedEvent) applyToConsumer(g *consumerGroup, at coordinator.Moment) { g.deleted(e, at.Now) }
