package group

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/internal/config"
	"varve/metadata"
)

// ConsumerGroupHeartbeat joins, keeps or leaves a group of the consumer protocol (KIP-848).
// Heartbeats count in the order of the calls: a client may leave before it hears that it has
// joined. The returned function waits for the answer. What that shows is in Postgres.
func (c *Coordinator) ConsumerGroupHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest, clientID, clientHost string,
	mayDescribe func(topic string) bool) (wait func(context.Context) *kmsg.ConsumerGroupHeartbeatResponse) {
	refused := c.checkBeat(req)
	if refused != nil {
		return func(context.Context) *kmsg.ConsumerGroupHeartbeatResponse { return refusedBeat(*refused) }
	}

	reply := coordinator.NewReply[beaten]()
	e := c.newBeatEvent(req, clientID, clientHost, reply)
	e.mayDescribe = mayDescribe
	c.shell.Send(req.Group, e, reply)
	return func(ctx context.Context) *kmsg.ConsumerGroupHeartbeatResponse {
		a, err := reply.Wait(ctx)
		if err == kerr.GroupIDNotFound {
			a.message = fmt.Sprintf("Consumer group %s not found.", req.Group)
		}
		if err != nil {
			a.err = err
		}
		if a.err != nil {
			return refusedBeat(a)
		}
		return c.acceptedBeat(req, a)
	}
}

func refusedBeat(a beaten) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.ErrorCode = a.err.Code
	if a.message != "" {
		resp.ErrorMessage = &a.message
	}
	return resp
}

func (c *Coordinator) acceptedBeat(req *kmsg.ConsumerGroupHeartbeatRequest,
	a beaten) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
	resp.MemberID = &a.memberID
	resp.MemberEpoch = a.epoch

	// A member that leaves sends no more heartbeats, and needs no interval.
	if req.MemberEpoch >= joining {
		interval := c.cfg.ConsumerInterval.Of(c.cfg.Image().GroupConfigs[req.Group], config.GroupHeartbeat)
		resp.HeartbeatIntervalMillis = int32(interval.Milliseconds())
	}

	if a.assignment == nil {
		return resp
	}

	assignment := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	for id, partitions := range byTopic(a.assignment) {
		t := kmsg.NewConsumerGroupHeartbeatResponseAssignmentTopic()
		t.TopicID = id
		t.Partitions = partitions
		assignment.Topics = append(assignment.Topics, t)
	}
	resp.Assignment = &assignment
	return resp
}

func (c *Coordinator) newBeatEvent(req *kmsg.ConsumerGroupHeartbeatRequest, clientID, clientHost string,
	reply *coordinator.Reply[beaten]) beatEvent {
	e := beatEvent{
		reply:      reply,
		memberID:   req.MemberID,
		epoch:      req.MemberEpoch,
		instanceID: req.InstanceID,
		rackID:     req.RackID,
		clientID:   clientID,
		clientHost: clientHost,
		rebalance:  time.Duration(req.RebalanceTimeoutMillis) * time.Millisecond,
		topics:     req.SubscribedTopicNames,
		regex:      req.SubscribedTopicRegex,
		assignor:   req.ServerAssignor,
	}

	if e.memberID == "" { // v0: the coordinator names the member
		e.memberID = uuid.NewString()
		e.unnamed = true
	}

	// An empty list says that the member owns nothing. Without a list it does not say.
	if req.Topics != nil {
		e.owned = []metadata.TopicPartition{}
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			e.owned = append(e.owned, metadata.TopicPartition{TopicID: t.TopicID, Partition: p})
		}
	}

	// Matching thousands of names takes its time. It is done here, so that the shard finds the
	// result.
	image := c.shell.Image()
	if image != nil && valueOf(e.regex) != "" {
		_, e.regexError = c.settings.consumer.patterns.match(*e.regex, image)
	}
	return e
}

// maxBeat bounds what a member may say about itself, in bytes: a group is kept in memory, and
// written to Postgres as a whole.
const maxBeat = 1 << 20

func beatSize(req *kmsg.ConsumerGroupHeartbeatRequest) int {
	return len(req.MemberID) + len(valueOf(req.InstanceID)) + len(valueOf(req.RackID)) +
		len(valueOf(req.SubscribedTopicRegex)) + sizeOfNames(req.SubscribedTopicNames)
}

func sizeOfNames(names []string) (n int) {
	for _, name := range names {
		n += 16 + len(name)
	}
	return n
}

// checkBeat refuses a request that makes no sense by itself, in Kafka's order and with its words.
func (c *Coordinator) checkBeat(req *kmsg.ConsumerGroupHeartbeatRequest) *beaten {
	if c.cfg.ClassicOnly {
		return &beaten{err: kerr.UnsupportedVersion}
	}

	// In version 0 a member joins without an id, and the coordinator gives it one. A request of
	// that version with an epoch below leaving needs no id here either: the last switch judges it.
	epoch := req.MemberEpoch
	nameless := req.Version == 0 && (epoch == joining || epoch < leaving)

	switch {
	case req.MemberID == "" && !nameless:
		return refusal(kerr.InvalidRequest, "MemberId can't be empty.")
	case req.Group == "":
		return refusal(kerr.InvalidRequest, "GroupId can't be empty.")
	case len(req.Group) > maxGroupID:
		return refusal(kerr.InvalidGroupID, "GroupId can't be longer than %d bytes.", maxGroupID)
	case beatSize(req) > maxBeat:
		return refusal(kerr.InvalidRequest, "A member can't say more than %d bytes about itself.", maxBeat)
	case req.InstanceID != nil && *req.InstanceID == "":
		return refusal(kerr.InvalidRequest, "InstanceId can't be empty.")
	case req.RackID != nil && *req.RackID == "":
		return refusal(kerr.InvalidRequest, "RackId can't be empty.")
	}

	if epoch == joining {
		refused := checkFirstBeat(req)
		if refused != nil {
			return refused
		}
	}

	switch {
	case epoch == leavingAsStatic && req.InstanceID == nil:
		return refusal(kerr.InvalidRequest, "InstanceId can't be null.")
	case epoch < leavingAsStatic:
		return refusal(kerr.InvalidRequest, "MemberEpoch is invalid.")
	case req.ServerAssignor != nil && !slices.Contains(c.cfg.ConsumerAssignors, *req.ServerAssignor):
		return refusal(kerr.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.",
			*req.ServerAssignor, strings.Join(c.cfg.ConsumerAssignors, ", "))
	}
	return nil
}

