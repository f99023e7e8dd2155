package group

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/base/wait"
	"varve/internal/config"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func beatRequest(group, member string, epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = 1
	r.Group = group
	r.MemberID = member
	r.MemberEpoch = epoch
	if epoch == joining {
		r.RebalanceTimeoutMillis = 30_000
		r.SubscribedTopicNames = []string{"t"}
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	return r
}

// beat sends a heartbeat of the consumer protocol, and returns the answer.
func beat(t testing.TB, c *Coordinator, group, member string,
	epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	t.Helper()
	return c.ConsumerGroupHeartbeat(beatRequest(group, member, epoch), "client", "/1.2.3.4", nil)(t.Context())
}

// expectBeat compares the partitions and the epoch of an answer.
func expectBeat(t testing.TB, what string, a *kmsg.ConsumerGroupHeartbeatResponse, partitions string, epoch int32) {
	t.Helper()
	if showAssignment(a) != partitions || a.MemberEpoch != epoch {
		t.Fatalf("%s: %s at epoch %d instead of %s at %d", what, showAssignment(a), a.MemberEpoch, partitions, epoch)
	}
}

func showAssignment(a *kmsg.ConsumerGroupHeartbeatResponse) string {
	if a.ErrorCode != 0 {
		return kerr.ErrorForCode(a.ErrorCode).Error()
	}
	if a.Assignment == nil {
		return "as before"
	}
	var partitions []int32
	for _, t := range a.Assignment.Topics {
		partitions = append(partitions, t.Partitions...)
	}
	slices.Sort(partitions)
	return fmt.Sprint(partitions)
}

func describeConsumerGroup(t testing.TB, c *Coordinator, id string) kmsg.ConsumerGroupDescribeResponseGroup {
	t.Helper()
	return c.ConsumerGroupDescribe(t.Context(), &kmsg.ConsumerGroupDescribeRequest{Version: 1,
		Groups: []string{id}}).Groups[0]
}

// A member of a consumer group goes on with another coordinator, which knows epochs, targets and
// what is being revoked.
func TestConsumerGroupMoves(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	one := h.own(t, nil)
	first := beat(t, one, "g", "a", joining)
	expectBeat(t, "the first member", first, "[0 1 2]", 2)
	if first.HeartbeatIntervalMillis != 5000 {
		t.Errorf("a heartbeat every %d ms", first.HeartbeatIntervalMillis)
	}
	expectBeat(t, "the second member", beat(t, one, "g", "b", joining), "[]", 3)
	expectBeat(t, "the first is to give up a partition", beat(t, one, "g", "a", 2), "[0 1]", 2)
	giving := describeConsumerGroup(t, one, "g").Members[0].Assignment.TopicPartitions[0].Partitions
	if !slices.Equal(giving, []int32{0, 1, 2}) {
		t.Errorf("a member that has yet to give up partition 2 is shown with %v", giving)
	}
	commit := commitRequest("g", "a", 2, 1, 42)
	commit.Version = 9
	expectCode(t, "a commit", commitCode(one.OffsetCommit(t.Context(), commit)), nil)

	h.register(t, 2)
	moved := h.assign(t)
	owner := moved.GroupShards[coordinator.ShardOf("g")].Owner
	if owner != 2 {
		t.Fatalf("the controller left the shard with broker %d", owner)
	}
	expectCode(t, "a join at the former owner, which does not know yet", beat(t, one, "g", "c", joining).ErrorCode,
		kerr.NotCoordinator)
	one.Apply(moved)
	two := h.start(t, 2, nil)
	two.Apply(moved)
	load(t, two, "g")

	// a has given up its partition, and b gets it. Nobody has joined again.
	revoked := beatRequest("g", "a", 2)
	revoked.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: h.topic, Partitions: []int32{0, 1}}}
	expectBeat(t, "the first member at the next owner", two.ConsumerGroupHeartbeat(revoked, "client",
		"/1.2.3.4", nil)(t.Context()), "as before", 3)
	expectBeat(t, "the second member", beat(t, two, "g", "b", 3), "[2]", 3)
	got := fetched(t, two, "g")
	if got[1] != 42 {
		t.Errorf("offsets %v", got)
	}
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version = 9
	fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberID: new("b"), MemberEpoch: 2}}
	expectCode(t, "a fetch with an old epoch", two.OffsetFetch(t.Context(), fetch).Groups[0].ErrorCode,
		kerr.StaleMemberEpoch)

	g := describeConsumerGroup(t, two, "g")
	if g.State != "Stable" || g.Epoch != 3 || g.AssignmentEpoch != 3 || g.AssignorName != "uniform" ||
		len(g.Members) != 2 {
		t.Fatalf("%+v", g)
	}
	m := g.Members[0]
	if m.ClientHost != "/1.2.3.4" || m.Assignment.TopicPartitions[0].Topic != "t" || m.MemberType != 1 {
		t.Errorf("%+v", m)
	}
}

