// Package apply reads from the brokers what a cluster file names, and takes the steps of its plan.
package apply

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/plan"
	"varve/internal/client/clusterfile"
	"varve/internal/client/kafkaops"
	"varve/internal/registry/client"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
)

// A Cluster is changed through a Kafka client, and so with that client's permissions.
type Cluster struct {
	Client    *kgo.Client
	Timeout   time.Duration     // of each step
	Passwords map[string]string // by user, for the steps that set one
	Registry  *client.Client    // for a file with schemas
	// PlanMirror checks the step about a mirror, and ChangeMirror takes it.
	PlanMirror   func(ctx context.Context, name string) (plan.Plan, error)
	ChangeMirror func(ctx context.Context, name string) error

	schemas map[string]schemaChange // by subject, from PlanSchemas
}

func (c *Cluster) admin() *kadm.Client { return kadm.NewClient(c.Client) }

// Read asks the brokers how the things are that a file names. It asks for nothing else, so a
// file that has only topics needs only permissions on these.
func (c *Cluster) Read(ctx context.Context, f *clusterfile.File) (*clusterfile.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()

	now := &clusterfile.Cluster{Users: map[string]bool{}, ACLs: map[metadata.ACL]bool{}}
	var err error
	if !f.Brokers.IsEmpty() {
		if now.Brokers, err = c.readBrokerSettings(ctx); err != nil {
			return nil, err
		}
	}
	if now.Topics, err = c.readTopics(ctx, f.Topics); err != nil {
		return nil, err
	}
	if len(f.Quotas) > 0 {
		if now.Quotas, err = kafkaops.FetchQuotas(ctx, c.admin()); err != nil {
			return nil, err
		}
	}

	if len(f.Users) > 0 {
		users, err := kafkaops.Users{Admin: c.admin()}.List(ctx)
		if err != nil {
			return nil, err
		}
		for name := range users {
			now.Users[name] = true
		}
	}

	if len(f.ACLs) > 0 {
		acls, err := kafkaops.FetchACLs(ctx, c.Client)
		if err != nil {
			return nil, err
		}
		for _, acl := range acls {
			now.ACLs[acl] = true
		}
	}
	return now, nil
}

// readBrokerSettings returns the settings that were changed for all brokers.
func (c *Cluster) readBrokerSettings(ctx context.Context) (map[string]string, error) {
	described, err := c.admin().DescribeBrokerConfigs(ctx)
	if err != nil {
		return nil, err
	}
	found, err := described.On("", nil)
	if err != nil {
		return nil, err
	}
	return settingsFrom(found, kmsg.ConfigSourceDynamicDefaultBrokerConfig),
		kafkaops.WithMessage(found.Err, found.ErrMessage)
}

// readTopics returns those of the wanted topics that exist.
func (c *Cluster) readTopics(ctx context.Context, wanted []clusterfile.Topic) (map[string]clusterfile.TopicState,
	error) {
	var names []string
	for _, t := range wanted {
		names = append(names, t.Name)
	}
	if len(names) == 0 { // without a name, the client would list all topics
		return nil, nil
	}
	topics, err := c.admin().ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return nil, err
	}

	// A name that no topic can have is refused later, with its line, when the topic is checked.
	for name, t := range topics {
		if errors.Is(t.Err, kerr.UnknownTopicOrPartition) || errors.Is(t.Err, kerr.InvalidTopicException) {
			delete(topics, name)
		} else if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %s", name, kafkaops.Reason(t.Err))
		}
	}

	described, err := c.admin().DescribeTopicConfigs(ctx, topics.Names()...)
	if err != nil {
		return nil, err
	}
	factors := kafkaops.ReplicationFactors(ctx, c.Client, topics)
	states := map[string]clusterfile.TopicState{}
	for _, d := range described {
		if d.Err != nil {
			return nil, fmt.Errorf("topic %s: %s", d.Name, kafkaops.Reason(kafkaops.WithMessage(d.Err, d.ErrMessage)))
		}
		partitions := topics[d.Name].Partitions
		states[d.Name] = clusterfile.TopicState{Partitions: len(partitions), Replicas: factors[d.Name],
			Settings: settingsFrom(d, kmsg.ConfigSourceDynamicTopicConfig), Defaults: defaultsOf(d)}
	}
	return states, nil
}

// defaultsOf returns the defaults for a topic's path and fallback, which brokers tell as synonyms.
func defaultsOf(described kadm.ResourceConfig) topicdefaults.Defaults {
	defaults := topicdefaults.Defaults{}
	for _, c := range described.Configs {
		for _, synonym := range c.Synonyms {
			if synonym.Key == topicdefaults.Behind[c.Key] && synonym.Value != nil {
				defaults[synonym.Key] = *synonym.Value
			}
		}
	}
	return defaults
}

// settingsFrom returns those settings of a topic or broker that come from one source.
func settingsFrom(described kadm.ResourceConfig, source kmsg.ConfigSource) map[string]string {
	settings := map[string]string{}
	for _, c := range described.Configs {
		if c.Source == source {
			settings[c.Key] = c.MaybeValue()
		}
	}
	return settings
}
