//go:build e2e

package differential

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
)

// shareSeeds is the first seed of sequences about share groups.
const shareSeeds = 1_000_000_000

var shareOperations = []operation{
	{12, (*sequence).enqueue},
	{1, (*sequence).trimQueue},
	{30, (*sequence).shareFetch},
	{24, (*sequence).shareAcknowledge},
	{3, (*sequence).keepReleasing},
	{3, (*sequence).wrongShareFetch},
	{1, (*sequence).dropConnection},
	{6, (*sequence).shareHeartbeat},
	{2, (*sequence).shareGroupDescribe},
	{5, (*sequence).describeShareOffsets},
	{2, (*sequence).changeShareOffsets},
	{2, (*sequence).emptyShareGroup},
	{2, (*sequence).changeShareSetting},
	{3, (*sequence).askAsOtherGroup},
}

// A queue is a share group that reads the ledger.
type queue struct {
	group   string
	members []*shareMember
	// keeper stays in the group and in its session, and acquires nothing. Without a session Kafka unloads the
	// partitions at a moment of its choice.
	keeper *shareMember

	committed bool  // it reads committed records only
	trimmed   bool  // the log start has moved
	pastLock  bool  // it has passed a record that a member held
	logStart  int64 // of partition 0
}

// A shareMember has a connection of its own, with which its session ends.
type shareMember struct {
	*links
	id         string
	epochs     [2]int32 // in Kafka's group and in ours
	session    int32    // the next epoch
	partitions []int32  // of the session
	held       [ledgerPartitions][]int64
}

func (q *queue) disconnect() {
	for _, m := range q.all() {
		m.close()
		m.endSession()
	}
}

func (q *queue) all() []*shareMember { return append(slices.Clip(q.members), q.keeper) }

// warmShares has Kafka make its topic of share state.
func (p *pair) warmShares(t *testing.T) {
	t.Helper()
	kafka := link{addr: p.kafka}
	defer kafka.close()
	find := &kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: 2,
		CoordinatorKeys: []string{"warm:AAAAAAAAAAAAAAAAAAAAAg:0"}}
	if _, err := kafka.await(find, func(r kmsg.Response) bool { return !compare.Busy(r) }); err != nil {
		t.Fatal(err)
	}
}

func (s *sequence) makeQueue() {
	q := s.queue
	q.keeper = &shareMember{links: s.pair.linksOf(""), id: "keeper"}
	for i := range 1 + s.IntN(3) {
		q.members = append(q.members, &shareMember{links: s.pair.linksOf(""), id: fmt.Sprint("member", i)})
	}
	q.committed = s.chance(3)
	s.makeLedger()
	for p := range int32(ledgerPartitions) {
		s.enqueueTo(p)
	}
	s.setShareSetting("share.assignment.interval.ms", "0")
	if !s.chance(4) {
		s.setShareSetting("share.auto.offset.reset", pick(s, "earliest", "earliest", "by_duration:PT2H"))
	}
	if q.committed {
		s.setShareSetting("share.isolation.level", "read_committed")
	}
	s.changeShareSetting()
	s.startKeeper()
}

func (s *sequence) startKeeper() {
	s.beat(s.queue.keeper, s.heartbeatOf(s.queue.keeper), s.queue.keeper.epochs, "join")
	s.primeKafka(ledgerPartitions)
	for p := range int32(ledgerPartitions) { // which applies share.auto.offset.reset here, too
		m := pick(s, s.queue.members...)
		s.sendFetch(m, s.fetchOf(m, p), "")
	}
}

func (s *sequence) changeShareSetting() {
	setting := pick(s,
		[]string{"share.delivery.count.limit", "2", "3", "4", "6", "10", "1", "11"},
		[]string{"share.delivery.count.limit", "2", "3", "7"},
		[]string{"share.renew.acknowledge.enable", "true", "false", "maybe"},
		[]string{"share.record.lock.duration.ms", "45000", "60000", "14999", "60001"},
		[]string{"share.heartbeat.interval.ms", "6000", "15000", "4999", "15001"},
		[]string{"share.session.timeout.ms", "60000", "44999", "60001"},
		[]string{"share.partition.max.record.locks", "4000", "99", "4001"},
		[]string{"share.auto.offset.reset", "none", "by_duration:", "by_duration:-PT1H", "by_duration:P1D"},
		[]string{"share.isolation.level", "serializable"})
	s.setShareSetting(setting[0], pick(s, setting[1:]...))
}

