package movein

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/store/postgres"
)

// groups are those of Kafka that have offsets of the topics that are copied.
type groups struct {
	count   int
	running []string                             // those that have members, in order
	offsets map[string][]postgres.ArrivingOffset // by topic
}

// settledGroups is groups, but it fails while a transaction has sent offsets and has not ended.
func (s source) settledGroups(ctx context.Context, topics []*topic) (*groups, error) {
	return s.groups(kadm.RequireStable(ctx), topics)
}

// groups reads what groups have committed for topics.
func (s source) groups(ctx context.Context, topics []*topic) (*groups, error) {
	admin := kadm.NewClient(s.client)
	listed, err := admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("asking Kafka for its groups: %w", err)
	}
	partitions := map[string]int{}
	for _, t := range topics {
		partitions[t.name] = len(t.partitions)
	}

	all := &groups{offsets: map[string][]postgres.ArrivingOffset{}}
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
	slices.Sort(all.running)
	return all, nil
}

// shareGroups returns the names of Kafka's share groups, in order.
func (s source) shareGroups(ctx context.Context) (names []string) {
	listed, _ := kadm.NewClient(s.client).ListGroups(ctx) // --finish fails if groups cannot be listed
	for _, g := range listed.Sorted() {
		if strings.EqualFold(g.GroupType, "share") {
			names = append(names, g.Group)
		}
	}
	return names
}

// add takes the offsets of one group. partitions says how many each topic has that is copied.
func (g *groups) add(listed kadm.ListedGroup, answer kadm.FetchOffsetsResponse, partitions map[string]int) error {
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
			g.offsets[o.Topic] = append(g.offsets[o.Topic], postgres.ArrivingOffset{Group: listed.Group,
				Shard: coordinator.ShardOf(listed.Group), Partition: o.Partition, Offset: o.At,
				LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata})
		}
	}
	if !found {
		return nil
	}

	// Before version 2.6, Kafka lists no states.
	g.count++
	if !slices.Contains([]string{"Empty", "Dead", ""}, listed.State) {
		g.running = append(g.running, listed.Group)
	}
	return nil
}

// checkStopped returns an error if a group has members, or has other offsets than it had before.
// Consumers that assign partitions to themselves are no members, and only their commits show them.
func (g *groups) checkStopped(before *groups) error {
	const remedy = "Stop their consumers, or give --running-groups to have them read some records again"
	if len(g.running) > 0 {
		return fmt.Errorf("groups still have members in Kafka: %s. %s", someOf(g.running), remedy)
	}
	if moving := g.movedSince(before); len(moving) > 0 {
		return fmt.Errorf("groups still commit offsets in Kafka: %s. %s", someOf(moving), remedy)
	}
	return nil
}

// movedSince returns, in order, the groups that have an offset which they did not have before.
func (g *groups) movedSince(before *groups) []string {
	type position struct {
		group     string
		partition int32
		offset    int64
	}

	moved := map[string]bool{}
	for topic, offsets := range g.offsets {
		known := map[position]bool{}
		for _, o := range before.offsets[topic] {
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
