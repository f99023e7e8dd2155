// Package topiccopy copies the committed records of a topic into the same partitions of another, each once.
//
// Its checkpoints are the offsets of a group in the target, with the source's offsets as their metadata. What the
// target has beyond a checkpoint is compared with the source, so a run may end at any moment.
package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/client/kafkaops"
)

const (
	groupPrefix      = "varve-copy-"
	partitionsAtOnce = 8
	timestampType    = "message.timestamp.type"
)

// inherited are the settings without which a new target might refuse or drop records that the source has.
var inherited = []string{"cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes",
	"min.compaction.lag.ms", "delete.retention.ms"}

// A Topic is one end of a copy.
type Topic struct {
	Client *kgo.Client
	Name   string
}

// Options of a copy.
type Options struct {
	Source, Target Topic
	Append         bool              // the target may have other records
	Progress       func(records int) // is called concurrently
}

// A Partition is the result of a run in one partition.
type Partition struct {
	Partition int32 `json:"partition"`
	Copied    int64 `json:"copied"` // records that this run has written
	// NextOffset is where a later run goes on in the source; nil: unknown.
	NextOffset *int64 `json:"next_offset"`
	// Error says what the target lacks, and why; empty: nothing that the source had when this partition's turn came.
	Error string `json:"error,omitempty"`
}

// Run copies what the target lacks, and creates it if need be. After an error no record was written; failures of single
// partitions are in the result.
func Run(ctx context.Context, o Options) ([]Partition, error) {
	topics, err := kafkaops.FindTopics(ctx, kadm.NewClient(o.Source.Client), o.Source.Name)
	if err != nil {
		return nil, err
	}
	sources := kafkaops.Partitions(topics)
	targets, err := o.prepareTarget(ctx, sources)
	if err != nil {
		return nil, err
	}

	group := groupPrefix + o.Target.Name
	checkpoints, err := kadm.NewClient(o.Target.Client).FetchOffsets(ctx, group)
	if err = cmp.Or(err, checkpoints.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("group %s, which has the checkpoints: %s", group, kafkaops.Reason(err))
	}

	results := make([]Partition, len(sources))
	var copying errgroup.Group
	copying.SetLimit(partitionsAtOnce)
	for i := range sources {
		copying.Go(func() error {
			c := &copier{Options: o, next: kafkaops.Unknown,
				from: kafkaops.Reader{Client: o.Source.Client, PartitionInfo: sources[i]},
				to:   kafkaops.Reader{Client: o.Target.Client, PartitionInfo: targets[i]}}
			err := c.run(ctx, checkpoints[o.Target.Name][targets[i].Partition].Offset)
			results[i] = Partition{Partition: sources[i].Partition, Copied: c.copied,
				NextOffset: kafkaops.OrNil(c.next)}
			if err != nil {
				results[i].Error = err.Error()
			}
			return nil
		})
	}
	return results, copying.Wait()
}

// prepareTarget returns the partitions of the target, or why it cannot hold a copy.
func (o Options) prepareTarget(ctx context.Context,
	sources []kafkaops.PartitionInfo) ([]kafkaops.PartitionInfo, error) {
	admin, name := kadm.NewClient(o.Target.Client), o.Target.Name
	topics, err := admin.ListTopicsWithInternal(ctx, name)
	if errors.Is(topics[name].Err, kerr.UnknownTopicOrPartition) {
		return o.createTarget(ctx, sources)
	}
	if err = cmp.Or(err, kafkaops.TopicError(topics)); err != nil {
		return nil, err
	}

	targets := kafkaops.Partitions(topics)
	switch settings, err := o.Target.settings(ctx, timestampType); {
	case err != nil:
		return nil, err
	case len(targets) != len(sources):
		return nil, fmt.Errorf("the source has %d partitions and the target %d, so keys would move: name a new topic",
			len(sources), len(targets))
	case o.Source == o.Target:
		return nil, errors.New("source and target are the same topic")
	case settings[timestampType] != nil && *settings[timestampType] == "LogAppendTime":
		return nil, fmt.Errorf("the target would change the timestamps: set its %s=CreateTime", timestampType)
	}
	return targets, nil
}

func (o Options) createTarget(ctx context.Context, sources []kafkaops.PartitionInfo) ([]kafkaops.PartitionInfo, error) {
	settings, err := o.Source.settings(ctx, inherited...)
	if err != nil {
		return nil, err
	}
	settings[timestampType] = new("CreateTime")
	created, err := kadm.NewClient(o.Target.Client).CreateTopic(ctx, int32(len(sources)), -1, settings, o.Target.Name)
	if err != nil {
		return nil, fmt.Errorf("creating topic %s: %s", o.Target.Name,
			kafkaops.Reason(kafkaops.WithMessage(err, created.ErrMessage)))
	}

	targets := slices.Clone(sources)
	for i := range targets { // a Reader finds the leader
		targets[i].Topic, targets[i].TopicID, targets[i].Leader = o.Target.Name, [16]byte(created.ID), kafkaops.Unknown
	}
	return targets, nil
}

func (t Topic) settings(ctx context.Context, names ...string) (map[string]*string, error) {
	described, err := kadm.NewClient(t.Client).DescribeTopicConfigs(ctx, t.Name)
	own, missing := described.On(t.Name, nil)
	if err = cmp.Or(err, missing, own.Err); err != nil {
		return nil, fmt.Errorf("the settings of topic %s: %s", t.Name, kafkaops.Reason(err))
	}
	settings := map[string]*string{}
	for _, c := range own.Configs {
		if slices.Contains(names, c.Key) {
			settings[c.Key] = c.Value
		}
	}
	return settings, nil
}