// checkFirstBeat refuses a heartbeat that joins, but does not say all that the group has to know.
func checkFirstBeat(req *kmsg.ConsumerGroupHeartbeatRequest) *beaten {
	switch {
	case req.RebalanceTimeoutMillis == -1:
		return refusal(kerr.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case req.Topics == nil || len(req.Topics) > 0:
		return refusal(kerr.InvalidRequest, "TopicPartitions must be empty when (re-)joining.")
	case req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return refusal(kerr.InvalidRequest,
			"Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	}
	return nil
}

// ConsumerGroupDescribe describes groups of the consumer protocol. AuthorizedOperations are the
// caller's business.
func (c *Coordinator) ConsumerGroupDescribe(ctx context.Context,
	req *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	image := c.cfg.Image()
	named := mentions{}
	for _, id := range req.Groups {
		described := kmsg.NewConsumerGroupDescribeResponseGroup()
		err := cmp.Or(checkGroupID(id), named.check(id))
		if err == nil {
			described, err = readGroup(ctx, c, id, func(g *group) kmsg.ConsumerGroupDescribeResponseGroup {
				if g == nil {
					return missingConsumer(id, "Group %s not found.")
				}
				return g.describeConsumer(image)
			})
		}

		if err != nil {
			described = kmsg.NewConsumerGroupDescribeResponseGroup()
			described.ErrorCode = err.Code
		}

		described.Group = id
		resp.Groups = append(resp.Groups, described)
	}
	return resp
}

func missingConsumer(id, why string) kmsg.ConsumerGroupDescribeResponseGroup {
	described := kmsg.NewConsumerGroupDescribeResponseGroup()
	described.ErrorCode = kerr.GroupIDNotFound.Code
	described.ErrorMessage = new(fmt.Sprintf(why, id))
	return described
}

func (g *classicGroup) describeConsumer(*metadata.Image) kmsg.ConsumerGroupDescribeResponseGroup {
	return missingConsumer(g.id, "Group %s is not a consumer group.")
}

func (g *consumerGroup) describeConsumer(image *metadata.Image) kmsg.ConsumerGroupDescribeResponseGroup {
	described := kmsg.NewConsumerGroupDescribeResponseGroup()
	described.State = g.State()
	described.Epoch = g.epoch
	described.AssignmentEpoch = g.assignmentEpoch
	described.AssignorName = g.assignor()

	for _, m := range g.sorted() {
		member := kmsg.NewConsumerGroupDescribeResponseGroupMember()
		member.MemberID = m.MemberID
		member.InstanceID = m.InstanceID
		member.RackID = m.RackID
		member.MemberEpoch = m.Epoch
		member.ClientID = m.ClientID
		member.ClientHost = m.ClientHost
		member.SubscribedTopics = m.Topics
		member.SubscribedTopicRegex = new(m.Regex)

		// Kafka has 0 for the classic protocol, and 1 for the consumer protocol.
		member.MemberType = 1
		if m.Classic != nil {
			member.MemberType = 0
		}

		// What a member is to give up is its own until it says that it has given it up.
		owned := map[metadata.TopicPartition]int32{}
		maps.Copy(owned, m.Assigned)
		maps.Copy(owned, m.Revoking)
		member.Assignment = describeAssignment(image, owned)
		member.TargetAssignment = describeAssignment(image, m.target)
		described.Members = append(described.Members, member)
	}
	return described
}

// describeAssignment names the topics of an assignment, and leaves out those that are gone.
func describeAssignment[T any](image *metadata.Image, set map[metadata.TopicPartition]T) kmsg.Assignment {
	assignment := kmsg.NewAssignment()
	for id, partitions := range byTopic(set) {
		topic := image.Topics[id]
		if topic == nil {
			continue
		}
		t := kmsg.NewAssignmentTopicPartition()
		t.TopicID = id
		t.Topic = topic.Name
		t.Partitions = partitions
		assignment.TopicPartitions = append(assignment.TopicPartitions, t)
	}
	return assignment
}

// byTopic returns the partitions of a set, topic by topic, in order.
func byTopic[T any](set map[metadata.TopicPartition]T) iter.Seq2[metadata.TopicID, []int32] {
	return func(yield func(metadata.TopicID, []int32) bool) {
		rest := inOrder(set)
		for len(rest) > 0 {
			id := rest[0].TopicID
			var partitions []int32
			for len(rest) > 0 && rest[0].TopicID == id {
				partitions = append(partitions, rest[0].Partition)
				rest = rest[1:]
			}
			if !yield(id, partitions) {
				return
			}
		}
	}
}

// inOrder returns the partitions of a set. The result is not nil, also if there are none.
func inOrder[T any](set map[metadata.TopicPartition]T) []metadata.TopicPartition {
	partitions := slices.AppendSeq(make([]metadata.TopicPartition, 0, len(set)), maps.Keys(set))
	slices.SortFunc(partitions, func(a, b metadata.TopicPartition) int {
		return cmp.Or(slices.Compare(a.TopicID[:], b.TopicID[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return partitions
}
