package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/coordinator"
	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/metadata"
)

const parallelCommits = 32

// A Subscription is a group in one topic, by its name here.
type Subscription struct{ Group, Topic string }

// Compare orders by group, and then by topic.
func (s Subscription) Compare(other Subscription) int {
	return cmp.Or(cmp.Compare(s.Group, other.Group), cmp.Compare(s.Topic, other.Topic))
}

// An OffsetPair has a group's offsets of one partition in both clusters. Either may be nil.
type OffsetPair struct {
	Partition int32
	Source    *kafkasource.Offset // no further than the copy is
	Here      *metadata.Offset
}

// Differs reports whether the source has an offset that the group lacks here.
func (p OffsetPair) Differs() bool {
	return p.Source != nil && (p.Here == nil || p.Here.Offset != p.Source.Offset)
}

// Offsets compare the groups of some topics with the source's.
type Offsets struct {
	Pairs map[Subscription][]OffsetPair
	// InUse has those that have committed here. CopyOffsets adds those that members here read.
	InUse  map[Subscription]bool
	Capped []string // the groups that are further at the source than the copy is, in order
}

// Local returns, in order, the source's groups that are in use here.
func (o Offsets) Local() []string {
	local := map[string]bool{}
	for s := range o.InUse {
		if slices.ContainsFunc(o.Pairs[s], func(p OffsetPair) bool { return p.Source != nil }) {
			local[s.Group] = true
		}
	}
	return slices.Sorted(maps.Keys(local))
}

// CompareOffsets reads what groups have committed here, and pairs it with what they have at the source. ends says how
// far the partitions are copied; the source's offsets in others are left out.
func (v *View) CompareOffsets(ctx context.Context, topics []*mirrorstate.Topic, groups *kafkasource.Groups,
	ends mirrorstate.Checkpoints) (Offsets, error) {
	stored, err := v.Store.OffsetsIn(ctx, IDsOf(topics))
	if err != nil {
		return Offsets{}, err
	}

	type key struct {
		group string
		metadata.TopicPartition
	}
	all := Offsets{Pairs: map[Subscription][]OffsetPair{}, InUse: map[Subscription]bool{}}
	unpaired := map[key]*metadata.Offset{}
	for _, o := range stored {
		unpaired[key{o.GroupID, o.TopicPartition}] = &o.Offset
	}

	names, capped := map[metadata.TopicID]string{}, map[string]bool{}
	for _, t := range topics {
		names[t.ID] = t.Name
		for _, o := range groups.Offsets[t.Source] {
			k := key{o.Group, metadata.TopicPartition{TopicID: t.ID, Partition: o.Partition}}
			end, reported := ends[k.TopicPartition]
			if !reported {
				continue
			}
			if o.Offset > end.End {
				o.Offset, o.Metadata = end.End, ""
				capped[o.Group] = true
			}

			s := Subscription{o.Group, t.Name}
			all.Pairs[s] = append(all.Pairs[s], OffsetPair{Partition: o.Partition, Source: &o, Here: unpaired[k]})
			delete(unpaired, k)
		}
	}

	for k, o := range unpaired {
		s := Subscription{k.group, names[k.TopicID]}
		all.Pairs[s] = append(all.Pairs[s], OffsetPair{Partition: k.Partition, Here: o})
	}
	for _, o := range stored {
		if !mirrorstate.IsCopied(o.LeaderEpoch) {
			all.InUse[Subscription{o.GroupID, names[o.TopicID]}] = true
		}
	}
	all.Capped = slices.Sorted(maps.Keys(capped))
	return all, nil
}

// CopyOffsets commits what groups have at the source, as far as the records are here. A group that is in use here keeps
// its own offsets of that topic.
func (v *View) CopyOffsets(ctx context.Context, topics []*mirrorstate.Topic, groups *kafkasource.Groups) (Offsets,
	error) {
	ends, err := v.Store.Checkpoints(ctx, IDsOf(topics))
	if err != nil {
		return Offsets{}, err
	}
	all, err := v.CompareOffsets(ctx, topics, groups, ends)
	if err != nil {
		return all, err
	}

	changed := map[Subscription][]OffsetPair{}
	for s, pairs := range all.Pairs {
		for _, p := range pairs {
			if !all.InUse[s] && p.Source != nil && (p.Differs() || p.Here.Metadata != p.Source.Metadata) {
				changed[s] = append(changed[s], p)
			}
		}
	}

	refused, err := v.CommitOffsets(ctx, changed, mirrorstate.CopiedEpoch)
	for _, s := range refused {
		all.InUse[s] = true
	}
	return all, err
}

