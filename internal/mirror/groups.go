package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// CopyOffsets commits what groups have at the source, as far as the records are here. It returns the groups that are
// further there, and those that keep their own offsets. epoch is mirrorstate.CopiedEpoch or FinalEpoch.
func (v *View) CopyOffsets(ctx context.Context, topics []*mirrorstate.Topic, groups *kafkasource.Groups,
	epoch int32) (capped, local []string, _ error) {
	ends, err := v.Store.Checkpoints(ctx, IDsOf(topics))
	stored, storedErr := v.Store.OffsetsIn(ctx, IDsOf(topics))
	if err := cmp.Or(err, storedErr); err != nil {
		return nil, nil, err
	}
	type key struct {
		group     string
		topic     metadata.TopicID
		partition int32
	}
	has, inUse := map[key]metadata.Offset{}, map[key]bool{}
	for _, o := range stored {
		if has[key{o.GroupID, o.TopicID, o.Partition}] = o.Offset; !mirrorstate.IsCopied(o.LeaderEpoch) {
			inUse[key{o.GroupID, o.TopicID, 0}] = true
		}
	}

	commits := map[string][]kmsg.OffsetCommitRequestTopic{}
	for _, t := range topics {
		changed := map[string][]kmsg.OffsetCommitRequestTopicPartition{}
		for _, o := range groups.Offsets[t.Source] {
			end, reported := ends[metadata.TopicPartition{TopicID: t.ID, Partition: o.Partition}]
			if inUse[key{o.Group, t.ID, 0}] {
				local = append(local, o.Group)
				continue
			} else if o.Offset > end.End {
				o.Offset, o.Metadata, capped = end.End, "", append(capped, o.Group)
			}
			// A final commit is written in any case, so that an earlier one cannot overtake it.
			if old, found := has[key{o.Group, t.ID, o.Partition}]; reported &&
				(!found || old.Offset != o.Offset || old.Metadata != o.Metadata || epoch == mirrorstate.FinalEpoch) {
				changed[o.Group] = append(changed[o.Group], kmsg.OffsetCommitRequestTopicPartition{
					Partition: o.Partition, Offset: o.Offset, LeaderEpoch: epoch, Metadata: &o.Metadata})
			}
		}
		for group, partitions := range changed {
			commits[group] = append(commits[group],
				kmsg.OffsetCommitRequestTopic{Topic: t.Name, Partitions: partitions})
		}
	}

	var work errgroup.Group
	var mu sync.Mutex
	work.SetLimit(parallelCommits)
	for group, topics := range commits {
		work.Go(func() error {
			err := v.commit(ctx, &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: topics})
			if errors.Is(err, kerr.UnknownMemberID) { // it has members
				mu.Lock()
				defer mu.Unlock()
				local = append(local, group)
			} else if err != nil {
				return fmt.Errorf("committing the offsets of group %q: %w", group, err)
			}
			return nil
		})
	}
	err = work.Wait()
	return slices.Compact(slices.Sorted(slices.Values(capped))),
		slices.Compact(slices.Sorted(slices.Values(local))), err
}

func (v *View) commit(ctx context.Context, req *kmsg.OffsetCommitRequest) error {
	resp, err := v.Ask(ctx, v.Image.GroupShards[coordinator.ShardOf(req.Group)].Owner, req)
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
