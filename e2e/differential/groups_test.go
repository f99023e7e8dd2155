//go:build e2e

package differential

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A group is a classic one, with at most one member that goes on: a second one would wait for the
// first.
type group struct {
	name       string
	member     string // Kafka's id; empty: none yet
	instance   *string
	generation int32
}

// timeouts of members: long enough that none expires while a sequence runs, short enough that a
// join that waits for others ends.
const (
	sessionTimeout   = 30000
	rebalanceTimeout = 3000
)

func (s *sequence) group() *group {
	if len(s.groups) == 0 || (len(s.groups) < 3 && s.chance(8)) {
		s.groups = append(s.groups, &group{name: fmt.Sprintf("%sgroup%d", s.prefix, len(s.groups)), generation: -1})
	}
	return s.groups[s.IntN(len(s.groups))]
}

// who is the group's member as a request tells it, sometimes another one.
func (s *sequence) who(g *group) (member string, generation int32, instance *string) {
	member = g.member
	generation = g.generation
	instance = g.instance
	switch s.IntN(16) {
	case 0:
		member = "nobody"
	case 1:
		generation += pick[int32](s, 1, -1)
	case 2:
		instance = new("other")
	case 3:
		member = ""
		generation = -1
		instance = nil
	}
	return member, generation, instance
}

func (s *sequence) joinGroup() {
	g := s.group()
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group = g.name
	req.SessionTimeoutMillis = sessionTimeout
	req.RebalanceTimeoutMillis = rebalanceTimeout
	req.ProtocolType = "consumer"
	if s.chance(20) {
		req.SessionTimeoutMillis = pick[int32](s, 5999, 0, -1, 1800001)
	}

	req.MemberID, _, req.InstanceID = s.who(g)
	if g.member == "" {
		req.MemberID = ""
		if s.chance(5) {
			req.InstanceID = new("instance")
		}
	}
	for _, name := range []string{"range", "roundrobin"}[:1+s.IntN(2)] {
		req.Protocols = append(req.Protocols, kmsg.JoinGroupRequestProtocol{Name: name, Metadata: s.subscription()})
	}

	for {
		s.version(req)
		if req.Version == 0 {
			req.SetVersion(1) // version 0 waits for the others as long as a session lasts
		}
		if req.Version < 5 {
			req.InstanceID = nil
		}
		answer, ok := s.send(req, "").(*kmsg.JoinGroupResponse)
		if !ok {
			return
		}

		// MEMBER_ID_REQUIRED: a member that does not come back would hold up the group.
		if answer.ErrorCode == 79 {
			req.MemberID = answer.MemberID
			continue
		}
		if answer.ErrorCode == 0 {
			g.member = answer.MemberID
			g.generation = answer.Generation
			g.instance = req.InstanceID
			s.sync(g, answer.Protocol)
		}
		return
	}
}

// subscription is the metadata of a consumer: version 1, its topics, no user data, nothing owned.
func (s *sequence) subscription() []byte {
	m := kmsg.NewConsumerMemberMetadata()
	m.Version = 1
	for _, t := range s.topics {
		m.Topics = append(m.Topics, t.name)
	}
	return m.AppendTo(nil)
}

func (s *sequence) sync(g *group, protocol *string) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group = g.name
	req.MemberID = g.member
	req.Generation = g.generation
	req.InstanceID = g.instance
	req.ProtocolType = new("consumer")
	req.Protocol = protocol
	assignment := kmsg.NewConsumerMemberAssignment()
	for _, t := range s.topics {
		assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.name,
			Partitions: []int32{0}})
	}
	req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: g.member,
		MemberAssignment: assignment.AppendTo(nil)}}
	s.version(req)
	s.send(req, "")
}

func (s *sequence) syncGroup() {
	g := s.group()
	req := kmsg.NewPtrSyncGroupRequest()
	req.Group = g.name
	req.MemberID, req.Generation, req.InstanceID = s.who(g)
	if s.chance(3) {
		req.ProtocolType = pick(s, nil, new("consumer"), new("connect"))
		req.Protocol = pick(s, nil, new("range"), new("none"))
	}
	s.ask(req, "")
}

func (s *sequence) heartbeat() {
	g := s.group()
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group = g.name
	req.MemberID, req.Generation, req.InstanceID = s.who(g)
	s.ask(req, "")
}

