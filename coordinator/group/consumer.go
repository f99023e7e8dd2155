package group

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/config"
	"varve/metadata"
)

// Epochs that a heartbeat may name instead of the member's.
const (
	joining         = 0  // to join, or to join again after being fenced
	leaving         = -1 // for good
	leavingAsStatic = -2 // to come back: the partitions wait for the static member until its session ends
)

// memberState is where a member stands on the way to its target. Postgres has the numbers.
type memberState int8

const (
	settled    memberState = iota // it has what the target of its epoch says (Kafka: STABLE)
	unrevoked                     // it must first give up partitions (UNREVOKED_PARTITIONS)
	unreleased                    // others must first give up partitions (UNRELEASED_PARTITIONS)
)

// A consumerGroup is a group of the consumer protocol (KIP-848): the broker assigns, and each
// member goes step by step to what it shall have. It only decides, as coordinator.Machine says.
//
// Every change raises version. An answer that shows a change waits until Postgres has that version.
// One write is under way at a time, and has all changes made until it began. After a write that
// failed the state in memory is ahead of Postgres. Nobody has seen it, since clients were answered
// with an error; the next event writes again, a tickEvent at the latest.
type consumerGroup struct {
	id       string
	settings *settings

	epoch           int32 // grows with each change of members, subscriptions or topics
	assignmentEpoch int32 // the epoch for which the members' targets were computed
	members         map[string]*consumerMember
	static          map[string]string // member ids by instance id
	owner           map[metadata.TopicPartition]string
	since           time.Time // when the state last changed
	committed       time.Time // when a simple consumer last committed

	// What the members read.
	image         *metadata.Image
	stale         bool                    // subscriptions may match other topics in the image than they did
	mayDescribe   func(topic string) bool // what patterns may match, see describable; nil: all topics
	subscriptions map[string]*subscription
	recount       bool                       // topics is outdated
	topics        map[metadata.TopicID]int32 // numbers of partitions of the subscribed topics, at epoch
	sizes         map[string]topicSize       // what assignors know of these topics; nil: to be measured
	racked        bool                       // sizes has racks

	// While the shard is busy, assignments and writes wait, to be done once for all members that
	// speak at the same time.
	busy  bool
	crowd []visitor // heartbeats that wait for an assignment, in their order

	saves[promise]

	dead    bool                        // being deleted
	gone    bool                        // deleted
	deleter *coordinator.Reply[nothing] // of the request that deletes the group

	alarm alarm
	next  kind // the classic group that this one has become
	effects

	shown struct { // the last result of State, which looks at all members
		version int64
		dead    bool
		state   string
	}
}

// A consumerMember is a member of a consumerGroup. In its ConsumerMember.Classic is what is known
// of it if it speaks the classic protocol.
type consumerMember struct {
	metadata.ConsumerMember
	state  memberState
	target map[metadata.TopicPartition]bool
	*subscription
	expires  time.Time // when the session ends
	fencedAt time.Time // when the member is removed unless it has taken its next step; zero: it has none to take
	version  int64     // of the group when the member last changed
}

func newConsumerGroup(id string, s *settings, image *metadata.Image, now time.Time) *consumerGroup {
	return &consumerGroup{id: id, settings: s, image: image, since: now,
		members:       map[string]*consumerMember{},
		static:        map[string]string{},
		owner:         map[metadata.TopicPartition]string{},
		topics:        map[metadata.TopicID]int32{},
		subscriptions: map[string]*subscription{}}
}

// Step implements coordinator.Machine.
func (g *consumerGroup) Step(e event, at coordinator.Moment) []effect {
	state := g.State()
	epoch := g.epoch
	g.busy = at.Busy
	g.saveFailed = false

	// Heartbeats that came before this event are served before it.
	if !g.busy {
		g.serveCrowd(at.Now)
	}

	// The event may have replaced this group by a classic one. Then that goes on in its place.
	e.applyToConsumer(g, at)
	if g.next == nil && g.canDowngrade() {
		g.downgrade(epoch, at.Now)
	}
	if g.next != nil {
		return g.drainEffects()
	}

	if g.State() != state {
		g.since = at.Now
	}

	// After a write that has failed it is up to the next event to write again. Only if answers wait
	// already, it is done at once.
	if !g.saveFailed || len(g.promises) > 0 {
		g.save()
	}

	// Heartbeats that wait are served by a calmEvent, when the shard is no longer busy.
	if len(g.crowd) > 0 {
		g.do(putOffEffect{})
	}
	return g.drainEffects()
}

// Deadline implements coordinator.Machine.
func (g *consumerGroup) Deadline() time.Time { return g.alarm.at }

// Disposable implements coordinator.Machine.
func (g *consumerGroup) Disposable() bool {
	return g.gone || len(g.members) == 0 && !g.stored && len(g.promises)+len(g.crowd) == 0
}

