package movein

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// A source is the Kafka whose topics are copied. It is only read, as any client reads it.
type source struct{ client *kgo.Client }

// askedAtOnce is how many topics, or groups, one request names.
const askedAtOnce = 200

// topics returns the topics that Kafka has and that wanted accepts, by name, with their leaders.
// names are those to ask for; nil: all.
func (s source) topics(ctx context.Context, names []string,
	wanted func(name string, internal bool) bool) ([]*topic, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		asked := kmsg.NewMetadataRequestTopic()
		asked.Topic = &name
		req.Topics = append(req.Topics, asked)
	}
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return nil, fmt.Errorf("asking Kafka for its topics: %w", err)
	}

	var topics []*topic
	for _, one := range resp.Topics {
		if one.Topic == nil || !wanted(*one.Topic, one.IsInternal) {
			continue
		}
		t, err := topicOf(textOf(resp.ClusterID), one)
		if err != nil {
			return nil, fmt.Errorf("topic %s in Kafka: %w", *one.Topic, err)
		}
		topics = append(topics, t)
	}
	slices.SortFunc(topics, func(a, b *topic) int { return cmp.Compare(a.name, b.name) })
	return topics, nil
}

// anyTopic accepts all topics.
func anyTopic(string, bool) bool { return true }

func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// topicOf makes a topic of what Metadata says of it.
func topicOf(cluster string, m kmsg.MetadataResponseTopic) (*topic, error) {
	if err := kerr.ErrorForCode(m.ErrorCode); err != nil {
		return nil, err
	}
	if len(m.Partitions) == 0 {
		return nil, errors.New("it has no partitions")
	}

	t := &topic{name: *m.Topic, mark: markOf(cluster, *m.Topic, m.TopicID), replicas: len(m.Partitions[0].Replicas)}
	slices.SortFunc(m.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int {
		return cmp.Compare(a.Partition, b.Partition)
	})
	for i, p := range m.Partitions {
		if int(p.Partition) != i {
			return nil, fmt.Errorf("its partition %d is missing", i)
		}
		t.replicas = min(t.replicas, len(p.Replicas)) // a partition that is being moved has more
		t.partitions = append(t.partitions, &partition{number: p.Partition,
			leader: leader{broker: p.Leader, epoch: p.LeaderEpoch, topicID: m.TopicID}})
	}
	return t, nil
}

// bounds say which offsets a partition has.
type bounds struct {
	start  int64
	stable int64 // the first offset of the oldest open transaction, or else end
	end    int64

	endSince time.Time // when Kafka has named this end for the first time
}

// takeEnd notes where Kafka says that the partition ends at a time.
func (b *bounds) takeEnd(end int64, now time.Time) {
	if end != b.end || b.endSince.IsZero() {
		b.endSince = now
	}
	b.end = end
}

// What ListOffsets and Fetch take in the place of a time, and as an isolation level.
const (
	latest          = -1
	earliest        = -2
	readUncommitted = 0
	readCommitted   = 1
)

// updateBounds asks Kafka for the bounds of all partitions of topics.
func (s source) updateBounds(ctx context.Context, topics []*topic) error {
	err := s.listOffsets(ctx, topics, readUncommitted, func(*topic) int64 { return earliest },
		func(_ *topic, p *partition, offset int64) { p.start = offset })
	if err != nil {
		return err
	}
	err = s.listOffsets(ctx, topics, readCommitted, func(*topic) int64 { return latest },
		func(_ *topic, p *partition, offset int64) { p.stable = offset })
	if err != nil {
		return err
	}
	return s.listOffsets(ctx, topics, readUncommitted, func(*topic) int64 { return latest },
		func(_ *topic, p *partition, offset int64) { p.takeEnd(offset, time.Now()) })
}

// listOffsets calls found with the first offset that each partition of topics has at a time (ms) or
// later. That is -1 if there is none.
func (s source) listOffsets(ctx context.Context, topics []*topic, isolation int8, at func(*topic) int64,
	found func(t *topic, p *partition, offset int64)) error {
	for some := range slices.Chunk(topics, askedAtOnce) {
		req := kmsg.NewPtrListOffsetsRequest()
		req.IsolationLevel = isolation
		for _, t := range some {
			asked := kmsg.NewListOffsetsRequestTopic()
			asked.Topic = t.name
			for _, p := range t.partitions {
				one := kmsg.NewListOffsetsRequestTopicPartition()
				one.Partition = p.number
				one.Timestamp = at(t)
				asked.Partitions = append(asked.Partitions, one)
			}
			req.Topics = append(req.Topics, asked)
		}

		resp, err := req.RequestWith(ctx, s.client)
		if err != nil {
			return fmt.Errorf("asking Kafka for offsets: %w", err)
		}
		if err := takeOffsets(resp, some, found); err != nil {
			return err
		}
	}
	return nil
}

// takeOffsets calls found for each partition of topics. It fails if one has no answer.
func takeOffsets(resp *kmsg.ListOffsetsResponse, topics []*topic, found func(*topic, *partition, int64)) error {
	type key struct {
		topic     string
		partition int32
	}
	answers := map[key]kmsg.ListOffsetsResponseTopicPartition{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			answers[key{t.Topic, p.Partition}] = p
		}
	}

	for _, t := range topics {
		for _, p := range t.partitions {
			answer, answered := answers[key{t.name, p.number}]
			if !answered {
				answer.ErrorCode = kerr.LeaderNotAvailable.Code
			}
			if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
				return fmt.Errorf("asking Kafka for offsets of topic %s, partition %d: %w", t.name, p.number, err)
			}
			found(t, p, answer.Offset)
		}
	}
	return nil
}

// settings returns all settings of topics, by the names of topic and setting.
func (s source) settings(ctx context.Context, topics []*topic) (map[string]map[string]setting, error) {
	all := map[string]map[string]setting{}
	for some := range slices.Chunk(topics, askedAtOnce) {
		described, err := kadm.NewClient(s.client).DescribeTopicConfigs(ctx, namesOf(some)...)
		if err != nil {
			return nil, fmt.Errorf("asking Kafka for settings, which takes the right DescribeConfigs: %w", err)
		}

		for _, t := range described {
			if t.Err != nil {
				return nil, fmt.Errorf("asking Kafka for the settings of topic %s: %w", t.Name, t.Err)
			}
			all[t.Name] = map[string]setting{}
			for _, c := range t.Configs {
				if c.Value != nil {
					all[t.Name][c.Key] = setting{*c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig}
				}
			}
		}
	}
	return all, nil
}

func namesOf(topics []*topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.name)
	}
	return names
}

// acls returns all ACLs. A Kafka without an authorizer has none.
func (s source) acls(ctx context.Context) (all []metadata.ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType = kmsg.ACLResourceTypeAny
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil || resp.ErrorCode == kerr.SecurityDisabled.Code {
		return nil, err
	}

	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			all = append(all, metadata.ACL{Resource: r.ResourceType, Pattern: r.ResourcePatternType,
				Name: r.ResourceName, Principal: a.Principal, Host: a.Host, Operation: a.Operation,
				Allow: a.PermissionType == kmsg.ACLPermissionTypeAllow})
		}
	}
	return all, kerr.ErrorForCode(resp.ErrorCode)
}

// users returns the names of those who have SCRAM credentials, in order.
func (s source) users(ctx context.Context) (names []string, err error) {
	described, err := kadm.NewClient(s.client).DescribeUserSCRAMs(ctx)
	for _, u := range described.Sorted() {
		names = append(names, u.User)
	}
	return names, err
}
