package group

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/store/postgres"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// patience is how long a test waits for what must happen. The machine may be busy.
const patience = 30 * time.Second

// A house is a Postgres with a registered broker 1, and a topic "t" of 3 partitions.
type house struct {
	store      *postgres.Store
	image      atomic.Pointer[metadata.Image]
	topic      metadata.TopicID
	controller int64 // the controller's epoch; 0: there is none yet
}

func newHouse(t testing.TB, url string) *house {
	t.Helper()
	store, err := postgres.Open(t.Context(), postgres.Config{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	_, err = store.ClusterID(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	h := &house{store: store}
	h.register(t, 1)
	h.topic = h.createTopic(t, "t", 3)
	h.refresh(t)
	return h
}

// createTopic makes a topic whose partitions are all on broker 1.
func (h *house) createTopic(t testing.TB, name string, partitions int) metadata.TopicID {
	t.Helper()
	topic := metadata.NewTopic{Name: name}
	for range partitions {
		topic.Assignment = append(topic.Assignment, []metadata.BrokerID{1})
	}
	created, err := h.store.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false)
	if err != nil || created[0].Err != nil {
		t.Fatal(err, created)
	}
	return created[0].ID
}

// register begins a new life of a broker, which does not end by itself.
func (h *house) register(t testing.TB, id metadata.BrokerID) metadata.BrokerEpoch {
	t.Helper()
	epoch, err := h.store.Register(t.Context(), metadata.Registration{ID: id, Incarnation: uuid.New(),
		Host: "broker.test", Port: 9092 + int32(id), Dirs: []metadata.DirID{uuid.New()}})
	if err != nil {
		t.Fatal(err)
	}
	h.prolong(t, id, epoch, time.Hour)
	return epoch
}

// prolong has a broker's session last for ttl from now on.
func (h *house) prolong(t testing.TB, id metadata.BrokerID, epoch metadata.BrokerEpoch, ttl time.Duration) {
	t.Helper()
	_, err := h.store.Heartbeat(t.Context(), id, epoch, 1<<40, ttl)
	if err != nil {
		t.Fatal(err)
	}
}

// lapse ends a broker's session: the controller may fence it.
func (h *house) lapse(t testing.TB, id metadata.BrokerID) {
	t.Helper()
	h.prolong(t, id, h.image.Load().Brokers[id].Epoch, time.Microsecond)
}

// refresh loads the image.
func (h *house) refresh(t testing.TB) {
	t.Helper()
	image, err := h.store.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	h.image.Store(image)
}

// assign has the controller give the shards to the registered brokers, and returns the new image.
func (h *house) assign(t testing.TB) *metadata.Image {
	t.Helper()
	if h.controller == 0 {
		epoch, ok, err := h.store.AcquireController(t.Context(), 1, time.Hour)
		if err != nil || !ok {
			t.Fatal(ok, err)
		}
		h.controller = epoch
	}
	for changes := 1; changes > 0; {
		var err error
		changes, err = h.store.ControllerPass(t.Context(), h.controller)
		if err != nil {
			t.Fatal(err)
		}
	}
	h.refresh(t)
	return h.image.Load()
}

// start starts the coordinator of a broker, which owns nothing yet.
func (h *house) start(t testing.TB, self metadata.BrokerID, change func(*Config)) *Coordinator {
	t.Helper()
	cfg := Config{Self: self, Store: h.store, Image: h.image.Load, MinSession: time.Millisecond}
	if change != nil {
		change(&cfg)
	}
	c := New(cfg)
	t.Cleanup(c.Close)
	return c
}

// own starts the coordinator of broker 1, which owns all shards, and waits until it serves.
func (h *house) own(t testing.TB, change func(*Config)) *Coordinator {
	t.Helper()
	c := h.start(t, 1, change)
	c.Apply(h.assign(t))
	loadAll(t, c)
	return c
}

func eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	testwait.Until(t, patience, what, condition)
}

// load waits until the coordinator serves a group, as the image says that it was given last.
func load(t testing.TB, c *Coordinator, id string) {
	t.Helper()
	eventually(t, "the shard to load", func() bool {
		_, err := readGroup(t.Context(), c, id, func(*group) bool { return true })
		return err == nil
	})
}

// loadAll waits until the coordinator serves all of its shards.
func loadAll(t testing.TB, c *Coordinator) {
	t.Helper()
	eventually(t, "the shards to load", func() bool {
		return c.ListGroups(t.Context(), kmsg.NewPtrListGroupsRequest()).ErrorCode == 0
	})
}

// expectCode fails the test unless a request was answered with this error, or with none.
func expectCode(t testing.TB, what string, code int16, want *kerr.Error) {
	t.Helper()
	if code != codeOf(want) {
		t.Errorf("%s: %v instead of %v", what, kerr.ErrorForCode(code), kerr.ErrorForCode(codeOf(want)))
	}
}

func joinRequest(group, member string) *kmsg.JoinGroupRequest {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = 9
	r.Group = group
	r.MemberID = member
	r.ProtocolType = "consumer"
	r.SessionTimeoutMillis = 30_000
	r.RebalanceTimeoutMillis = 30_000
	r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte("meta")}}
	return r
}

