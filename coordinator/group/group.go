package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/config"
	"varve/metadata"
)

// A group is what a group id stands for. It is of one kind at a time, and can change it.
type group struct{ kind }

// A kind of group is a *classicGroup, a *consumerGroup or a *shareGroup.
type kind interface {
	coordinator.Machine[event, effect]
	actor
	offsetKeeper
	description

	// successor returns the group of the other kind that takes the place of this one, or nil.
	successor() kind
}

// Step implements coordinator.Machine.
func (g *group) Step(e event, at coordinator.Moment) []effect {
	todo := g.kind.Step(e, at)
	for next := g.successor(); next != nil; next = g.successor() {
		g.kind = next
	}
	return todo
}

// description is what a group shows to tools.
type description interface {
	list() kmsg.ListGroupsResponseGroup
	memberCount() int

	// describeClassic answers DescribeGroups. A group of the other kind, or one that is being
	// deleted, counts as missing.
	describeClassic(version int16) kmsg.DescribeGroupsResponseGroup

	// describeConsumer answers ConsumerGroupDescribe. A group of the other kind counts as missing.
	describeConsumer(image *metadata.Image) kmsg.ConsumerGroupDescribeResponseGroup
}

// settings are those of the broker that groups obey.
type settings struct {
	classic  classicSettings
	consumer consumerSettings
	broker   func() *config.Broker // for share groups

	// group.consumer.migration.policy: whether a group with members may change its kind.
	upgrades, downgrades bool
}

// share returns the configuration of a share group.
func (s *settings) share(id string, image *metadata.Image) config.ShareGroup {
	return s.broker().ShareGroup(image.GroupConfigs[id])
}

// classicSettings are for groups of the classic protocol.
type classicSettings struct {
	minSession, maxSession time.Duration // group.min.session.timeout.ms, group.max.session.timeout.ms
	initialDelay           time.Duration // group.initial.rebalance.delay.ms
	maxSize                int           // group.max.size
}

// consumerSettings are for groups of the consumer protocol.
type consumerSettings struct {
	session   config.GroupTimes // group.consumer.session.timeout.ms
	maxSize   int               // group.consumer.max.size
	assignors []string          // group.consumer.assignors, the default first
	patterns  patterns
}

// saveAgain is how long after a failed write a group is written again, if nothing else has it
// written before. Without that, members that are gone would come back with the next coordinator.
const saveAgain = 2 * time.Second

// An alarm is when a group has to look at its deadlines. It is never later than the first of them,
// but may be earlier: when a heartbeat puts off a deadline, the alarm stays where it is, as looking
// for the next deadline takes time. The group looks when the alarm goes off.
type alarm struct{ at time.Time }

// by makes the alarm go off at t at the latest.
func (a *alarm) by(t time.Time) {
	if a.at.IsZero() || t.Before(a.at) {
		a.at = t
	}
}
