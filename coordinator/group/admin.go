package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/coordinator"
)

// The group types that ListGroups reports.
const (
	classicType  = "classic"
	consumerType = "consumer" // KIP-848
)

// maxMentions is how often one request may name a group. Each time costs an answer with all that
// the group has, and a small request could ask for more than there is memory.
const maxMentions = 10

// mentions counts how often a request has named each group.
type mentions map[string]int

// check counts one more. It returns INVALID_REQUEST when that is too many.
func (m mentions) check(id string) *kerr.Error {
	m[id]++
	if m[id] > maxMentions {
		return kerr.InvalidRequest
	}
	return nil
}

// DescribeGroups describes groups of this coordinator. AuthorizedOperations are the caller's
// business.
func (c *Coordinator) DescribeGroups(ctx context.Context,
	req *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	named := mentions{}
	for _, id := range req.Groups {
		var described kmsg.DescribeGroupsResponseGroup
		err := named.check(id)
		if err == nil {
			described, err = readGroup(ctx, c, id, func(g *group) kmsg.DescribeGroupsResponseGroup {
				if g == nil {
					return missingClassic(id, req.Version, "Group %s not found.")
				}
				return g.describeClassic(req.Version)
			})
		}

		if err != nil {
			described = kmsg.NewDescribeGroupsResponseGroup()
			described.ErrorCode = err.Code
			described.Group = id
		}
		resp.Groups = append(resp.Groups, described)
	}
	return resp
}

// readGroup calls read with a group, or with nil if there is none, as coordinator.Read does.
func readGroup[T any](ctx context.Context, c *Coordinator, id string, read func(g *group) T) (T, *kerr.Error) {
	return coordinator.Read(ctx, c.shell, coordinator.ShardOf(id), func(groups map[string]*group) T {
		return read(groups[id])
	})
}

// missingClassic describes a group that does not exist as a classic one. Since v6 that is an error.
func missingClassic(id string, version int16, why string) kmsg.DescribeGroupsResponseGroup {
	described := kmsg.NewDescribeGroupsResponseGroup()
	described.Group = id
	described.State = dead.String()
	if version >= 6 {
		described.ErrorCode = kerr.GroupIDNotFound.Code
		described.ErrorMessage = new(fmt.Sprintf(why, id))
	}
	return described
}

// describeClassic implements description. Protocol and metadata are those of a stable group:
// before, they are about to change. Assignments are those of the last generation, as in Kafka.
func (g *classicGroup) describeClassic(version int16) kmsg.DescribeGroupsResponseGroup {
	if g.state == dead {
		return missingClassic(g.id, version, "Group %s not found.")
	}

	described := kmsg.NewDescribeGroupsResponseGroup()
	described.Group = g.id
	described.State = g.State()
	described.ProtocolType = g.protocolType
	if g.state == stable {
		described.Protocol = g.protocol
	}

	for _, m := range g.members {
		member := kmsg.NewDescribeGroupsResponseGroupMember()
		member.MemberID = m.id
		member.InstanceID = m.instanceID
		member.ClientID = m.clientID
		member.ClientHost = m.clientHost
		member.MemberAssignment = m.assignment
		if g.state == stable {
			member.ProtocolMetadata = m.metadata(g.protocol)
		}
		described.Members = append(described.Members, member)
	}
	return described
}

func (g *consumerGroup) describeClassic(version int16) kmsg.DescribeGroupsResponseGroup {
	return missingClassic(g.id, version, "Group %s is not a classic group.")
}

// lowerCase returns a filter of ListGroups as a set, in which case does not matter, as in Kafka. It
// may have many names, and each group is looked up in it on the goroutine of its shard.
func lowerCase(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[strings.ToLower(name)] = true
	}
	return set
}

// selects returns true if a filter has the name. An empty one selects all, as in Kafka.
func selects(filter map[string]bool, name string) bool {
	return len(filter) == 0 || filter[strings.ToLower(name)]
}

// ListGroups lists the groups of this coordinator, by id. While one of its shards is being loaded
// it answers with COORDINATOR_LOAD_IN_PROGRESS, as the list would not be complete.
func (c *Coordinator) ListGroups(ctx context.Context, req *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	states := lowerCase(req.StatesFilter)
	types := lowerCase(req.TypesFilter)
	listed, err := coordinator.ReadAll(ctx, c.shell, func(groups map[string]*group) []kmsg.ListGroupsResponseGroup {
		var some []kmsg.ListGroupsResponseGroup
		for _, g := range groups {
			one := g.list()
			if selects(states, one.GroupState) && selects(types, one.GroupType) {
				some = append(some, one)
			}
		}
		return some
	})
	if err != nil {
		return &kmsg.ListGroupsResponse{ErrorCode: err.Code}
	}

	resp := kmsg.NewPtrListGroupsResponse()
	resp.Groups = listed
	slices.SortFunc(resp.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp
}

func (g *classicGroup) list() kmsg.ListGroupsResponseGroup {
	return listedGroup(g.id, classicType, g.protocolType, g.State())
}

func (g *consumerGroup) list() kmsg.ListGroupsResponseGroup {
	return listedGroup(g.id, consumerType, consumerProtocol, g.State())
}

func listedGroup(id, groupType, protocolType, state string) kmsg.ListGroupsResponseGroup {
	listed := kmsg.NewListGroupsResponseGroup()
	listed.Group = id
	listed.GroupType = groupType
	listed.ProtocolType = protocolType
	listed.GroupState = state
	return listed
}

// maxDeletes bounds the groups of one DeleteGroups request that are being deleted at one time.
const maxDeletes = 16

// DeleteGroups deletes groups without members, with their offsets, and answers when they are gone
// from Postgres: for each group once, in the order of the request.
func (c *Coordinator) DeleteGroups(ctx context.Context, req *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	seen := map[string]bool{}
	for _, id := range req.Groups {
		if !seen[id] {
			seen[id] = true
			deleted := kmsg.NewDeleteGroupsResponseGroup()
			deleted.Group = id
			resp.Groups = append(resp.Groups, deleted)
		}
	}

	var work errgroup.Group
	work.SetLimit(maxDeletes)
	for i := range resp.Groups {
		deleted := &resp.Groups[i]
		work.Go(func() error {
			reply := coordinator.NewReply[nothing]()
			_, err := ask(ctx, c, deleted.Group, deleteEvent{reply: reply}, reply)
			deleted.ErrorCode = codeOf(err)
			return nil
		})
	}
	_ = work.Wait() // nothing fails but groups, one by one
	return resp
}
