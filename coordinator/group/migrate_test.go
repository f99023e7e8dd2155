package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/test/testpg"
)

// oldConsumer is a consumer of the classic protocol that keeps its partitions in a rebalance
// (KIP-429).
type oldConsumer struct {
	t          *testing.T
	c          *Coordinator
	id         string
	generation int32
	owned      []int32
	userData   []byte // that it adds to assignments as a leader
}

// join joins and syncs, and returns the partitions that the consumer has now, or an error.
func (o *oldConsumer) join() string {
	o.t.Helper()
	said := kmsg.NewConsumerMemberMetadata()
	said.Version = 1
	said.Topics = []string{"t"}
	said.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t", Partitions: o.owned}}
	r := joinRequest("g", o.id)
	r.Protocols[0].Metadata = said.AppendTo(nil)
	joined := o.c.JoinGroup(o.t.Context(), r, "old", "/h")
	if joined.ErrorCode == kerr.MemberIDRequired.Code {
		o.id = joined.MemberID
		return o.join()
	}
	if joined.ErrorCode != 0 {
		return kerr.ErrorForCode(joined.ErrorCode).Error()
	}

	o.generation = joined.Generation
	sync := syncRequest("g", o.id, o.generation)
	if joined.LeaderID == o.id {
		sync.GroupAssignment = o.assign(joined.Members)
	}
	synced := o.c.SyncGroup(o.t.Context(), sync)
	var assignment kmsg.ConsumerMemberAssignment
	if synced.ErrorCode != 0 || assignment.ReadFrom(synced.MemberAssignment) != nil {
		return fmt.Sprintf("%v %x", kerr.ErrorForCode(synced.ErrorCode), synced.MemberAssignment)
	}
	o.owned = nil
	for _, t := range assignment.Topics {
		o.owned = append(o.owned, t.Partitions...)
	}
	return fmt.Sprint(o.owned)
}

// assign is what the consumer gives to the members when it leads.
func (o *oldConsumer) assign(members []kmsg.JoinGroupResponseMember) []kmsg.SyncGroupRequestGroupAssignment {
	assignments := share(members)
	for i := range assignments {
		var assignment kmsg.ConsumerMemberAssignment
		err := assignment.ReadFrom(assignments[i].MemberAssignment)
		if err != nil {
			o.t.Fatal(err)
		}
		assignment.UserData = o.userData
		assignments[i].MemberAssignment = assignment.AppendTo(nil)
	}
	return assignments
}

// heartbeat returns the name of the error with which the consumer's heartbeat is answered, or "".
func (o *oldConsumer) heartbeat() string {
	code := heartbeat(o.t.Context(), o.c, "g", o.id, o.generation)
	if code == 0 {
		return ""
	}
	return kerr.TypedErrorForCode(code).Message
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %q instead of %q", what, got, want)
	}
}

// A classic group waits for Postgres, or is being deleted. That it is none of the consumer protocol
// is no answer then: clients end with it.
func TestNobodyIsRefusedForGoodWhileAGroupCannotChange(t *testing.T) {
	for name, x := range map[string]struct {
		state classicState
		at    coordinator.Moment
	}{
		"Postgres is away":     {state: empty, at: coordinator.Moment{Outage: true}},
		"the group is deleted": {state: dead},
	} {
		g := newClassicGroup("g", &settings{}, time.Now())
		g.state = x.state
		effects := g.Step(beatEvent{reply: coordinator.NewReply[beaten](), memberID: "a"}, x.at)
		if len(effects) != 1 || effects[0].(answered[beaten]).err != kerr.CoordinatorNotAvailable {
			t.Errorf("%s: %+v", name, effects)
		}
	}
}

// A group changes from the classic to the consumer protocol while it works, member by member, and
// back. Partitions move only as the number of members needs it, and a coordinator that takes over
// knows who speaks what.
func TestMigrationWithLiveMembers(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	old := &oldConsumer{t: t, c: c}
	expect(t, "a classic member alone", old.join(), "[0 1 2]")

	first := beat(t, c, "g", "new", joining)
	expect(t, "a member of the consumer protocol joins", showAssignment(first), "[]")
	expect(t, "the old member's heartbeat", old.heartbeat(), "REBALANCE_IN_PROGRESS")
	expect(t, "it joins, and has to give up a partition", old.join(), "[0 1]")
	commit := commitRequest("g", old.id, old.generation, 0, 7)
	expectCode(t, "its commit", commitCode(c.OffsetCommit(t.Context(), commit)), nil)
	expect(t, "it must say that it has given it up", old.heartbeat(), "REBALANCE_IN_PROGRESS")
	expect(t, "it joins again", old.join(), "[0 1]")
	expect(t, "its heartbeat", old.heartbeat(), "")
	expect(t, "the new member gets the partition", showAssignment(beat(t, c, "g", "new", first.MemberEpoch)), "[2]")
	g := describeConsumerGroup(t, c, "g")
	if g.State != "Stable" || len(g.Members) != 2 || g.Members[0].MemberType+g.Members[1].MemberType != 1 {
		t.Errorf("%+v", g)
	}

	// The shard goes away and comes back: the coordinator knows from Postgres.
	h.lapse(t, 1)
	h.register(t, 1)
	c.Apply(h.assign(t))
	loadAll(t, c)
	expect(t, "the old member's heartbeat", old.heartbeat(), "")

	expectCode(t, "the new member leaves", beat(t, c, "g", "new", leaving).ErrorCode, nil)
	expectKind(t, c, "classic")
	expect(t, "the old member's heartbeat", old.heartbeat(), "REBALANCE_IN_PROGRESS")
	expect(t, "it is alone again", old.join(), "[0 1 2]")
	got := fetched(t, c, "g")
	if got[0] != 7 {
		t.Errorf("offsets %v", got)
	}
}

