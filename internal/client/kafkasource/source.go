// Package kafkasource reads and checks a cluster whose topics are migrated or mirrored. It only reads, as any client.
package kafkasource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// A Source is safe for concurrent use.
type Source struct {
	*kgo.Client
	HasGroup func(name string) bool // which groups count; nil: all
}

// askedAtOnce is how many topics, or groups, one request names.
const askedAtOnce = 200

// A Topic is one of the source's.
type Topic struct {
	Cluster, Name string
	ID            uuid.UUID // Nil before Kafka 2.8
	Internal      bool
	Replicas      int
	Partitions    []*Partition // by number
	Err           error        // why it has none
}

// A Partition is one of the source's. Requests name its Epoch, so they fail after an election, which may have
// truncated the log.
type Partition struct {
	Topic                 *Topic
	Number, Leader, Epoch int32

	Start, End int64
	Stable     int64     // the first offset of the oldest open transaction, or else End
	EndSince   time.Time // when the source has named this End for the first time
	Err        error     // of the last request about it
}

// Topics returns the cluster's id, and topics by name, with their leaders. names are those to ask for; nil: all.
func (s Source) Topics(ctx context.Context, names []string) (cluster string, topics []*Topic, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	if names != nil {
		req.Topics = []kmsg.MetadataRequestTopic{}
	}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return "", nil, fmt.Errorf("asking Kafka for its topics: %w", err)
	}
	cluster = *cmp.Or(resp.ClusterID, new(string))
	for _, m := range resp.Topics {
		if m.Topic == nil {
			continue
		}
		t := &Topic{Cluster: cluster, Name: *m.Topic, ID: m.TopicID, Internal: m.IsInternal}
		if err := cmp.Or(kerr.ErrorForCode(m.ErrorCode), t.addPartitions(m.Partitions)); err != nil {
			t.Partitions, t.Err = nil, fmt.Errorf("topic %s in Kafka: %w", t.Name, err)
		}
		topics = append(topics, t)
	}
	slices.SortFunc(topics, func(a, b *Topic) int { return cmp.Compare(a.Name, b.Name) })
	return cluster, topics, nil
}

func (t *Topic) addPartitions(all []kmsg.MetadataResponseTopicPartition) error {
	if len(all) == 0 {
		return errors.New("it has no partitions")
	}
	slices.SortFunc(all,
		func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	t.Replicas = len(all[0].Replicas)
	for i, p := range all {
		if int(p.Partition) != i {
			return fmt.Errorf("its partition %d is missing", i)
		}
		t.Replicas = min(t.Replicas, len(p.Replicas)) // a partition that is being moved has more
		t.Partitions = append(t.Partitions,
			&Partition{Topic: t, Number: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch})
	}
	return nil
}

// Find returns a topic in a result of Topics. It has an Err if it is not there.
func Find(topics []*Topic, name string) *Topic {
	i, found := slices.BinarySearchFunc(topics, name, func(t *Topic, s string) int { return cmp.Compare(t.Name, s) })
	if !found {
		return &Topic{Name: name, Err: fmt.Errorf("topic %s in Kafka: %w", name, kerr.UnknownTopicOrPartition)}
	}
	return topics[i]
}

func namesOf(topics []*Topic) []string {
	names := []string{}
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

// PartitionsOf returns those of all topics.
func PartitionsOf(topics []*Topic) (all []*Partition) {
	for _, t := range topics {
		all = append(all, t.Partitions...)
	}
	return all
}

// Settings returns all settings of topics, by the names of topic and setting. With an error, some topics are missing.
// A source that lacks the request, as some that only speak Kafka's protocol do, gives each topic no settings.
func (s Source) Settings(ctx context.Context, topics []*Topic) (all map[string]map[string]Setting, failed error) {
	all = map[string]map[string]Setting{}
	for some := range slices.Chunk(topics, askedAtOnce) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, t := range some {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name})
		}
		resp, err := req.RequestWith(ctx, s)
		if err != nil && s.lacks(ctx, kmsg.DescribeConfigs) {
			for _, t := range topics {
				all[t.Name] = map[string]Setting{}
			}
			return all, nil
		}
		if err != nil {
			return all, fmt.Errorf("asking Kafka for settings: %w", err)
		}
		for _, t := range resp.Resources {
			if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
				failed = fmt.Errorf("asking Kafka for the settings of topic %s, which takes the right "+
					"DescribeConfigs: %w", t.ResourceName, err)
				continue
			}
			all[t.ResourceName] = map[string]Setting{}
			for _, c := range t.Configs {
				if c.Value != nil {
					all[t.ResourceName][c.Name] = Setting{*c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig}
				}
			}
		}
	}
	return all, failed
}

// lacks reports whether the source says that it does not serve a request.
func (s Source) lacks(ctx context.Context, key kmsg.Key) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "varve"
	req.ClientSoftwareVersion = "unknown"
	resp, err := req.RequestWith(ctx, s)
	if err != nil || resp.ErrorCode != 0 {
		return false
	}
	return !slices.ContainsFunc(resp.ApiKeys,
		func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() })
}

// ACLs returns all ACLs. A Kafka without an authorizer has none.
func (s Source) ACLs(ctx context.Context) (all []metadata.ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType = kmsg.ACLResourceTypeAny
	req.ResourcePatternType = kmsg.ACLResourcePatternTypeAny
	req.Operation = kmsg.ACLOperationAny
	req.PermissionType = kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, s.Client)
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

// Users returns the names of those who have SCRAM credentials, in order.
func (s Source) Users(ctx context.Context) (names []string, err error) {
	described, err := kadm.NewClient(s.Client).DescribeUserSCRAMs(ctx)
	for _, u := range described.Sorted() {
		names = append(names, u.User)
	}
	return names, err
}
