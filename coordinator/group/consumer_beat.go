package group

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// beaten answers a beatEvent.
type beaten struct {
	err      *kerr.Error
	message  string // Kafka's sentence for err
	memberID string
	unnamed  bool // the member learns memberID from this answer
	epoch    int32

	// assignment is what the member shall own, with the epochs in which it got the partitions. nil:
	// what it was told last.
	assignment map[metadata.TopicPartition]int32
}

// refusal returns an answer with an error and Kafka's sentence for it.
func refusal(err *kerr.Error, format string, args ...any) *beaten {
	return &beaten{err: err, message: fmt.Sprintf(format, args...)}
}

// beat handles a heartbeat, by which a member joins, stays or leaves. Unless the member leaves,
// beat prolongs its session and stores what it says about itself. serveOrWait then tells the member
// its next step.
func (g *consumerGroup) beat(e beatEvent, at coordinator.Moment) {
	switch {
	case at.Outage && e.epoch <= joining:
		// The epochs below joining are those of leaving. Both joining and leaving need Postgres.
		refuse(g, e.reply, kerr.CoordinatorNotAvailable)
		return
	case g.dead:
		answer(g, e.reply, *refusal(kerr.CoordinatorNotAvailable, "The group %s is being deleted.", g.id))
		return
	case e.epoch == leaving || e.epoch == leavingAsStatic:
		g.leave(e, at.Now)
		return
	}

	m, refused := g.admit(e)
	if refused != nil {
		answer(g, e.reply, *refused)
		return
	}

	// A member that has spoken the classic protocol speaks the consumer protocol from now on.
	if m.Classic != nil {
		m.Classic = nil
		g.changed(m)
	}

	g.prolong(m, at.Now)
	if at.Outage {
		g.beatInOutage(m, e)
		return
	}

	g.mayDescribe = e.mayDescribe
	newSubscription := g.update(m, e)

	// A new epoch may be due: the member reads other topics, the group has had no epoch yet, or the
	// image has changed.
	if newSubscription || g.epoch == 0 || g.stale {
		g.refresh(newSubscription)
	}
	g.serveOrWait(visitor{member: m, beat: e}, at.Now)
}

// beatInOutage answers a heartbeat while Postgres is away. The member goes on with what it has. A
// heartbeat that says something new is refused, as nothing can be written now. The error has to be
// COORDINATOR_NOT_AVAILABLE: after that, librdkafka too repeats all fields until it is answered.
func (g *consumerGroup) beatInOutage(m *consumerMember, e beatEvent) {
	if e.owned != nil && !m.isCurrent(e.epoch, e.owned) ||
		e.topics != nil && !slices.Equal(inOrderOnce(e.topics), m.Topics) ||
		e.regex != nil && *e.regex != m.Regex ||
		e.assignor != nil && *e.assignor != m.Assignor {
		refuse(g, e.reply, kerr.CoordinatorNotAvailable)
		return
	}
	answer(g, e.reply, beaten{memberID: m.MemberID, epoch: e.epoch})
}

// isCurrent returns true if a member that reports this epoch and these partitions has missed no
// assignment, and confirms no revocation.
func (m *consumerMember) isCurrent(epoch int32, owned []metadata.TopicPartition) bool {
	set := make(map[metadata.TopicPartition]bool, len(owned))
	for _, tp := range owned {
		set[tp] = true
	}
	return m.state != unrevoked && sameKeys(set, m.Assigned) && (epoch == m.Epoch || m.canFollow(epoch, nil))
}

// A visitor is a member that is to be told its next step, which may need a new assignment.
type visitor struct {
	member *consumerMember
	beat   beatEvent
	join   *joinEvent // by which a member of the classic protocol says what beat has; else nil
}

// serveOrWait has a member told its next step. While the shard is busy the member waits for others,
// so that the group assigns once for all of them.
func (g *consumerGroup) serveOrWait(v visitor, now time.Time) {
	g.crowd = append(g.crowd, v)
	nothingToAssign := len(g.crowd) == 1 && g.epoch == g.assignmentEpoch
	if !g.busy || nothingToAssign {
		g.serveCrowd(now)
	}
}

