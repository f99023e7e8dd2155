package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Offsets has an offset for each of some partitions.
type Offsets map[PartitionName]int64

// At returns the offset in a partition, or Unknown.
func (o Offsets) At(p PartitionName) int64 {
	if offset, found := o[p]; found {
		return offset
	}
	return Unknown
}

// A Group is a consumer group of either protocol, or a share group. DescribeGroups and FetchOffsets
// fill it in.
type Group struct {
	Name            string
	IsShare         bool
	Coordinator     int32
	State, Balancer string
	Members         []Member
	Assigned        map[PartitionName]*Member // in a share group, one of several
	Committed       Offsets                   // of a share group, the start offsets
	Err             error                     // kerr.GroupIDNotFound: there is no such group

	backlog Offsets // of each partition in which a share group has state
}

// A Member is a consumer in a group.
type Member struct {
	ID, Instance, Client, Host string
	Partitions                 int // how many are assigned to it
}

// Partitions returns those in which the group has an offset or an assignment, by topic and number.
func (g *Group) Partitions() []PartitionName {
	all := slices.AppendSeq(slices.Collect(maps.Keys(g.Committed)), maps.Keys(g.Assigned))
	all = slices.AppendSeq(all, maps.Keys(g.backlog))
	slices.SortFunc(all, PartitionName.Compare)
	return slices.Compact(all)
}

// Topics returns the topics of Partitions, by name.
func (g *Group) Topics() (names []string) {
	for _, p := range g.Partitions() {
		names = append(names, p.Topic)
	}
	return slices.Compact(names)
}

// DescribeGroups sets the type, the state and the members of each group, or its Err.
func DescribeGroups(ctx context.Context, admin *kadm.Client, groups ...*Group) {
	describeConsumerGroups(ctx, admin, groupsWhere(groups, func(g *Group) bool { return !g.IsShare }))
	describeShareGroups(ctx, admin,
		groupsWhere(groups, func(g *Group) bool { return g.IsShare || errors.Is(g.Err, kerr.GroupIDNotFound) }))
}

func describeConsumerGroups(ctx context.Context, admin *kadm.Client, groups []*Group) {
	if len(groups) == 0 { // the client would describe all
		return
	}
	classic, err := admin.DescribeGroups(ctx, groupNames(groups)...)
	var others []*Group
	for _, g := range groups {
		d, found := classic[g.Name]
		switch {
		case !found:
			g.Err = cmp.Or(err, error(kerr.GroupIDNotFound))
		case errors.Is(d.Err, kerr.GroupIDNotFound) || d.State == "Dead":
			others = append(others, g) // the response is the same for a group of KIP-848
		case d.Err != nil:
			g.Err = d.Err
		default:
			g.Coordinator, g.State, g.Balancer = d.Coordinator.NodeID, d.State, d.Protocol
			for _, m := range d.Members {
				assigned := kadm.TopicsSet{}
				if a, isConsumer := m.Assigned.AsConsumer(); isConsumer { // Connect's members are not
					for _, t := range a.Topics {
						assigned.Add(t.Topic, t.Partitions...)
					}
				}
				g.add(Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, m.InstanceID, assigned)
			}
		}
	}
	if len(others) == 0 {
		return
	}

	newer, err := admin.DescribeConsumerGroups(ctx, groupNames(others)...)
	for _, g := range others {
		d, found := newer[g.Name]
		if !found || d.Err != nil {
			g.Err = cmp.Or(d.Err, err, error(kerr.GroupIDNotFound))
			continue
		}
		g.Coordinator, g.State, g.Balancer = d.Coordinator.NodeID, d.State, d.AssignorName
		for _, m := range d.Members {
			g.add(Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, m.InstanceID, m.Assignment)
		}
	}
}

func (g *Group) add(m Member, instance *string, assigned kadm.TopicsSet) {
	if instance != nil {
		m.Instance = *instance
	}
	if g.Assigned == nil {
		g.Assigned = map[PartitionName]*Member{}
	}
	assigned.Each(func(topic string, partition int32) {
		g.Assigned[PartitionName{topic, partition}] = &m
		m.Partitions++
	})
	g.Members = append(g.Members, m)
}

// FetchOffsets sets Committed or Err of each group that has no error yet. A group that does not
// exist has no offsets. It goes by IsShare.
func FetchOffsets(ctx context.Context, admin *kadm.Client, groups ...*Group) {
	fetchShareOffsets(ctx, admin, groupsWhere(groups, func(g *Group) bool { return g.Err == nil && g.IsShare }))
	groups = groupsWhere(groups, func(g *Group) bool { return g.Err == nil && !g.IsShare })
	if len(groups) == 0 {
		return
	}
	fetched := admin.FetchManyOffsets(ctx, groupNames(groups)...)
	for _, g := range groups {
		g.Committed = Offsets{}
		resp, found := fetched[g.Name]
		if !found {
			g.Err = kerr.CoordinatorNotAvailable
		} else if !errors.Is(resp.Err, kerr.GroupIDNotFound) {
			g.Err = cmp.Or(resp.Err, resp.Fetched.Error())
		}
		resp.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At >= 0 {
				g.Committed[PartitionName{o.Topic, o.Partition}] = o.At
			}
		})
	}
}

// FindOffsets is FetchOffsets for one group whose type is not known. It also sets IsShare.
func FindOffsets(ctx context.Context, admin *kadm.Client, group string) (*Group, error) {
	g := &Group{Name: group}
	if FetchOffsets(ctx, admin, g); g.Err == nil && len(g.Committed) == 0 {
		if describeShareGroups(ctx, admin, []*Group{g}); g.IsShare {
			FetchOffsets(ctx, admin, g)
		}
	}
	return g, g.Err
}

func groupsWhere(groups []*Group, keep func(*Group) bool) []*Group {
	return slices.DeleteFunc(slices.Clone(groups), func(g *Group) bool { return !keep(g) })
}

func groupNames(groups []*Group) (names []string) {
	for _, g := range groups {
		names = append(names, g.Name)
	}
	return names
}
