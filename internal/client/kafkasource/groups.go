package kafkasource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Groups are those of Kafka that have offsets of the topics that are copied.
type Groups struct {
	Count   int
	Running []string            // those that have members, in order
	Offsets map[string][]Offset // by topic

	Unrelated []string // other groups, which have no such offsets
	Denied    []string // groups that are listed, but whose offsets the client may not read; in order
}

// An Offset is what a group has committed.
type Offset struct {
	Group, Metadata        string
	Partition, LeaderEpoch int32
	Offset                 int64
}

// SettledGroups is Groups, but it fails while a transaction has sent offsets and has not ended.
func (s Source) SettledGroups(ctx context.Context, topics []*Topic) (*Groups, error) {
	return s.Groups(kadm.RequireStable(ctx), topics)
}

// ListGroups returns the groups that count.
func (s Source) ListGroups(ctx context.Context) (kadm.ListedGroups, error) {
	listed, err := kadm.NewClient(s.Client).ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("asking Kafka for its groups: %w", err)
	}
	maps.DeleteFunc(listed,
		func(name string, _ kadm.ListedGroup) bool { return s.HasGroup != nil && !s.HasGroup(name) })
	return listed, nil
}

// Groups reads what groups have committed for topics. If some groups fail, it returns the others with the first error.
func (s Source) Groups(ctx context.Context, topics []*Topic) (_ *Groups, failed error) {
	admin := kadm.NewClient(s.Client)
	listed, err := s.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	partitions := map[string]int{}
	for _, t := range topics {
		partitions[t.Name] = len(t.Partitions)
	}

	all := &Groups{Offsets: map[string][]Offset{}}
	for names := range slices.Chunk(listed.Groups(), askedAtOnce) {
		fetched := admin.FetchManyOffsets(ctx, names...)
		for _, name := range names {
			answer, answered := fetched[name]
			if !answered {
				answer.Err = kerr.CoordinatorNotAvailable
			}

			err := all.add(listed[name], answer, partitions)
			if errors.Is(err, kerr.GroupAuthorizationFailed) {
				all.Denied = append(all.Denied, name)
			}
			if err != nil && failed == nil {
				failed = fmt.Errorf("asking Kafka for the offsets of group %q: %w", name, err)
			}
		}
	}
	slices.Sort(all.Running)
	return all, failed
}

// A ShareGroup is one of the source's, and reads some of the topics that are copied.
type ShareGroup struct {
	Name    string
	Running bool // it has members
}

// ShareGroupsOf returns, in order, the share groups that have state in topics.
func (s Source) ShareGroupsOf(ctx context.Context, topics []*Topic) (all []ShareGroup, _ error) {
	listed, err := s.ListGroups(ctx)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(listed, func(_ string, g kadm.ListedGroup) bool { return !strings.EqualFold(g.GroupType, "share") })
	if len(listed) == 0 {
		return nil, nil
	}

	described, err := kadm.NewClient(s.Client).DescribeShareGroupOffsets(ctx, listed.Groups()...)
	if err != nil {
		return nil, fmt.Errorf("asking Kafka for the offsets of its share groups: %w", err)
	}
	for _, g := range described.Sorted() {
		if g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) {
			return nil, fmt.Errorf("asking Kafka for the offsets of share group %q: %w", g.Group, g.Err)
		}
		if slices.ContainsFunc(topics, func(t *Topic) bool { return len(g.Offsets[t.Name]) > 0 }) {
			all = append(all, ShareGroup{Name: g.Group, Running: hasMembers(listed[g.Group])})
		}
	}
	return all, nil
}

// hasMembers is false before version 2.6, when Kafka lists no states.
func hasMembers(g kadm.ListedGroup) bool {
	return !slices.Contains([]string{"Empty", "Dead", ""}, g.State)
}

// ShareGroups returns the names of Kafka's share groups, in order.
func (s Source) ShareGroups(ctx context.Context) (names []string) {
	listed, _ := kadm.NewClient(s.Client).ListGroups(ctx) // --finish fails if groups cannot be listed
	for _, g := range listed.Sorted() {
		if strings.EqualFold(g.GroupType, "share") {
			names = append(names, g.Group)
		}
	}
	return names
}

// add takes the offsets of one group. partitions says how many each topic has that is copied.
func (g *Groups) add(listed kadm.ListedGroup, answer kadm.FetchOffsetsResponse, partitions map[string]int) error {
	// A share group has no such offsets, and another one may be deleted by now.
	if errors.Is(answer.Err, kerr.GroupIDNotFound) {
		return nil
	}
	if answer.Err != nil {
		return answer.Err
	}

	found := false
	for _, o := range answer.Fetched.Sorted() {
		if int(o.Partition) >= partitions[o.Topic] {
			continue
		}
		if o.Err != nil {
			return o.Err
		}
		if o.At >= 0 && o.Partition >= 0 {
			found = true
			g.Offsets[o.Topic] = append(g.Offsets[o.Topic], Offset{Group: listed.Group,
				Partition: o.Partition, Offset: o.At,
				LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata})
		}
	}
	if !found {
		g.Unrelated = append(g.Unrelated, listed.Group)
		return nil
	}

	g.Count++
	if hasMembers(listed) {
		g.Running = append(g.Running, listed.Group)
	}
	return nil
}

// checkStopped returns an error if a group has members, or has other offsets than it had before.
// Consumers that assign partitions to themselves are no members, and only their commits show them.
func (g *Groups) checkStopped(before *Groups) error {
	const remedy = "Stop their consumers, or give --running-groups to have them read some records again"
	if len(g.Running) > 0 {
		return fmt.Errorf("groups still have members in Kafka: %s. %s", SomeOf(g.Running), remedy)
	}
	if moving := g.movedSince(before); len(moving) > 0 {
		return fmt.Errorf("groups still commit offsets in Kafka: %s. %s", SomeOf(moving), remedy)
	}
	return nil
}

// movedSince returns, in order, the groups that have an offset which they did not have before.
func (g *Groups) movedSince(before *Groups) []string {
	type position struct {
		group     string
		partition int32
		offset    int64
	}

	moved := map[string]bool{}
	for topic, offsets := range g.Offsets {
		known := map[position]bool{}
		for _, o := range before.Offsets[topic] {
			known[position{o.Group, o.Partition, o.Offset}] = true
		}
		for _, o := range offsets {
			if !known[position{o.Group, o.Partition, o.Offset}] {
				moved[o.Group] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(moved))
}
