package group

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/coordinator"
	"varve/metadata"
)

// maxShareMemberID is the length of a UUID, in characters.
const maxShareMemberID = 36

// ShareGroupHeartbeat joins, keeps or leaves a share group (KIP-932). Heartbeats count in the order
// of the calls. The returned function waits for the response. What that shows is in Postgres, and
// so is the state of the partitions that it assigns. The caller checks the feature level.
func (c *Coordinator) ShareGroupHeartbeat(req *kmsg.ShareGroupHeartbeatRequest,
	clientID, clientHost string) (wait func(context.Context) *kmsg.ShareGroupHeartbeatResponse) {
	e := shareBeatEvent{reply: coordinator.NewReply[beaten](), memberID: req.MemberID, epoch: req.MemberEpoch,
		rackID: req.RackID, clientID: clientID, clientHost: clientHost}
	if refused := c.checkShareBeat(req); refused != nil {
		e.reply.Answer(*refused)
	} else {
		if req.SubscribedTopicNames != nil { // an empty list unsubscribes
			e.topics = append([]string{}, inOrderOnce(req.SubscribedTopicNames)...)
		}
		c.shell.Send(req.GroupID, e, e.reply)
	}

	return func(ctx context.Context) *kmsg.ShareGroupHeartbeatResponse {
		a, err := e.reply.Wait(ctx)
		if err == kerr.GroupIDNotFound && req.MemberEpoch != leaving {
			a = *refusal(err, "Share group %s not found.", req.GroupID)
		} else if err != nil {
			a = beaten{err: err, message: valueOf(explainNotFound(err, req.GroupID))}
		}
		return c.shareBeatResponse(req, a)
	}
}

func (c *Coordinator) shareBeatResponse(req *kmsg.ShareGroupHeartbeatRequest,
	a beaten) *kmsg.ShareGroupHeartbeatResponse {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	if a.err != nil {
		resp.ErrorCode = a.err.Code
		if a.message != "" {
			resp.ErrorMessage = &a.message
		}
		return resp
	}

	resp.MemberID = &a.memberID
	resp.MemberEpoch = a.epoch
	if req.MemberEpoch != leaving {
		interval := c.settings.share(req.GroupID, c.cfg.Image()).HeartbeatInterval
		resp.HeartbeatIntervalMillis = int32(interval.Milliseconds())
	}
	if a.assignment != nil {
		resp.Assignment = new(kmsg.NewShareGroupHeartbeatResponseAssignment())
		for id, partitions := range byTopic(a.assignment) {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: partitions})
		}
	}
	return resp
}

// checkShareBeat refuses a request that makes no sense by itself, in Kafka's order and words.
func (c *Coordinator) checkShareBeat(req *kmsg.ShareGroupHeartbeatRequest) *beaten {
	blank := func(s string) bool { return strings.TrimSpace(s) == "" }
	switch {
	case c.shares == nil:
		return &beaten{err: kerr.UnsupportedVersion}
	case req.MemberID == "" || utf8.RuneCountInString(req.MemberID) > maxShareMemberID:
		return &beaten{err: kerr.InvalidRequest}
	case blank(req.MemberID):
		return refusal(kerr.InvalidRequest, "MemberId can't be empty.")
	case blank(req.GroupID):
		return refusal(kerr.InvalidRequest, "GroupId can't be empty.")
	case len(req.GroupID) > maxGroupID:
		return refusal(kerr.InvalidGroupID, "GroupId can't be longer than %d bytes.", maxGroupID)
	case len(valueOf(req.RackID))+sizeOfNames(req.SubscribedTopicNames) > maxBeat:
		return refusal(kerr.InvalidRequest, "A member can't say more than %d bytes about itself.", maxBeat)
	case req.RackID != nil && blank(*req.RackID):
		return refusal(kerr.InvalidRequest, "RackId can't be empty.")
	case req.MemberEpoch == joining && len(req.SubscribedTopicNames) == 0:
		return refusal(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	case req.MemberEpoch < leaving:
		return refusal(kerr.InvalidRequest, "MemberEpoch is invalid.")
	}
	return nil
}

// explainNotFound returns Kafka's message if err says that there is no such share group, or nil.
func explainNotFound(err *kerr.Error, id string) *string {
	switch err {
	case errOtherType:
		return new(fmt.Sprintf("Group %s is not a share group.", id))
	case kerr.GroupIDNotFound:
		return new(fmt.Sprintf("Group %s not found.", id))
	}
	return nil
}

// ShareGroupDescribe describes share groups. The caller fills in AuthorizedOperations.
func (c *Coordinator) ShareGroupDescribe(ctx context.Context,
	req *kmsg.ShareGroupDescribeRequest) *kmsg.ShareGroupDescribeResponse {
	resp := kmsg.NewPtrShareGroupDescribeResponse()
	image := c.cfg.Image()
	named := mentions{}
	for _, id := range req.GroupIDs {
		var described kmsg.ShareGroupDescribeResponseGroup
		err := cmp.Or(checkGroupID(id), named.check(id))
		if err == nil {
			described, err = readGroup(ctx, c, id, func(g *group) kmsg.ShareGroupDescribeResponseGroup {
				if g == nil {
					return missingShare(id, kerr.GroupIDNotFound)
				}
				if share, ok := g.kind.(*shareGroup); ok {
					return share.describe(image)
				}
				return missingShare(id, errOtherType)
			})
		}
		if err != nil {
			described = missingShare(id, err)
		}
		resp.Groups = append(resp.Groups, described)
	}
	return resp
}

func missingShare(id string, err *kerr.Error) kmsg.ShareGroupDescribeResponseGroup {
	described := kmsg.NewShareGroupDescribeResponseGroup()
	described.GroupID = id
	described.ErrorCode = err.Code
	described.ErrorMessage = explainNotFound(err, id)
	return described
}

func (g *shareGroup) describe(image *metadata.Image) kmsg.ShareGroupDescribeResponseGroup {
	described := kmsg.NewShareGroupDescribeResponseGroup()
	described.GroupID = g.id
	described.GroupState = g.State()
	described.GroupEpoch = g.epoch
	described.AssignmentEpoch = g.assignmentEpoch
	described.Assignor = simpleAssignor

	for _, m := range g.sorted() {
		member := kmsg.ShareGroupDescribeResponseGroupMember{MemberID: m.MemberID, RackID: m.RackID,
			MemberEpoch: m.Epoch, ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.Topics}
		for _, t := range describeAssignment(image, m.Assigned).TopicPartitions {
			member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions,
				kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition(t))
		}
		described.Members = append(described.Members, member)
	}
	return described
}

func (g *shareGroup) memberCount() int { return len(g.members) }

func (g *shareGroup) list() kmsg.ListGroupsResponseGroup {
	return listedGroup(g.id, shareType, shareType, g.State())
}

func (g *shareGroup) describeClassic(version int16) kmsg.DescribeGroupsResponseGroup {
	return missingClassic(g.id, version, "Group %s is not a classic group.")
}

func (g *shareGroup) describeConsumer(*metadata.Image) kmsg.ConsumerGroupDescribeResponseGroup {
	return missingConsumer(g.id, "Group %s is not a consumer group.")
}
