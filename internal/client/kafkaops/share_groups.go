package kafkaops

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/share/sharestate"
	"varve/internal/share/sharestats"
)

// IsShareGroup reports whether a listed group is a share group.
func IsShareGroup(g kadm.ListedGroup) bool { return strings.EqualFold(g.GroupType, "share") }

// describeShareGroups is DescribeGroups for share groups, and for groups that were not found among
// the other types. Those keep their Err if the brokers have no share groups.
func describeShareGroups(ctx context.Context, admin *kadm.Client, groups []*Group) {
	if len(groups) == 0 {
		return
	}
	described, err := admin.DescribeShareGroups(ctx, groupNames(groups)...)
	for _, g := range groups {
		d, found := described[g.Name]
		if !found || d.Err != nil {
			if g.IsShare || kerr.IsRetriable(cmp.Or(d.Err, err)) || errors.Is(d.Err, kerr.TopicAuthorizationFailed) {
				g.Err = cmp.Or(d.Err, err, error(kerr.GroupIDNotFound))
			}
			continue
		}
		g.IsShare, g.Err = true, nil
		g.Coordinator, g.State, g.Balancer = d.Coordinator.NodeID, d.GroupState, d.Assignor
		for _, m := range d.Members {
			g.add(Member{ID: m.MemberID, Client: m.ClientID, Host: m.ClientHost}, nil, m.Assignment)
		}
	}
}

// fetchShareOffsets is FetchOffsets for share groups.
func fetchShareOffsets(ctx context.Context, admin *kadm.Client, groups []*Group) {
	if len(groups) == 0 {
		return
	}
	described, err := admin.DescribeShareGroupOffsets(ctx, groupNames(groups)...)
	for _, g := range groups {
		g.Committed, g.backlog = Offsets{}, Offsets{}
		d, found := described[g.Name]
		if !found {
			g.Err = cmp.Or(err, error(kerr.CoordinatorNotAvailable))
		} else if !errors.Is(d.Err, kerr.GroupIDNotFound) {
			g.Err = d.Err
		}
		d.Offsets.Each(func(o kadm.ShareOffset) {
			name := PartitionName{o.Topic, o.Partition}
			g.backlog[name] = Unknown
			if o.Err == nil && o.StartOffset >= 0 {
				g.Committed[name], g.backlog[name] = o.StartOffset, max(o.Lag, Unknown)
			}
		})
	}
}

func alterShareOffsets(ctx context.Context, admin *kadm.Client, group string, offsets kadm.Offsets) error {
	altered, err := admin.AlterShareGroupOffsets(ctx, group, offsets)
	if err = cmp.Or(err, altered.Error()); errors.Is(err, kerr.NonEmptyGroup) {
		return ErrGroupHasMembers
	}
	return ShareOffsetsError(err)
}

// ErrDeadLetters says that a share group's offsets were left as they are.
var ErrDeadLetters = sharestate.ErrDeadLetters

// ShareOffsetsError explains the error of a change of a share group's offsets, since kadm drops its message.
func ShareOffsetsError(err error) error {
	if errors.Is(err, kerr.PolicyViolation) {
		return ErrDeadLetters
	}
	return err
}

// ReadShareStats sets Share in the progress of a share group, where the leader reports it. leaders
// must address single brokers: a client that routes the request drops its tagged field.
func (g *Group) ReadShareStats(ctx context.Context, leaders Leaders, progress []Progress) {
	if !g.IsShare {
		return
	}
	var partitions []PartitionInfo
	for _, p := range progress {
		partitions = append(partitions, p.PartitionInfo)
	}
	tags := listTags(ctx, leaders, partitions, func(tags *kmsg.Tags) { sharestats.Request(tags, g.Name) })
	for i, p := range progress {
		progress[i].Share = sharestats.Get(new(tags[p.PartitionName]))
	}
}

// TotalShareStats sums the partitions that TotalLag sums, and has the first DeadLetterError. It
// returns nil if one of them is unknown.
func TotalShareStats(all []Progress) *sharestats.Stats {
	sum := sharestats.Stats{Lost: &sharestate.Losses{}}
	for _, p := range all {
		if !p.isConsumed() {
			continue
		}
		if p.Share == nil {
			return nil
		}
		sum.InFlight += p.Share.InFlight
		sum.AwaitingRedelivery += p.Share.AwaitingRedelivery
		sum.Redeliveries += p.Share.Redeliveries
		sum.AwaitingDeadLetter += p.Share.AwaitingDeadLetter
		sum.DeadLetterError = cmp.Or(sum.DeadLetterError, p.Share.DeadLetterError)
		sum.WindowFull = sum.WindowFull || p.Share.WindowFull
		if p.Share.Lost == nil {
			sum.Lost = nil
		} else if sum.Lost != nil {
			sum.Lost.Add(*p.Share.Lost)
		}
	}
	return &sum
}