func (s *sequence) leaveGroup() {
	g := s.group()
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group = g.name
	member, _, instance := s.who(g)
	req.MemberID = member
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: member, InstanceID: instance}}
	answer, ok := s.ask(req, "").(*kmsg.LeaveGroupResponse)
	if ok && answer.ErrorCode == 0 && (len(answer.Members) == 0 || answer.Members[0].ErrorCode == 0) {
		g.member = ""
		g.instance = nil
		g.generation = -1
	}
}

func (s *sequence) offsetCommit() {
	g := s.group()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = g.name
	req.MemberID, req.Generation, req.InstanceID = s.who(g)
	for _, t := range s.some(2) {
		topic := kmsg.NewOffsetCommitRequestTopic()
		topic.Topic = t.name
		topic.TopicID = t.id
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition = s.partition(t)
		p.Offset = int64(s.IntN(10))
		p.LeaderEpoch = pick[int32](s, -1, 0)
		p.Metadata = pick(s, nil, new(""), new("note"))
		topic.Partitions = append(topic.Partitions, p)
		req.Topics = append(req.Topics, topic)
	}
	s.ask(req, "")
}

func (s *sequence) offsetFetch() {
	g := s.group()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = g.name
	req.RequireStable = s.chance(2)
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = g.name
	if !s.chance(4) {
		for _, t := range s.some(2) {
			p := []int32{s.partition(t)}
			req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.name, Partitions: p})
			one.Topics = append(one.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.name, TopicID: t.id,
				Partitions: p})
		}
	}
	req.Groups = append(req.Groups, one)
	s.ask(req, "")
}

func (s *sequence) offsetDelete() {
	t := s.topic()
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = s.group().name
	req.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: t.name,
		Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: s.partition(t)}}}}
	s.ask(req, "")
}

func (s *sequence) describeGroups() {
	req := kmsg.NewPtrDescribeGroupsRequest()
	for range 1 + s.IntN(2) {
		req.Groups = append(req.Groups, s.group().name)
	}
	s.ask(req, "")
}

func (s *sequence) listGroups() {
	req := kmsg.NewPtrListGroupsRequest()
	if s.chance(3) {
		req.StatesFilter = []string{pick(s, "Stable", "empty", "Dead", "nonsense")}
	}
	if s.chance(3) {
		req.TypesFilter = []string{pick(s, "classic", "Consumer", "nonsense")}
	}
	s.ask(req, "")
}

func (s *sequence) deleteGroups() {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = []string{s.group().name}
	s.ask(req, "")
}

func (s *sequence) findCoordinator() {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKey = s.group().name
	req.CoordinatorKeys = []string{req.CoordinatorKey}
	s.ask(req, "")
}

// A consumer is the one member of a group of the consumer protocol.
type consumer struct {
	group, member string
	epoch         int32
}

func (s *sequence) consumer() *consumer {
	if len(s.consumers) == 0 || (len(s.consumers) < 3 && s.chance(8)) {
		s.consumers = append(s.consumers, &consumer{group: fmt.Sprintf("%sconsumers%d", s.prefix, len(s.consumers))})
	}
	return s.consumers[s.IntN(len(s.consumers))]
}

func (s *sequence) consumerHeartbeat() {
	c := s.consumer()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group = c.group
	req.MemberID = c.member
	req.MemberEpoch = c.epoch
	req.RebalanceTimeoutMillis = -1
	if c.epoch == 0 {
		req.RebalanceTimeoutMillis = rebalanceTimeout
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	if c.epoch == 0 || s.chance(3) {
		req.SubscribedTopicNames = []string{s.topic().name}
	}

	switch s.IntN(12) {
	case 0:
		req.MemberEpoch = -1
	case 1:
		req.MemberEpoch += pick[int32](s, 1, -1)
	case 2:
		req.MemberID = "nobody"
	}
	s.version(req)
	if req.Version > 0 && req.MemberID == "" { // since version 1 a member makes its id itself
		req.MemberID = "member-" + s.prefix
	}

	member := req.MemberID // as Kafka has it: send puts the other broker's id into the request
	answer, ok := s.send(req, "").(*kmsg.ConsumerGroupHeartbeatResponse)
	if !ok || answer.ErrorCode != 0 || (c.member != "" && member != c.member) {
		return
	}
	if answer.MemberID != nil {
		c.member = *answer.MemberID
	} else {
		c.member = member
	}
	c.epoch = answer.MemberEpoch
	if c.epoch < 0 {
		c.member = ""
		c.epoch = 0
	}
}

func (s *sequence) consumerGroupDescribe() {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{s.group().name}
	if len(s.consumers) > 0 {
		req.Groups = append(req.Groups, s.consumers[s.IntN(len(s.consumers))].group)
	}
	s.ask(req, "")
}