// A pattern tells a member of no topic that it may not describe, at the next coordinator neither.
func TestPatternsMatchWhatIsAllowed(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	h.createTopic(t, "secret", 8)
	one := h.own(t, nil)
	onlyT := func(topic string) bool { return topic == "t" }
	join := beatRequest("g", "a", joining)
	join.SubscribedTopicNames = nil
	join.SubscribedTopicRegex = new(".*")
	expectBeat(t, "the member", one.ConsumerGroupHeartbeat(join, "", "", onlyT)(t.Context()), "[0 1 2]", 2)

	one.Close()
	two := h.own(t, nil)
	expectBeat(t, "the member at the next coordinator",
		two.ConsumerGroupHeartbeat(beatRequest("g", "a", 2), "", "", onlyT)(t.Context()), "as before", 2)
}

// A group changes its kind while it is empty, and its offsets stay. Lists and descriptions tell the
// kinds apart.
func TestEmptyGroupsChangeTheirKind(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	expectBeat(t, "a member of the consumer protocol", beat(t, c, "g", "a", joining), "[0 1 2]", 2)
	commit := commitRequest("g", "a", 2, 1, 42)
	commit.Version = 9
	expectCode(t, "a commit", commitCode(c.OffsetCommit(t.Context(), commit)), nil)
	expectCode(t, "a classic member", c.JoinGroup(t.Context(), joinRequest("g", ""), "client", "").ErrorCode,
		kerr.InconsistentGroupProtocol)
	expectKind(t, c, "consumer")
	expectCode(t, "DescribeGroups", c.DescribeGroups(t.Context(), &kmsg.DescribeGroupsRequest{Version: 6,
		Groups: []string{"g"}}).Groups[0].ErrorCode, kerr.GroupIDNotFound)

	expectBeat(t, "the member leaves", beat(t, c, "g", "a", leaving), "as before", leaving)
	member, generation := joinAlone(t, c, "g")
	expectKind(t, c, "classic")
	refused := beat(t, c, "g", "a", joining)
	if refused.ErrorCode != kerr.GroupIDNotFound.Code || *refused.ErrorMessage != "Group g is not a consumer group." {
		t.Errorf("%+v", refused)
	}
	for _, id := range []string{"g", "none"} {
		expectCode(t, "ConsumerGroupDescribe", describeConsumerGroup(t, c, id).ErrorCode, kerr.GroupIDNotFound)
	}
	expectCode(t, "the heartbeat of the classic member", heartbeat(t.Context(), c, "g", member, generation), nil)

	expectCode(t, "it leaves", leaveGroup(t.Context(), c, "g", member), nil)
	next := beat(t, c, "g", "a", joining)
	if showAssignment(next) != "[0 1 2]" {
		t.Errorf("%+v", next)
	}
	expectKind(t, c, "consumer")
	got := fetched(t, c, "g")
	if got[1] != 42 {
		t.Errorf("offsets %v", got)
	}

	// Postgres has the group as it is now.
	shard := coordinator.ShardOf("g")
	states, err := h.store.LoadShard(t.Context(), shard, h.image.Load().GroupShards[shard].Epoch)
	if err != nil || len(states) != 1 || states[0].Consumer == nil || len(states[0].Consumer.Members) != 1 {
		t.Errorf("%+v, %v", states, err)
	}
}

// expectKind fails the test unless the only group is of this type.
func expectKind(t *testing.T, c *Coordinator, kind string) {
	t.Helper()
	for _, filter := range []string{"consumer", "classic"} {
		a := c.ListGroups(t.Context(), &kmsg.ListGroupsRequest{Version: 5, TypesFilter: []string{filter}})
		expectCode(t, "ListGroups", a.ErrorCode, nil)
		listed := len(a.Groups) == 1
		if listed != (filter == kind) {
			t.Errorf("groups of type %s: %+v", filter, a.Groups)
		}
	}
}

