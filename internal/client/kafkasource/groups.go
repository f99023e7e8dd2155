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

// Groups reads what groups have committed for topics.
func (s Source) Groups(ctx context.Context, topics []*Topic) (*Groups, error) {
	admin := kadm.NewClient(s.Client)
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("asking Kafka for its groups: %w", err)
	}
	maps.DeleteFunc(listed,
		func(name string, _ kadm.ListedGroup) bool { return s.HasGroup != nil && !s.HasGroup(name) })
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
			if err := all.add(listed[name], answer, partitions); err != nil {
				return nil, fmt.Errorf("asking Kafka for the offsets of group %q: %w", name, err)
			}
		}
	}
	slices.Sort(all.Running)
	return all, nil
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
		return nil
	}

	// Before version 2.6, Kafka lists no states.
	g.Count++
	if !slices.Contains([]string{"Empty", "Dead", ""}, listed.State) {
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