// A member asks twice to join while the write of the first time is under way, or while the shard is
// busy. Both are answered when the group becomes a classic one.
func TestJoinsHeldAtADowngrade(t *testing.T) {
	for _, shard := range []string{"hold", "busy"} {
		s := newConsumerStory(t)
		s.settings.downgrades = true
		s.settings.classic.maxSize = 10
		out := s.play(t, `+0s `+shard+`
+0s beat b1 id=new epoch=0 topics=a
+0s join j1 id=old topics=a
+0s join j2 id=old topics=a
+0s beat b2 id=new epoch=-1`, s.pass, s.do)
		for _, name := range []string{"b1", "j1", "j2", "b2"} {
			if n := strings.Count(out, "reply to "+name+": "); n != 1 {
				t.Errorf("%s was answered %d times:\n%s", name, n, out)
			}
		}
	}
}

// The last member of a consumer group dies, and the write of that fails. A consumer of the classic
// protocol asks for an id, and does not come back. Postgres hears all the same that the group is
// empty: else the dead member would be back with the next coordinator.
func TestTheDeadStayDeadWhenTheProtocolChanges(t *testing.T) {
	s := newConsumerStory(t)
	s.play(t, `+0s beat b id=dead epoch=0 topics=a
+0s hold
+46s failed`, s.pass, s.do)
	effects := s.group.Step(joinEvent{newID: "new", needsKnownID: true, session: time.Minute,
		protocolType: consumerProtocol, protocols: reading("a")}, coordinator.Moment{Now: s.now, Image: s.image})
	next := s.group.successor()
	if next == nil || len(s.saved.Consumer.Members) != 1 {
		t.Fatalf("%+v, Postgres has %+v", effects, s.saved)
	}

	for due := next.Deadline(); !due.IsZero(); due = next.Deadline() {
		for _, e := range next.Step(tickEvent{}, coordinator.Moment{Now: due, Image: s.image}) {
			s.saved = e.(saveEffect).state
		}
	}
	if s.saved.Consumer != nil || len(s.saved.Members) > 0 {
		t.Errorf("Postgres still has %+v", s.saved)
	}
}

// A member that finds no room in a group of the classic protocol does not disturb those that are in
// it.
func TestNoRoomInAClassicGroup(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.ConsumerMaxSize = 1 })
	old := &oldConsumer{t: t, c: c}
	expect(t, "a classic member", old.join(), "[0 1 2]")
	expectCode(t, "one member too many", beat(t, c, "g", "new", joining).ErrorCode, kerr.GroupMaxSizeReached)
	expect(t, "the heartbeat of the member that is there", old.heartbeat(), "")
}

// A group whose leader tells its members more than partitions, as that of Kafka Streams does, stays
// with the classic protocol.
func TestAssignmentsWithUserData(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	old := &oldConsumer{t: t, c: c, userData: []byte("tasks")}
	expect(t, "a classic member", old.join(), "[0 1 2]")
	expectCode(t, "a member of the consumer protocol", beat(t, c, "g", "new", joining).ErrorCode, kerr.GroupIDNotFound)
	expect(t, "the heartbeat of the member that is there", old.heartbeat(), "")
}

// group.consumer.migration.policy says whether groups with members change their kind.
func TestMigrationPolicy(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	for policy, want := range map[string]struct {
		upgrade *kerr.Error
		kind    string
	}{
		"DISABLED":  {kerr.GroupIDNotFound, "classic"},
		"downgrade": {kerr.GroupIDNotFound, "classic"},
		"upgrade":   {nil, "consumer"},
	} {
		t.Run(policy, func(t *testing.T) {
			c := h.own(t, func(cfg *Config) { cfg.MigrationPolicy = policy })
			old := &oldConsumer{t: t, c: c}
			expect(t, "a classic member", old.join(), "[0 1 2]")
			upgraded := beat(t, c, "g", "new", joining)
			expectCode(t, "a member of the consumer protocol joins", upgraded.ErrorCode, want.upgrade)
			beat(t, c, "g", "new", leaving)
			expectKind(t, c, want.kind)

			expectCode(t, "the classic member leaves", leaveGroup(t.Context(), c, "g", old.id), nil)
			c.DeleteGroups(t.Context(), &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{"g"}})
		})
	}
}