func (s *sequence) setShareSetting(name, value string) {
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: groupResource, ResourceName: s.queue.group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}}}}}
	s.sendInAnyVersion(alter, "of a share group")
	s.changeAnother()
	s.sendInAnyVersion(&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: groupResource, ResourceName: s.queue.group, ConfigNames: []string{name}}}}, "of a share group")
}

func (s *sequence) sendInAnyVersion(req kmsg.Request, what string) kmsg.Response {
	s.version(req)
	return s.send(req, what)
}

func (s *sequence) heartbeatOf(m *shareMember) *kmsg.ShareGroupHeartbeatRequest {
	return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: s.queue.group, MemberID: m.id,
		SubscribedTopicNames: []string{s.ledger.name}}
}

func (s *sequence) shareHeartbeat() {
	m := pick(s, s.queue.members...)
	req, epochs, what := s.heartbeatOf(m), m.epochs, ""
	switch s.IntN(16) {
	case 0, 1:
		epochs, what = [2]int32{-1, -1}, "leave"
	case 2:
		epochs, what = pick(s, [2]int32{1000, 1000}, [2]int32{-2, -2}), "wrong epoch"
	case 3:
		req.MemberID, epochs, what = pick(s, "", "nobody"), [2]int32{1, 1}, "wrong member"
	case 4:
		req.GroupID, epochs, what = pick(s, "", s.prefix+"none"), [2]int32{1, 1}, "wrong group"
	case 5:
		req.RackID = new(pick(s, "", "rack"))
	case 6:
		req.SubscribedTopicNames = pick(s, []string{}, []string{s.prefix + "none"},
			[]string{s.ledger.name, s.prefix + "none"})
	case 7:
		epochs, what = [2]int32{}, "rejoin"
	case 8, 9, 10:
		req.SubscribedTopicNames = nil
	}
	s.beat(m, req, epochs, what)
}

// beat sends a heartbeat with each broker's own epoch, and lets the group settle.
func (s *sequence) beat(m *shareMember, req *kmsg.ShareGroupHeartbeatRequest, epochs [2]int32, what string) {
	s.asked++
	req.MemberEpoch = epochs[1]
	toHere := encode(req, s.asked)
	req.MemberEpoch = epochs[0]
	s.exchange("ShareGroupHeartbeat v1 "+what, show(req), req.Key(), 1, encode(req, s.asked), toHere)

	describe := &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{s.queue.group}}
	for side, l := range s.admin.each() {
		m.epochs[side] = 0
		must(l.await(describe, func(r kmsg.Response) bool {
			return s.settled(side, r.(*kmsg.ShareGroupDescribeResponse).Groups[0])
		}))
	}
}

// settled has all members of a broker's group send a heartbeat. It reports whether their epochs have stayed,
// and all partitions are assigned.
func (s *sequence) settled(side int, g kmsg.ShareGroupDescribeResponseGroup) bool {
	same, assigned := true, map[int32]bool{}
	for _, described := range g.Members {
		all := s.queue.all()
		m := all[slices.IndexFunc(all, func(m *shareMember) bool { return m.id == described.MemberID })]
		m.epochs[side] = described.MemberEpoch
		response := must(s.admin.each()[side].try(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: g.GroupID,
			MemberID: m.id, MemberEpoch: described.MemberEpoch}))
		same = same && response.(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch == described.MemberEpoch
		for _, t := range described.Assignment.TopicPartitions {
			for _, p := range t.Partitions {
				assigned[p] = true
			}
		}
	}
	return same && (len(g.Members) == 0 || len(assigned) == ledgerPartitions)
}

// shareGroupName is mostly the queue's.
func (s *sequence) shareGroupName() string {
	if s.chance(10) {
		return pick(s, "", s.prefix+"unknown")
	}
	return s.queue.group
}