// State implements coordinator.Machine. It returns the name that tools show.
func (g *consumerGroup) State() string {
	if g.shown.state == "" || g.shown.version != g.version || g.shown.dead != g.dead {
		g.shown.version = g.version
		g.shown.dead = g.dead
		g.shown.state = g.findState()
	}
	return g.shown.state
}

func (g *consumerGroup) findState() string {
	switch {
	case g.dead:
		return "Dead"
	case len(g.members) == 0:
		return "Empty"
	case g.epoch > g.assignmentEpoch:
		return "Assigning"
	}

	for _, m := range g.members {
		if m.state != settled || m.Epoch != g.assignmentEpoch {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (g *consumerGroup) successor() kind { return g.next }

// vacant returns true if the group has no members, and nobody waits for an answer.
func (g *consumerGroup) vacant() bool {
	return len(g.members) == 0 && !g.dead && len(g.promises)+len(g.crowd) == 0
}

// catchUp does what was put off while the shard was busy. Step saves afterwards.
func (g *consumerGroup) catchUp(now time.Time) {
	g.serveCrowd(now)
	g.busy = false
}

// tick removes members whose session is over, or their time to take the next step. Step saves
// afterwards.
func (g *consumerGroup) tick(now time.Time) {
	g.serveCrowd(now)
	g.saveDue = time.Time{}

	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m := g.members[id]
		fenced := !m.fencedAt.IsZero() && !m.fencedAt.After(now)
		if fenced || !m.expires.After(now) {
			g.remove(m)
		}
	}

	g.alarm.at = g.firstDeadline()
}

// firstDeadline returns the next time at which tick has something to do; zero: never.
func (g *consumerGroup) firstDeadline() time.Time {
	var first alarm
	if !g.saveDue.IsZero() {
		first.by(g.saveDue)
	}
	for _, m := range g.members {
		first.by(m.expires)
		if !m.fencedAt.IsZero() {
			first.by(m.fencedAt)
		}
	}
	return first.at
}

// prolong gives a member a full session from now on.
func (g *consumerGroup) prolong(m *consumerMember, now time.Time) {
	// A group's own setting goes before that of the broker.
	session := g.settings.consumer.session.Of(g.image.GroupConfigs[g.id], config.GroupSession)

	// Members of the classic protocol choose their session timeout themselves.
	if m.Classic != nil {
		session = m.Classic.SessionTimeout
	}

	m.expires = now.Add(session)
	g.alarm.by(m.expires)
}

// giveTime gives a member its rebalance timeout from now on, to give up partitions or to join
// again.
func (g *consumerGroup) giveTime(m *consumerMember, now time.Time) {
	m.fencedAt = now.Add(m.RebalanceTimeout)
	g.alarm.by(m.fencedAt)
}

// identify returns the member that a request names, unless its instance id is another member's.
func (g *consumerGroup) identify(memberID string, instanceID *string) (*consumerMember, *kerr.Error) {
	err := checkInstance(g.static, memberID, instanceID)
	if err != nil {
		return nil, err
	}

	m := g.members[memberID]
	if m == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, nil
}

// add makes a member.
func (g *consumerGroup) add(id string, instanceID *string) *consumerMember {
	m := &consumerMember{ConsumerMember: metadata.ConsumerMember{MemberID: id, InstanceID: instanceID}}
	g.members[id] = m
	if instanceID != nil {
		g.static[*instanceID] = id
	}
	g.changed(m)
	return m
}

// remove drops a member. The others share what it had.
func (g *consumerGroup) remove(m *consumerMember) {
	g.own(m, nil, nil)
	delete(g.members, m.MemberID)
	if m.InstanceID != nil && g.static[*m.InstanceID] == m.MemberID {
		delete(g.static, *m.InstanceID)
	}

	g.epoch++
	g.changed(nil)
	g.forgetSubscriptions()
	g.countTopics()
}

// own sets what a member has and what it must give up, each partition with the epoch in which it
// got it.
func (g *consumerGroup) own(m *consumerMember, assigned, revoking map[metadata.TopicPartition]int32) {
	for _, old := range []map[metadata.TopicPartition]int32{m.Assigned, m.Revoking} {
		for tp := range old {
			delete(g.owner, tp)
		}
	}

	// The old entries go before the new ones are made, as most partitions have both.
	for _, now := range []map[metadata.TopicPartition]int32{assigned, revoking} {
		for tp := range now {
			g.owner[tp] = m.MemberID
		}
	}

	m.Assigned = assigned
	m.Revoking = revoking
}

// sorted returns the members in the order in which assignors serve them: static ones by instance
// id, then the others by id.
func (g *consumerGroup) sorted() []*consumerMember {
	members := slices.Collect(maps.Values(g.members))
	slices.SortFunc(members, func(a, b *consumerMember) int {
		switch {
		case a.InstanceID != nil && b.InstanceID != nil:
			return cmp.Compare(*a.InstanceID, *b.InstanceID)
		case a.InstanceID != nil:
			return -1
		case b.InstanceID != nil:
			return 1
		}
		return cmp.Compare(a.MemberID, b.MemberID)
	})
	return members
}
