package offline

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/restore"
	"varve/internal/config"
	"varve/internal/registry/mirrored"
	"varve/metadata"
)

// defaults are the settings that topics take from the brokers, as in config.Broker.TopicDefaults. One that is missing
// is unknown.
type defaults map[string]string

// defaultsOf returns those of the backup. An earlier release has left only those that were set for the whole cluster.
func defaultsOf(v *restore.View) defaults {
	if v.Defaults != nil {
		return v.Defaults
	}
	known, dynamic := defaults{}, v.Image.BrokerConfigs[metadata.NoBroker]
	if value, ok := dynamic[config.TierCompactedSetting]; ok {
		known[config.TierCompactedSetting] = value
	}
	for _, d := range config.TopicDefs() {
		if value, ok := dynamic[d.TopicOf]; ok {
			known[d.Name] = value
		}
	}
	return known
}

// A resolver works out the settings of topics as a broker with a bucket does.
type resolver struct {
	broker   *config.Broker
	defaults defaults
}

// newResolver takes assumed for the defaults that are unknown.
func newResolver(v *restore.View, assumed defaults) (resolver, error) {
	all := defaults{}
	maps.Copy(all, assumed)
	maps.Copy(all, defaultsOf(v))

	file := map[string]string{"varve.bucket.url": "file:///bucket"}
	if value, ok := all[config.TierCompactedSetting]; ok {
		file[config.TierCompactedSetting] = value
	}
	b, err := config.NewBroker(file)
	if err != nil {
		return resolver{}, fmt.Errorf("the settings in the backup: %w", err)
	}
	return resolver{b.AtLevel(v.Image.FeatureLevel()), all}, nil
}

// leastTiered are the defaults with which the bucket gets the fewest topics.
var leastTiered = defaults{"cleanup.policy": "compact", config.TierCompactedSetting: "false"}

func (r resolver) overridesOf(t *metadata.Topic) map[string]string {
	all := maps.Clone(r.defaults)
	maps.Copy(all, t.Configs)
	return all
}

func (r resolver) isTiered(t *metadata.Topic) bool {
	settings := r.broker.Topic(r.overridesOf(t))
	return settings.InBucket() && !settings.RemoteCopyDisabled && !t.IsInternal()
}

func (s *Source) describeConfigs(req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	resp := kmsg.NewPtrDescribeConfigsResponse()
	for _, wanted := range req.Resources {
		out := kmsg.DescribeConfigsResponseResource{ResourceType: wanted.ResourceType,
			ResourceName: wanted.ResourceName}
		switch t := s.topic(wanted.ResourceName); {
		case wanted.ResourceType != kmsg.ConfigResourceTypeTopic:
			out.ErrorCode = kerr.InvalidRequest.Code
		case t == nil:
			out.ErrorCode = kerr.UnknownTopicOrPartition.Code
		default:
			out.Configs = s.settingsOf(t, wanted.ConfigNames)
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// settingsOf returns some settings of a topic, or without names all. It leaves out those that depend on an unknown
// default.
func (s *Source) settingsOf(t *metadata.Topic, names []string) (all []kmsg.DescribeConfigsResponseResourceConfig) {
	if state, ok := t.Configs[config.MirrorState]; ok && slices.Equal(names, []string{config.MirrorState}) {
		return []kmsg.DescribeConfigsResponseResourceConfig{{Name: config.MirrorState, Value: &state,
			Source: kmsg.ConfigSourceDynamicTopicConfig}}
	}

	overrides := s.settings.overridesOf(t)
	isInDoubt := s.isTieringUnknown(t)
	for _, d := range config.TopicDefs() {
		if len(names) > 0 && !slices.Contains(names, d.Name) {
			continue
		}
		value, source := s.settings.broker.TopicValue(overrides, d.Name), kmsg.ConfigSourceDefaultConfig
		context := ""
		if d.Name == config.SchemaContext {
			context = mirrored.TopicOf(t).NamedContext()
		}

		_, isOwn := t.Configs[d.Name]
		_, isClusters := s.image.BrokerConfigs[metadata.NoBroker][d.TopicOf]
		_, isKnown := overrides[d.Name]
		switch {
		case isOwn:
			source = kmsg.ConfigSourceDynamicTopicConfig
		case isClusters:
			source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		case isKnown && value != d.Default:
			source = kmsg.ConfigSourceStaticBrokerConfig
		case !isKnown && d.TopicOf != "", isInDoubt && d.Name == "remote.storage.enable":
			continue
		}
		all = append(all, kmsg.DescribeConfigsResponseResourceConfig{Name: d.Name, Value: new(cmp.Or(context, value)),
			Source: source, ConfigType: kmsg.ConfigType(d.Type)})
	}
	return all
}
