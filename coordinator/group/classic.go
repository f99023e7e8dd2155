package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
)

// classicState is the state of a classic group.
type classicState int8

const (
	empty      classicState = iota
	preparing               // the join phase: members are to join again
	completing              // members wait for the leader's assignment
	stable
	dead // being deleted
)

// String is the name that DescribeGroups and ListGroups report.
func (s classicState) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead"}[s]
}

// A classicGroup is a group of the classic protocol: its leader, one of the members, assigns. It
// only decides, as coordinator.Machine says.
type classicGroup struct {
	id       string
	settings *settings

	state        classicState
	since        time.Time // when state was entered
	committed    time.Time // when a simple consumer last committed
	generation   int32
	protocolType string
	protocol     string               // the assignor, which all members support; empty in the first join phase
	leader       string               // a member id
	members      []*classicMember     // in the order of joining
	static       map[string]string    // member ids by instance id
	pendingIDs   map[string]time.Time // ids that MEMBER_ID_REQUIRED gave out, and when they lapse

	// The join phase and the wait for assignments.
	firstJoins   bool            // the join phase began in an empty group, and waits for more members
	joinedLately bool            // a new member has joined since joinDue was set
	waitLeft     time.Duration   // by how much joinDue may still be put off for more first members
	joinDue      time.Time       // when the join phase ends; zero: when all have joined
	syncDue      time.Time       // when the unsynced members are removed
	unsynced     map[string]bool // members that have not asked for their assignment in this generation

	// What is on its way into Postgres.
	stored    bool                        // Postgres has the group, or is about to
	lastSave  int64                       // id of the last saveEffect
	saveDue   time.Time                   // when Postgres is told again that the group is empty
	assigning *assigning                  // the leader's assignments
	takeovers []*takeover                 // static members with new ids
	deleter   *coordinator.Reply[nothing] // of the request that deletes the group
	gone      bool                        // deleted

	alarm alarm
	next  kind // the consumer group that this one has become
	effects
}

// A classicMember is a member of a classicGroup.
type classicMember struct {
	id                   string
	instanceID           *string
	clientID, clientHost string
	session, rebalance   time.Duration
	protocols            []protocol
	assignment           []byte
	expires              time.Time // unless it waits for an answer
	isNew                bool      // no generation has begun since it joined

	join *coordinator.Reply[joined] // waits for the end of the join phase
	sync *coordinator.Reply[synced] // waits for the assignment
}

// protocol is an assignor that a member supports, with what it says about itself to the leader.
type protocol struct {
	name     string
	metadata []byte
}

func newClassicGroup(id string, s *settings, now time.Time) *classicGroup {
	return &classicGroup{id: id, settings: s, since: now, static: map[string]string{},
		pendingIDs: map[string]time.Time{}, unsynced: map[string]bool{}}
}

// Step implements coordinator.Machine.
func (g *classicGroup) Step(e event, at coordinator.Moment) []effect {
	e.applyToClassic(g, at)
	return g.drainEffects()
}

// Deadline implements coordinator.Machine.
func (g *classicGroup) Deadline() time.Time { return g.alarm.at }

// Disposable implements coordinator.Machine.
func (g *classicGroup) Disposable() bool {
	return g.gone || g.state == empty && !g.stored && len(g.pendingIDs) == 0
}

// State implements coordinator.Machine.
func (g *classicGroup) State() string { return g.state.String() }

func (g *classicGroup) successor() kind { return g.next }

// member returns the member with this id, or nil.
func (g *classicGroup) member(id string) *classicMember {
	i := slices.IndexFunc(g.members, func(m *classicMember) bool { return m.id == id })
	if i < 0 {
		return nil
	}
	return g.members[i]
}

// identify returns the member that a request names, unless its instance id is another member's.
func (g *classicGroup) identify(memberID string, instanceID *string) (*classicMember, *kerr.Error) {
	err := checkInstance(g.static, memberID, instanceID)
	if err != nil {
		return nil, err
	}

	m := g.member(memberID)
	if m == nil {
		return nil, kerr.UnknownMemberID
	}
	return m, nil
}

// checkInstance refuses a member with an instance id that nobody has (UNKNOWN_MEMBER_ID), or that
// another member has taken over (FENCED_INSTANCE_ID, KIP-345). static has the member ids by
// instance id.
func checkInstance(static map[string]string, memberID string, instanceID *string) *kerr.Error {
	if instanceID == nil {
		return nil
	}
	owner, known := static[*instanceID]
	switch {
	case !known:
		return kerr.UnknownMemberID
	case owner != memberID:
		return kerr.FencedInstanceID
	}
	return nil
}

// add takes in a member.
func (g *classicGroup) add(m *classicMember) {
	g.members = append(g.members, m)
	if m.instanceID != nil {
		g.static[*m.instanceID] = m.id
	}
	g.alarm.by(m.expires)
}

// prolong gives a member a full session from now on.
func (g *classicGroup) prolong(m *classicMember, now time.Time) {
	m.expires = now.Add(m.session)
	g.alarm.by(m.expires)
}

// enter changes the state.
func (g *classicGroup) enter(s classicState, now time.Time) {
	g.firstJoins = s == preparing && g.state == empty
	g.state = s
	g.since = now
}

// save persists the group as it is, with the given assignments, and returns the id of the effect.
func (g *classicGroup) save(assignments map[string][]byte, now time.Time) int64 {
	g.lastSave++
	g.stored = true
	g.do(saveEffect{id: g.lastSave, state: g.snapshot(assignments, now)})
	return g.lastSave
}

// tick handles every deadline up to now.
func (g *classicGroup) tick(now time.Time) {
	due := func(t time.Time) bool { return !t.IsZero() && !t.After(now) }

	// A join phase waits for the ids that MEMBER_ID_REQUIRED gave out, until they lapse.
	for _, id := range slices.Sorted(maps.Keys(g.pendingIDs)) {
		if due(g.pendingIDs[id]) {
			delete(g.pendingIDs, id)
			g.endJoinsIfComplete(now)
		}
	}

	for _, m := range slices.Clone(g.members) {
		// Removing one may have begun a rebalance, which drops others.
		if m.mayExpire() && due(m.expires) && g.member(m.id) == m {
			g.remove(m, now)
		}
	}

	if due(g.syncDue) {
		g.endSyncs(now)
	}
	if due(g.joinDue) {
		g.endJoins(now)
	}
	if due(g.saveDue) {
		g.saveDue = time.Time{}
		if g.state == empty { // else the next generation is saved
			g.save(nil, g.since)
		}
	}

	g.alarm.at = g.firstDeadline()
}

// firstDeadline returns the next time at which tick has something to do; zero: never.
func (g *classicGroup) firstDeadline() time.Time {
	var first alarm
	for _, t := range []time.Time{g.joinDue, g.syncDue, g.saveDue} {
		if !t.IsZero() {
			first.by(t)
		}
	}

	for _, t := range g.pendingIDs {
		first.by(t)
	}
	for _, m := range g.members {
		if m.mayExpire() {
			first.by(m.expires)
		}
	}
	return first.at
}

// mayExpire returns true if the member's silence counts. While it waits for an answer, it has
// nothing to say, unless it is new: then its client has no heartbeats yet, and may be gone.
func (m *classicMember) mayExpire() bool { return m.isNew || m.join == nil && m.sync == nil }