// Requests that make no sense are refused with Kafka's words.
func TestBeatRequestsAreChecked(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.start(t, 1, nil)
	type request = kmsg.ConsumerGroupHeartbeatRequest
	for _, x := range []struct {
		want   string
		change func(r *request)
	}{
		{"MemberId can't be empty.", func(r *request) { r.MemberID = "" }},
		{"GroupId can't be empty.", func(r *request) { r.Group = "" }},
		{"InstanceId can't be empty.", func(r *request) { r.InstanceID = new("") }},
		{"RackId can't be empty.", func(r *request) { r.RackID = new("") }},
		{"RebalanceTimeoutMs must be provided in first request.", func(r *request) { r.RebalanceTimeoutMillis = -1 }},
		{"TopicPartitions must be empty when (re-)joining.", func(r *request) { r.Topics = nil }},
		{"Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
			func(r *request) { r.SubscribedTopicNames = nil }},
		{"InstanceId can't be null.", func(r *request) { r.MemberEpoch = -2 }},
		{"MemberEpoch is invalid.", func(r *request) { r.MemberEpoch = -3 }},
		{"ServerAssignor sticky is not supported. Supported assignors: uniform, range.",
			func(r *request) { r.ServerAssignor = new("sticky") }},
		{"GroupId can't be longer than 2000 bytes.", func(r *request) { r.Group = strings.Repeat("g", maxGroupID+1) }},
		{"A member can't say more than 1048576 bytes about itself.",
			func(r *request) { r.SubscribedTopicNames = slices.Repeat([]string{"t"}, maxBeat/16) }},
	} {
		r := beatRequest("g", "a", joining)
		x.change(r)
		a := c.ConsumerGroupHeartbeat(r, "", "", nil)(t.Context())
		if a.ErrorCode == 0 || a.ErrorMessage == nil || *a.ErrorMessage != x.want {
			t.Errorf("want %q: %+v", x.want, a)
		}
	}
}

// What waits for Postgres counts with all that clients chose.
func TestSizeOfAGroup(t *testing.T) {
	long := strings.Repeat("x", 1000)
	m := metadata.ConsumerMember{MemberID: long, InstanceID: &long, RackID: &long, Regex: long, Topics: []string{long},
		Classic: &metadata.ClassicMember{Protocols: []metadata.ClassicProtocol{{Name: long, Metadata: []byte(long)}}}}
	state := metadata.GroupState{Consumer: &metadata.ConsumerGroup{Members: []metadata.ConsumerMember{m}}}
	write := saveWrite{saveEffect: saveEffect{state: state}}
	if n := write.Size(); n < 7000 {
		t.Errorf("%d bytes", n)
	}
}

// Without the protocol in group.coordinator.rebalance.protocols nobody joins by it.
func TestClassicOnly(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.ClassicOnly = true })
	expectCode(t, "a join", beat(t, c, "g", "a", joining).ErrorCode, kerr.UnsupportedVersion)
}

// While Postgres is away members of consumer groups keep their sessions, and afterwards go on where
// they were.
func TestConsumerGroupWhilePostgresIsAway(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	server := testpg.Server(t)
	h := newHouse(t, server.URL())
	c := h.own(t, func(cfg *Config) {
		cfg.CommitTimeout = 500 * time.Millisecond
		cfg.ConsumerSession.Default = 3 * time.Second
	})
	expectBeat(t, "a member joins", beat(t, c, "g", "a", joining), "[0 1 2]", 2)

	server.Stop()
	expectCode(t, "another joins", beat(t, c, "g", "b", joining).ErrorCode, kerr.CoordinatorNotAvailable)
	longerThanASession := time.Now().Add(4 * time.Second)
	for time.Now().Before(longerThanASession) {
		expectBeat(t, "a heartbeat", beat(t, c, "g", "a", 2), "as before", 2)
		wait.Sleep(c.ctx, 100*time.Millisecond)
	}

	server.Start()
	eventually(t, "a member to join", func() bool { return beat(t, c, "g", "b", joining).ErrorCode == 0 })
	expectBeat(t, "the first member", beat(t, c, "g", "a", 2), "[0 1]", 2)
}

