package offline

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/config"
	"varve/internal/registry/mirrored"
	"varve/metadata"
)

// knownSettings returns those of a broker that has a bucket, and nothing else in its file.
func knownSettings(im *metadata.Image) (*config.Broker, error) {
	b, err := config.NewBroker(map[string]string{"varve.bucket.url": "file:///bucket"})
	if err != nil {
		return nil, err
	}
	return b.WithDynamic(im.BrokerConfigs[metadata.NoBroker], nil).AtLevel(im.FeatureLevel()), nil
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

// settingsOf returns some settings of a topic, or without names all. It leaves out those that the file of a broker
// may have set: the bucket does not have that.
func (s *Source) settingsOf(t *metadata.Topic, names []string) (all []kmsg.DescribeConfigsResponseResourceConfig) {
	if state, ok := t.Configs[config.MirrorState]; ok && slices.Equal(names, []string{config.MirrorState}) {
		return []kmsg.DescribeConfigsResponseResourceConfig{{Name: config.MirrorState, Value: &state,
			Source: kmsg.ConfigSourceDynamicTopicConfig}}
	}

	for _, d := range config.TopicDefs() {
		if len(names) > 0 && !slices.Contains(names, d.Name) {
			continue
		}
		value, source := s.settings.TopicValue(t.Configs, d.Name), kmsg.ConfigSourceDefaultConfig
		context := ""
		if d.Name == config.SchemaContext {
			context = mirrored.TopicOf(t).NamedContext()
		}

		if _, isOwn := t.Configs[d.Name]; isOwn {
			source = kmsg.ConfigSourceDynamicTopicConfig
		} else if _, isClusters := s.image.BrokerConfigs[metadata.NoBroker][d.TopicOf]; isClusters {
			source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
		} else if d.TopicOf != "" && context == "" {
			continue
		}
		all = append(all, kmsg.DescribeConfigsResponseResourceConfig{Name: d.Name, Value: new(cmp.Or(context, value)),
			Source: source, ConfigType: kmsg.ConfigType(d.Type)})
	}
	return all
}