func syncRequest(group, member string, generation int32) *kmsg.SyncGroupRequest {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version = 4
	r.Group = group
	r.MemberID = member
	r.Generation = generation
	return r
}

// joinAlone joins a group of the classic protocol as its only member, and syncs.
func joinAlone(t *testing.T, c *Coordinator, group string) (member string, generation int32) {
	t.Helper()
	first := c.JoinGroup(t.Context(), joinRequest(group, ""), "client", "/1.2.3.4")
	if first.ErrorCode != kerr.MemberIDRequired.Code {
		t.Fatalf("first join: %v", kerr.ErrorForCode(first.ErrorCode))
	}
	second := c.JoinGroup(t.Context(), joinRequest(group, first.MemberID), "client", "/1.2.3.4")
	if second.ErrorCode != 0 || second.LeaderID != first.MemberID {
		t.Fatalf("second join: %v, leader %q", kerr.ErrorForCode(second.ErrorCode), second.LeaderID)
	}

	sync := syncRequest(group, first.MemberID, second.Generation)
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: first.MemberID,
		MemberAssignment: []byte("all")}}
	a := c.SyncGroup(t.Context(), sync)
	if a.ErrorCode != 0 || string(a.MemberAssignment) != "all" {
		t.Fatalf("sync: %v, %q", kerr.ErrorForCode(a.ErrorCode), a.MemberAssignment)
	}
	return first.MemberID, second.Generation
}

// heartbeat returns the answer to a Heartbeat of the classic protocol.
func heartbeat(ctx context.Context, c *Coordinator, group, member string, generation int32) int16 {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version = 4
	r.Group = group
	r.MemberID = member
	r.Generation = generation
	return c.Heartbeat(ctx, r).ErrorCode
}

// leaveGroup has a member leave a group of the classic protocol.
func leaveGroup(ctx context.Context, c *Coordinator, group, member string) int16 {
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version = 2
	r.Group = group
	r.MemberID = member
	return c.LeaveGroup(ctx, r).ErrorCode
}

func commitRequest(group, member string, generation, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	p := kmsg.NewOffsetCommitRequestTopicPartition()
	p.Partition = partition
	p.Offset = offset
	p.Metadata = new("note")
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = 8
	r.Group = group
	r.MemberID = member
	r.Generation = generation
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
	return r
}

// commitCode waits for the answer to a commit, and returns that of its first partition.
func commitCode(wait func() *kmsg.OffsetCommitResponse) int16 {
	return wait().Topics[0].Partitions[0].ErrorCode
}

// commitSimple commits an offset as a simple consumer, which is no member.
func commitSimple(t testing.TB, c *Coordinator, group string, partition int32, offset int64) int16 {
	t.Helper()
	return commitCode(c.OffsetCommit(t.Context(), commitRequest(group, "", -1, partition, offset)))
}

// fetched returns the committed offsets of a group by partition.
func fetched(t testing.TB, c *Coordinator, group string) map[int32]int64 {
	t.Helper()
	a := c.OffsetFetch(t.Context(), fetchRequest(group)).Groups[0]
	if a.ErrorCode != 0 {
		t.Fatal(kerr.ErrorForCode(a.ErrorCode))
	}
	offsets := map[int32]int64{}
	for _, topic := range a.Topics {
		for _, p := range topic.Partitions {
			offsets[p.Partition] = p.Offset
		}
	}
	return offsets
}

func fetchRequest(group string) *kmsg.OffsetFetchRequest {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 8
	r.Groups = []kmsg.OffsetFetchRequestGroup{{Group: group, MemberEpoch: -1}}
	return r
}

// countMembers returns the number of members of a group of either kind.
func countMembers(t testing.TB, c *Coordinator, id string) int {
	t.Helper()
	n, err := readGroup(t.Context(), c, id, func(g *group) int {
		if g == nil {
			return 0
		}
		return len(g.describeClassic(0).Members) + len(g.describeConsumer(&metadata.Image{}).Members)
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// countGroups returns how many groups there are in the shard of a group.
func countGroups(t testing.TB, c *Coordinator, id string) int {
	t.Helper()
	n, err := coordinator.Read(t.Context(), c.shell, coordinator.ShardOf(id),
		func(groups map[string]*group) int { return len(groups) })
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// save writes a group as a coordinator of the present owner of its shard does.
func (h *house) save(t testing.TB, state metadata.GroupState) {
	t.Helper()
	state.Shard = coordinator.ShardOf(state.GroupID)
	err := h.store.SaveGroup(t.Context(), h.assign(t).GroupShards[state.Shard].Epoch, state)
	if err != nil {
		t.Fatal(err)
	}
}

// commit writes an offset of partition 0 of topic "t" as a coordinator does.
func (h *house) commit(t testing.TB, group string, o metadata.Offset) {
	t.Helper()
	o.TopicID = h.topic
	shard := coordinator.ShardOf(group)
	refused, _, err := h.store.CommitOffsets(t.Context(), []metadata.ShardCommits{{Shard: shard,
		Epoch:   h.assign(t).GroupShards[shard].Epoch,
		Commits: []metadata.OffsetCommit{{GroupID: group, Offset: o}}}})
	if err != nil || refused[0] != nil {
		t.Fatal(refused, err)
	}
}