// serveCrowd assigns once for all members that wait for that, and tells them in the order of their
// heartbeats.
func (g *consumerGroup) serveCrowd(now time.Time) {
	if len(g.crowd) == 0 {
		return
	}

	crowd := g.crowd
	g.crowd = nil

	if g.epoch > g.assignmentEpoch {
		g.assign()
	}

	for _, v := range crowd {
		if v.join != nil {
			g.serveClassic(v, now)
		} else {
			g.serve(v.member, v.beat, now)
		}
	}
}

// serve takes a member one step towards its target, and tells it.
func (g *consumerGroup) serve(m *consumerMember, e beatEvent, now time.Time) {
	// While it waited the member may have left, its place may have been taken, or it may have sent
	// another heartbeat.
	var refused *beaten
	if g.members[m.MemberID] == m {
		refused = g.checkEpoch(m, e)
	} else {
		refused = g.unknownMember(e)
	}
	if refused != nil {
		answer(g, e.reply, *refused)
		return
	}

	before := m.Assigned
	g.reconcile(m, e.owned, now)

	// If the member does not hear this answer, it goes on from the epoch that it has named.
	m.PreviousEpoch = e.epoch
	if e.epoch == joining { // without this answer it joins again
		m.PreviousEpoch = m.Epoch
	}

	// A client that has not heard the last answer says everything in its next heartbeat.
	full := e.rebalance >= 0 && (e.topics != nil || e.regex != nil) && e.owned != nil
	next := beaten{memberID: m.MemberID, epoch: m.Epoch, unnamed: e.unnamed}
	if e.epoch == joining || full || !sameKeys(before, m.Assigned) {
		next.assignment = maps.Clone(m.Assigned)
	}
	g.promise(beatPromise{plainPromise[beaten]{e.reply, next}}, m.version)
}

// update takes over what a member says about itself. It returns true if the subscription is
// another.
func (g *consumerGroup) update(m *consumerMember, e beatEvent) (newSubscription bool) {
	next := m.ConsumerMember
	next.ClientID = e.clientID
	next.ClientHost = e.clientHost

	// What the heartbeat leaves out has not changed.
	if e.rackID != nil {
		next.RackID = e.rackID
	}
	if e.rebalance >= 0 {
		next.RebalanceTimeout = e.rebalance
	}
	if e.assignor != nil {
		next.Assignor = *e.assignor
	}
	if e.topics != nil {
		next.Topics = inOrderOnce(e.topics)
	}
	if e.regex != nil {
		next.Regex = *e.regex
	}

	newSubscription = next.Regex != m.Regex || !slices.Equal(next.Topics, m.Topics)
	if newSubscription || describesOther(next, m.ConsumerMember) {
		m.ConsumerMember = next
		g.changed(m)
	}

	if newSubscription || m.subscription == nil {
		g.subscribe(m)
		g.forgetSubscriptions()
	}
	return newSubscription
}

// describesOther returns true if two descriptions of a member differ in anything but its
// subscription and what the group has decided about it.
func describesOther(a, b metadata.ConsumerMember) bool {
	return valueOf(a.RackID) != valueOf(b.RackID) || a.RebalanceTimeout != b.RebalanceTimeout ||
		a.Assignor != b.Assignor || a.ClientID != b.ClientID || a.ClientHost != b.ClientHost
}

// leave takes a member out, or notes that a static member will be back.
func (g *consumerGroup) leave(e beatEvent, now time.Time) {
	m, refused := g.find(e)
	if refused != nil {
		answer(g, e.reply, *refused)
		return
	}

	if e.epoch == leaving {
		g.remove(m)
	} else {
		// Its earlier heartbeats that wait are served first. Later they would bring it back.
		g.serveCrowd(now)
		m.PreviousEpoch = m.Epoch
		m.Epoch = leavingAsStatic
		m.state = settled
		m.fencedAt = time.Time{}
		g.own(m, m.Assigned, nil)
		g.changed(m)
	}

	// The answer waits for Postgres: the next coordinator must not bring the member back.
	g.promise(beatPromise{plainPromise[beaten]{e.reply, beaten{memberID: e.memberID, epoch: e.epoch}}}, g.version)
}

func valueOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func sameKeys[A, B any](a map[metadata.TopicPartition]A, b map[metadata.TopicPartition]B) bool {
	if len(a) != len(b) {
		return false
	}
	for tp := range a {
		_, has := b[tp]
		if !has {
			return false
		}
	}
	return true
}
