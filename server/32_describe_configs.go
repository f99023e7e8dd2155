package server

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DescribeConfigs, asks: true, min: 1, max: 4,
	needs:  rights{{toDescribeConfigs, onCluster}, {toDescribeConfigs, onTopic}, {toDescribeConfigs, onGroup}},
	handle: handleDescribeConfigs})

const (
	// groupConfigResource is Kafka's ConfigResource.Type.GROUP, which kmsg has no name for.
	groupConfigResource = kmsg.ConfigResourceType(32)
	// groupConfigSource is Kafka's DYNAMIC_GROUP_CONFIG.
	groupConfigSource = kmsg.ConfigSource(8)
	// maxDescribedBytes bounds the settings in one answer: those of some fifty thousand topics as
	// tools ask for them.
	maxDescribedBytes = 100 << 20
)

// describedConfig is one setting in an answer.
type describedConfig = kmsg.DescribeConfigsResponseResourceConfig

func handleDescribeConfigs(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.DescribeConfigsRequest)
	resp := kmsg.NewPtrDescribeConfigsResponse()

	d := configDescriber{s: s, im: s.clientImage(), broker: s.cfg.Broker(), req: req}
	for i := range req.Resources {
		want := &req.Resources[i]
		rr := kmsg.NewDescribeConfigsResponseResource()
		rr.ResourceType = want.ResourceType
		rr.ResourceName = want.ResourceName

		var configs []describedConfig
		err := s.authorizeConfigs(r, toDescribeConfigs, resourceName{want.ResourceType, want.ResourceName})
		if err == nil {
			configs, err = d.describe(want)
		}

		rr.ErrorCode = s.code(err)
		rr.ErrorMessage = explain(err)
		if rr.ErrorMessage == nil {
			rr.ErrorMessage = new(string) // as Kafka: not null
		}
		rr.Configs = configs
		resp.Resources = append(resp.Resources, rr)
	}
	return answer(resp)
}

// A configDescriber lists the settings of the resources of one request.
type configDescriber struct {
	s      *Server
	im     *metadata.Image
	broker *config.Broker
	req    *kmsg.DescribeConfigsRequest
	// plain are the settings of topics on which nothing is set, nil: not listed yet. Most topics
	// have these.
	plain []describedConfig
	bytes int // of all that was listed
}

// describe lists the settings of a resource, unless the answer has become too large.
func (d *configDescriber) describe(want *kmsg.DescribeConfigsRequestResource) ([]describedConfig, error) {
	if d.bytes >= maxDescribedBytes {
		return nil, kafkaerr.New(kerr.PolicyViolation,
			"The answer would exceed %d bytes: ask for fewer resources at a time, or for single settings.",
			maxDescribedBytes)
	}

	configs, err := d.describeResource(want)
	for i := range configs {
		d.bytes += configBytes(&configs[i])
	}
	return configs, err
}

// configBytes returns about how much one setting takes in an answer.
func configBytes(c *describedConfig) int {
	const fixed = 10
	n := fixed + len(c.Name)
	for _, text := range []*string{c.Value, c.Documentation} {
		if text != nil {
			n += len(*text)
		}
	}

	for i := range c.ConfigSynonyms {
		n += fixed + len(c.ConfigSynonyms[i].Name)
		if c.ConfigSynonyms[i].Value != nil {
			n += len(*c.ConfigSynonyms[i].Value)
		}
	}
	return n
}

func (d *configDescriber) describeResource(want *kmsg.DescribeConfigsRequestResource) ([]describedConfig, error) {
	name := want.ResourceName
	switch want.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		if err := CheckTopicName(name); err != nil {
			return nil, err
		}
		t := d.im.ByName[name]
		if t == nil {
			return nil, kerr.UnknownTopicOrPartition
		}
		return d.describeTopic(t, want.ConfigNames), nil

	case kmsg.ConfigResourceTypeBroker:
		if name == locksResource.name {
			return describeLocks(d.im), nil
		}
		id, err := d.s.brokerResource(name)
		if err != nil {
			return nil, err
		}

		// A request without an id is for all brokers, and lists only what is set for them.
		values := defaultConfigs(d.im)
		if id != metadata.NoBroker {
			values = brokerConfigs(d.broker, d.im, id, want.ConfigNames)
		}
		return wireConfigs(values, want.ConfigNames, true, d.req), nil

	case groupConfigResource:
		if name == "" {
			return nil, kafkaerr.New(kerr.InvalidRequest, "Group name must not be empty")
		}
		return wireConfigs(groupConfigs(d.broker, d.im, d.s.cfg.Self, name), want.ConfigNames, false, d.req), nil

	case kmsg.ConfigResourceTypeBrokerLogger:
		return d.s.describeLoggers(name, want.ConfigNames)

	// There are no subscriptions to metrics.
	case kmsg.ConfigResourceTypeClientMetrics:
		if name == "" {
			return nil, kafkaerr.New(kerr.InvalidRequest, "Client metrics subscription name must not be empty")
		}
		return nil, nil
	}
	return nil, kerr.InvalidRequest
}

// describeTopic lists the settings of a topic. No names: all.
func (d *configDescriber) describeTopic(t *metadata.Topic, names []string) []describedConfig {
	// It is told only on request, because tools copy what is listed.
	if state, ok := t.Configs[config.MirrorState]; ok && slices.Equal(names, []string{config.MirrorState}) {
		return []describedConfig{{Name: config.MirrorState, Value: &state, ReadOnly: true,
			Source: kmsg.ConfigSourceDynamicTopicConfig}}
	}
	if len(t.Configs) > 0 || len(names) > 0 {
		return wireConfigs(topicConfigs(d.broker, d.im, d.s.cfg.Self, t.Configs), names, false, d.req)
	}

	// Most topics have no settings of their own. One list serves them all, since a tool may ask
	// for tens of thousands of topics.
	if d.plain == nil {
		d.plain = wireConfigs(topicConfigs(d.broker, d.im, d.s.cfg.Self, nil), nil, false, d.req)
	}
	return d.plain
}