// CommitOffsets commits the source's offsets of pairs, with mirrorstate.CopiedEpoch or FinalEpoch. It returns, in
// order, where members here have prevented that. One group's error stops no other.
func (v *View) CommitOffsets(ctx context.Context, pairs map[Subscription][]OffsetPair,
	epoch int32) (refused []Subscription, _ error) {
	byGroup := map[string][]kmsg.OffsetCommitRequestTopic{}
	for s, all := range pairs {
		topic := kmsg.OffsetCommitRequestTopic{Topic: s.Topic}
		for _, p := range all {
			if p.Source != nil {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{
					Partition: p.Partition, Offset: p.Source.Offset, LeaderEpoch: epoch, Metadata: &p.Source.Metadata})
			}
		}
		if topic.Partitions != nil {
			byGroup[s.Group] = append(byGroup[s.Group], topic)
		}
	}

	var work errgroup.Group
	var mu sync.Mutex
	work.SetLimit(parallelCommits)
	for group, topics := range byGroup {
		work.Go(func() error {
			read, err := v.commitUnread(ctx, group, topics)
			if err != nil {
				return fmt.Errorf("committing the offsets of group %q: %w", group, err)
			}

			mu.Lock()
			defer mu.Unlock()
			refused = append(refused, read...)
			return nil
		})
	}
	err := work.Wait()
	slices.SortFunc(refused, Subscription.Compare)
	return refused, err
}

// commitUnread commits the offsets of those topics that no member of the group reads, and returns the others.
func (v *View) commitUnread(ctx context.Context, group string,
	topics []kmsg.OffsetCommitRequestTopic) (read []Subscription, _ error) {
	err := v.commit(ctx, &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: topics})
	if !errors.Is(err, kerr.UnknownMemberID) {
		return nil, err
	}
	if len(topics) == 1 {
		return []Subscription{{group, topics[0].Topic}}, nil
	}

	// The coordinator refuses a request as a whole.
	for i := range topics {
		one, err := v.commitUnread(ctx, group, topics[i:i+1])
		if err != nil {
			return nil, err
		}
		read = append(read, one...)
	}
	return read, nil
}

func (v *View) askCoordinator(ctx context.Context, group string, req kmsg.Request) (kmsg.Response, error) {
	return v.Ask(ctx, v.Image.GroupShards[coordinator.ShardOf(group)].Owner, req)
}

func (v *View) commit(ctx context.Context, req *kmsg.OffsetCommitRequest) error {
	resp, err := v.askCoordinator(ctx, req.Group, req)
	if err != nil {
		return err
	}
	for _, t := range resp.(*kmsg.OffsetCommitResponse).Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return err
}

// DeleteOffsets deletes a group's offsets of some partitions, unless members here read the topic.
func (v *View) DeleteOffsets(ctx context.Context, s Subscription, partitions []int32) (deleted bool, _ error) {
	topic := kmsg.OffsetDeleteRequestTopic{Topic: s.Topic}
	for _, p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
	}

	resp, err := v.askCoordinator(ctx, s.Group,
		&kmsg.OffsetDeleteRequest{Group: s.Group, Topics: []kmsg.OffsetDeleteRequestTopic{topic}})
	if result, ok := resp.(*kmsg.OffsetDeleteResponse); ok && err == nil {
		err = kerr.ErrorForCode(result.ErrorCode)
		for _, t := range result.Topics {
			for _, p := range t.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}

	switch {
	case err == nil, errors.Is(err, kerr.GroupIDNotFound):
		return true, nil
	case errors.Is(err, kerr.NonEmptyGroup), errors.Is(err, kerr.GroupSubscribedToTopic):
		return false, nil
	}
	return false, fmt.Errorf("deleting the offsets of group %q: %w", s.Group, err)
}
