package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// errOtherType is GROUP_ID_NOT_FOUND for a group that exists with another type. Its address tells
// it from kerr.GroupIDNotFound.
var errOtherType = new(*kerr.GroupIDNotFound)

// shareBeatEvent is a ShareGroupHeartbeat request. What is nil has not changed.
type shareBeatEvent struct {
	reply                *coordinator.Reply[beaten]
	memberID             string
	epoch                int32 // of the member, or joining, or leaving
	rackID               *string
	clientID, clientHost string
	topics               []string // sorted, each once
}

func (e shareBeatEvent) applyToShare(g *shareGroup, at coordinator.Moment) { g.beat(e, at) }

func (e shareBeatEvent) applyToClassic(g *classicGroup, _ coordinator.Moment) {
	refuse(g, e.reply, errOtherType)
}

func (e shareBeatEvent) applyToConsumer(g *consumerGroup, _ coordinator.Moment) {
	refuse(g, e.reply, errOtherType)
}

func (e shareBeatEvent) create(s *settings, id string, at coordinator.Moment) (kind, *kerr.Error) {
	if e.epoch != joining {
		return nil, kerr.GroupIDNotFound
	}
	return newShareGroup(id, s, at.Now), nil
}

// shareOffsetsEvent resets or deletes offsets of an empty share group.
type shareOffsetsEvent struct {
	reply  *coordinator.Reply[map[metadata.TopicID]bool] // of a deletion: the topics that had offsets
	reset  map[metadata.TopicPartition]int64             // nil: a deletion
	delete []metadata.TopicID
}

func (e shareOffsetsEvent) applyToShare(g *shareGroup, at coordinator.Moment) { g.changeOffsets(e, at) }

func (e shareOffsetsEvent) applyToClassic(g *classicGroup, _ coordinator.Moment) {
	refuse(g, e.reply, errOtherType)
}

func (e shareOffsetsEvent) applyToConsumer(g *consumerGroup, _ coordinator.Moment) {
	refuse(g, e.reply, errOtherType)
}

func (e shareOffsetsEvent) create(s *settings, id string, at coordinator.Moment) (kind, *kerr.Error) {
	if e.reset == nil {
		return nil, kerr.GroupIDNotFound
	}
	return newShareGroup(id, s, at.Now), nil
}

// The events of all kinds of group.

func (e deleteEvent) applyToShare(g *shareGroup, at coordinator.Moment) { g.delete(e, at) }
func (e deletedEvent) applyToShare(g *shareGroup, _ coordinator.Moment) { g.deleted(e) }
func (e savedEvent) applyToShare(g *shareGroup, at coordinator.Moment)  { g.saved(e, at.Now) }
func (tickEvent) applyToShare(g *shareGroup, at coordinator.Moment)     { g.tick(at) }
func (topicsEvent) applyToShare(g *shareGroup, _ coordinator.Moment)    { g.stale = true }
func (calmEvent) applyToShare(*shareGroup, coordinator.Moment)          {}

// A share group keeps its type even without members, and refuses those of other protocols.

func (e joinEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	refuseJoin(g, e.reply, "", kerr.InconsistentGroupProtocol)
}

func (e syncEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	refuse(g, e.reply, kerr.UnknownMemberID)
}

func (e heartbeatEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	refuse(g, e.reply, kerr.UnknownMemberID)
}

func (e leaveEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	refuse(g, e.reply, kerr.UnknownMemberID)
}

func (e beatEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	answer(g, e.reply, *refusal(kerr.GroupIDNotFound, "Group %s is not a consumer group.", g.id))
}

// A share group has no committed offsets, and never expires.

func (e commitEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	refuse(g, e.reply, errOtherType)
}

func (e fetchEvent) applyToShare(g *shareGroup, _ coordinator.Moment) {
	refuse(g, e.reply, kerr.GroupIDNotFound)
}

func (e deleteOffsetsEvent) applyToShare(g *shareGroup, _ coordinator.Moment) { e.applyTo(g) }
func (e expireEvent) applyToShare(g *shareGroup, at coordinator.Moment)       { e.applyTo(g, at) }

func (*shareGroup) checkOffsetDelete() *kerr.Error { return kerr.GroupIDNotFound }
func (*shareGroup) mayForget() bool                { return false }
func (*shareGroup) emptySince() time.Time          { return time.Time{} }
func (*shareGroup) idleSince(time.Time) bool       { return false }

func (g *shareGroup) subscription() func(metadata.TopicID, string) bool {
	return func(id metadata.TopicID, _ string) bool { return g.topics[id] > 0 }
}
