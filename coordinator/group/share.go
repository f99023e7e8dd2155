package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// shareType is both the group type and the protocol type of share groups.
const shareType = "share"

// A shareGroup is the membership of a share group (KIP-932). Several members may have the same
// partition, so each takes its target at once. Records are delivered by the partitions' leaders.
//
// It is persisted like a consumerGroup. Each write also creates the state of partitions that are
// new to the group, so no member hears of a partition that its leader could not load.
type shareGroup struct {
	id       string
	settings *settings

	epoch           int32 // grows with each change of members, subscriptions or topics
	assignmentEpoch int32 // the epoch for which the members' targets were computed
	assignedAt      time.Time
	members         map[string]*shareMember
	since           time.Time // when the state last changed

	// Numbers of partitions. These maps are replaced, and never changed.
	topics      map[metadata.TopicID]int32 // of the subscribed topics, at epoch
	initialized map[metadata.TopicID]int32 // that have state in Postgres, or get it by the write under way
	stale       bool                       // the image may differ from topics

	dead    bool // being deleted
	gone    bool // deleted
	deleter *coordinator.Reply[nothing]

	alarm alarm
	saves[answered[beaten]]
	effects
}

// A shareMember is a member of a shareGroup. Its Topics, Assigned and Target are replaced and never
// changed, since writes and responses refer to them.
type shareMember struct {
	metadata.ConsumerMember
	expires time.Time // when the session ends
	version int64     // of the group when the member last changed
}

// newShareGroup returns an empty group, which is in epoch 1 as in Kafka.
func newShareGroup(id string, s *settings, now time.Time) *shareGroup {
	return &shareGroup{id: id, settings: s, since: now, epoch: 1, assignmentEpoch: 1,
		members: map[string]*shareMember{}}
}

// restoreShare makes a group of what a former coordinator has persisted. Every member gets a full
// session.
func restoreShare(state metadata.GroupState, s *settings, at coordinator.Moment) *shareGroup {
	g := newShareGroup(state.GroupID, s, state.StateSince)
	g.epoch = max(g.epoch, state.Generation)
	g.assignmentEpoch = max(g.assignmentEpoch, state.Consumer.AssignmentEpoch)
	g.topics = state.Consumer.Topics
	g.stored, g.stale = true, true

	for _, saved := range state.Consumer.Members {
		m := &shareMember{ConsumerMember: saved}
		g.members[m.MemberID] = m
		g.prolong(m, at)
	}

	// The former coordinator may have stopped before it had created the partitions' state.
	if len(g.members) > 0 {
		g.version++
	}
	return g
}

// snapshot returns what Postgres keeps of the group. Only the protocol type tells it from that of
// a consumer group.
func (g *shareGroup) snapshot() metadata.GroupState {
	state := &metadata.ConsumerGroup{AssignmentEpoch: g.assignmentEpoch, Topics: g.topics}
	for _, m := range g.sorted() {
		state.Members = append(state.Members, m.ConsumerMember)
	}
	return metadata.GroupState{GroupID: g.id, Generation: g.epoch, ProtocolType: shareType, StateSince: g.since,
		Consumer: state}
}

// Step implements coordinator.Machine.
func (g *shareGroup) Step(e event, at coordinator.Moment) []effect {
	state := g.State()
	g.saveFailed = false
	e.applyToShare(g, at)
	if g.State() != state {
		g.since = at.Now
	}

	// A failed write is retried by the next event, or at once if responses wait.
	if !g.dead && g.needsSave() && (!g.saveFailed || len(g.promises) > 0) {
		g.save()
	}
	return g.drainEffects()
}

// Deadline implements coordinator.Machine.
func (g *shareGroup) Deadline() time.Time { return g.alarm.at }

// Disposable implements coordinator.Machine.
func (g *shareGroup) Disposable() bool { return g.gone || !g.stored }

// State implements coordinator.Machine.
func (g *shareGroup) State() string {
	switch {
	case g.dead:
		return "Dead"
	case len(g.members) == 0:
		return "Empty"
	}
	return "Stable"
}

func (g *shareGroup) successor() kind { return nil }

func (g *shareGroup) sorted() []*shareMember {
	members := make([]*shareMember, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		members = append(members, g.members[id])
	}
	return members
}

func (g *shareGroup) save() {
	e := saveEffect{id: g.beginSave(), state: g.snapshot()}
	for id, n := range g.topics {
		for p := g.initialized[id]; p < n; p++ {
			e.initialize = append(e.initialize, metadata.TopicPartition{TopicID: id, Partition: p})
		}
	}
	g.initialized = g.topics
	g.do(e)
}

// saved sends the responses that waited for the write.
func (g *shareGroup) saved(e savedEvent, now time.Time) {
	if e.err != nil {
		g.initialized = nil
	}
	for _, a := range g.endSave(e, now, &g.alarm) {
		a.err = e.err
		g.do(a)
	}
}

// promise responds when Postgres has that version of the group, which may be now.
func (g *shareGroup) promise(to *coordinator.Reply[beaten], value beaten, version int64) {
	a := answered[beaten]{to: to, value: value}
	if version <= g.savedVersion {
		g.do(a)
		return
	}
	g.promises = append(g.promises, promised[answered[beaten]]{a, version})
}

// prolong gives a member a full session from now on.
func (g *shareGroup) prolong(m *shareMember, at coordinator.Moment) {
	m.expires = at.Now.Add(g.settings.share(g.id, at.Image).SessionTimeout)
	g.alarm.by(m.expires)
}

// tick removes the members whose session is over.
func (g *shareGroup) tick(at coordinator.Moment) {
	g.alarm = alarm{}
	for _, m := range g.members {
		if m.expires.After(at.Now) {
			g.alarm.by(m.expires)
		} else {
			g.remove(m, at.Image)
		}
	}
}

func (g *shareGroup) remove(m *shareMember, image *metadata.Image) {
	delete(g.members, m.MemberID)
	g.refresh(true, image)
}

// checkEmpty returns why the group or its offsets cannot be deleted or reset now, or nil.
func (g *shareGroup) checkEmpty(at coordinator.Moment) *kerr.Error {
	switch {
	case at.Outage, g.dead:
		return kerr.CoordinatorNotAvailable
	case len(g.members) > 0:
		return kerr.NonEmptyGroup
	}
	return nil
}

// changeOffsets lets offsets be reset or deleted. The writes of a shard keep their order, so a
// member that joins meanwhile gets its partitions only afterwards.
func (g *shareGroup) changeOffsets(e shareOffsetsEvent, at coordinator.Moment) {
	if err := g.checkEmpty(at); err != nil {
		refuse(g, e.reply, err)
		return
	}
	if !g.stored {
		g.version++
	}
	g.initialized = nil
	g.do(shareOffsetsEffect{e})
}

func (g *shareGroup) delete(e deleteEvent, at coordinator.Moment) {
	err := g.checkEmpty(at)
	if err == nil && !e.allows(g) {
		err = kerr.NonEmptyGroup
	}
	if err != nil {
		refuse(g, e.reply, err)
		return
	}
	g.dead = true
	g.deleter = e.reply
	g.do(deleteEffect{})
}

// deleted ends a deletion. Nothing more is written of a group that is gone, so nobody waits on.
func (g *shareGroup) deleted(e deletedEvent) {
	g.gone = e.err == nil
	g.dead = g.gone
	g.initialized = nil // a deletion that has timed out may have been committed
	conclude(g, g.deleter, e.err)
	if g.gone {
		for _, a := range g.takePromises(g.version) {
			g.do(a)
		}
	}
}