// A group's own session and heartbeat interval go before the broker's, within the bounds that the
// broker has.
func TestGroupSettings(t *testing.T) {
	t.Parallel()
	h := newHouse(t, testpg.URL(t))
	for name, value := range map[string]string{config.GroupSession: "1500", config.GroupHeartbeat: "20000"} {
		err := h.store.AlterConfigs(t.Context(), metadata.ConfigResource{Group: "g"},
			[]metadata.ConfigEdit{{Name: name, Value: &value}}, false)
		if err != nil {
			t.Fatal(err)
		}
	}
	c := h.own(t, func(cfg *Config) { cfg.ConsumerSession.Min = time.Second })
	for group, interval := range map[string]int32{"g": 15_000, "other": 5000} {
		a := beat(t, c, group, "a", joining)
		if a.ErrorCode != 0 || a.HeartbeatIntervalMillis != interval {
			t.Errorf("%+v", a)
		}
	}
	eventually(t, "the short session to end", func() bool { return countMembers(t, c, "g") == 0 })
	if n := countMembers(t, c, "other"); n != 1 {
		t.Errorf("%d members of the other group", n)
	}
}

// A client that is closed at once leaves on the heels of its join, and is gone.
func TestLeavingBeforeTheAnswer(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	join := c.ConsumerGroupHeartbeat(beatRequest("g", "a", joining), "", "", nil)
	leave := c.ConsumerGroupHeartbeat(beatRequest("g", "a", leaving), "", "", nil)
	expectCode(t, "the join", join(t.Context()).ErrorCode, nil)
	expectCode(t, "the leave", leave(t.Context()).ErrorCode, nil)
	g := describeConsumerGroup(t, c, "g")
	if g.ErrorCode != 0 || len(g.Members) != 0 {
		t.Errorf("%+v", g)
	}
}

// One request may not have a group described as often as it likes.
func TestMentionsAreBounded(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	expectBeat(t, "a member", beat(t, c, "g", "a", joining), "[0 1 2]", 2)
	req := &kmsg.ConsumerGroupDescribeRequest{Groups: slices.Repeat([]string{"g"}, maxMentions+1)}
	described := c.ConsumerGroupDescribe(t.Context(), req).Groups
	expectCode(t, "the first time", described[0].ErrorCode, nil)
	expectCode(t, "the last time", described[maxMentions].ErrorCode, kerr.InvalidRequest)
}

// stall keeps the shard of a group from working until the returned function is called.
func stall(t *testing.T, c *Coordinator, id string) (goOn func()) {
	t.Helper()
	stalled := make(chan struct{})
	end := make(chan struct{})
	go readGroup(t.Context(), c, id, func(*group) bool {
		close(stalled)
		<-end
		return true
	})
	<-stalled
	return func() { close(end) }
}

// Members that speak at the same time share one write.
func TestManyMembersAtOnce(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	var saves atomic.Int64
	c := h.own(t, func(cfg *Config) {
		cfg.Store = &faultyStore{completeStore: h.store, beforeSave: func() error { saves.Add(1); return nil }}
	})
	goOn := stall(t, c, "g")
	const members = 20
	var joins []func() int16
	for i := range members {
		wait := c.ConsumerGroupHeartbeat(beatRequest("g", string(rune('a'+i)), joining), "", "", nil)
		joins = append(joins, func() int16 { return wait(t.Context()).ErrorCode })
	}
	goOn()
	for _, join := range joins {
		expectCode(t, "a join", join(), nil)
	}
	if n := saves.Load(); n != 1 {
		t.Errorf("%d writes for %d members", n, members)
	}
}

// A member joins and leaves a new group, and the group is deleted, before any of it could be saved.
func TestDeletedBeforeItWasSaved(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	goOn := stall(t, c, "g")
	join := c.ConsumerGroupHeartbeat(beatRequest("g", "a", joining), "", "", nil)
	leave := c.ConsumerGroupHeartbeat(beatRequest("g", "a", leaving), "", "", nil)
	deleted := coordinator.NewReply[nothing]()
	c.shell.Send("g", deleteEvent{reply: deleted}, deleted)
	goOn()

	code := join(t.Context()).ErrorCode
	if code != 0 && code != kerr.UnknownMemberID.Code { // the member had left before it was answered
		t.Errorf("the join: %v", kerr.ErrorForCode(code))
	}
	expectCode(t, "the leave", leave(t.Context()).ErrorCode, nil)
	_, err := deleted.Wait(t.Context())
	if err != nil {
		t.Errorf("the deletion: %v", err)
	}
	if n := countGroups(t, c, "g"); n != 0 {
		t.Errorf("%d groups", n)
	}
}