// shareTopicName is mostly the ledger's.
func (s *sequence) shareTopicName() string {
	if s.chance(8) {
		return s.prefix + "none"
	}
	return s.ledger.name
}

func (s *sequence) shareGroupDescribe() {
	s.sendInAnyVersion(&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{s.shareGroupName()},
		IncludeAuthorizedOperations: s.chance(2)}, "")
}

func (s *sequence) describeShareOffsets() { s.describeShareOffsetsAs(s.queue.describe("in use")) }

// describe adds to what is special about a request what is special about the queue.
func (q *queue) describe(what string) string {
	if q.trimmed {
		what += " trimmed"
	}
	if q.pastLock {
		what += " past a lock"
	}
	if q.committed {
		what += " read_committed"
	}
	return what
}

func (s *sequence) describeShareOffsetsAs(what string) {
	g := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: s.shareGroupName()}
	if s.chance(2) {
		g.Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: s.shareTopicName(),
			Partitions: []int32{s.queuePartition()}}} // Kafka keeps retrying one that does not exist
	}
	s.sendInAnyVersion(&kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{g}}, what)
}

func (s *sequence) changeShareOffsets() {
	if s.chance(2) {
		s.alterShareOffsets(s.shareGroupName(), s.shareTopicName(), s.partition(s.ledger))
	} else {
		s.deleteShareOffsets(s.shareGroupName(), s.shareTopicName())
	}
}

func (s *sequence) alterShareOffsets(group, topic string, partitions ...int32) {
	t := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic}
	for _, p := range partitions {
		t.Partitions = append(t.Partitions,
			kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p, StartOffset: s.Int64N(2)})
	}
	s.sendInAnyVersion(&kmsg.AlterShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{t}}, "")
}

func (s *sequence) deleteShareOffsets(group, topic string) {
	s.sendInAnyVersion(&kmsg.DeleteShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}, "")
}

// emptyShareGroup has all members leave, resets or deletes the group's progress, and begins again.
func (s *sequence) emptyShareGroup() {
	q := s.queue
	q.disconnect()
	for _, m := range q.all() {
		s.beat(m, s.heartbeatOf(m), [2]int32{-1, -1}, "leave")
	}
	s.awaitReleases(q.all()...)
	s.changeShareOffsets()
	switch s.IntN(3) {
	case 0:
		s.alterShareOffsets(q.group, s.ledger.name, 0, 1)
	case 1:
		s.deleteShareOffsets(q.group, s.ledger.name)
	default:
		s.sendInAnyVersion(&kmsg.DeleteGroupsRequest{Groups: []string{q.group}}, "")
	}
	s.describeShareOffsetsAs(q.describe("reset"))
	s.shareGroupDescribe()
	s.startKeeper()
}

// askAsOtherGroup names the share group in the APIs of all groups, and of the other types.
func (s *sequence) askAsOtherGroup() {
	name := s.queue.group
	s.sendInAnyVersion(pick[kmsg.Request](s,
		&kmsg.ListGroupsRequest{},
		&kmsg.ListGroupsRequest{TypesFilter: []string{pick(s, "share", "Share", "consumer")}},
		&kmsg.ListGroupsRequest{StatesFilter: []string{pick(s, "Stable", "empty")}},
		&kmsg.DeleteGroupsRequest{Groups: []string{name}},
		&kmsg.DescribeGroupsRequest{Groups: []string{name}},
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{name}},
		&kmsg.HeartbeatRequest{Group: name, MemberID: "keeper"},
		&kmsg.OffsetDeleteRequest{Group: name},
		&kmsg.OffsetFetchRequest{Group: name, Groups: []kmsg.OffsetFetchRequestGroup{{Group: name, MemberEpoch: -1}}},
		&kmsg.OffsetCommitRequest{Group: name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: s.ledger.name, TopicID: s.ledger.id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}},
		&kmsg.JoinGroupRequest{Group: name, SessionTimeoutMillis: 30_000, ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}}},
		&kmsg.ConsumerGroupHeartbeatRequest{Group: name, MemberID: "other", RebalanceTimeoutMillis: rebalanceTimeout,
			SubscribedTopicNames: []string{s.ledger.name}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}},
	), "of a share group")
}
