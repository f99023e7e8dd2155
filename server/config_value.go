package server

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/urls"
	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/registry/mirrored"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
)

// A configValue is the effective value of one setting, with where it comes from.
type configValue struct {
	def   config.Def
	value string
	null  bool // not set and without a default
	// synonyms are where the setting is set, in order of precedence: the first is in force, the
	// others would be without it. There is one at least.
	synonyms []synonym
	// shown is how many of the synonyms clients see. A topic setting shows no default if no broker
	// setting stands behind it, as in Kafka.
	shown int
	// foreign says that Kafka would refuse a topic with this setting. It is shown as read-only,
	// which it is not: MirrorMaker and the like copy all settings that can be written, and if Kafka
	// refuses one, the copy has none of them.
	foreign bool
}

type synonym struct {
	name, value string
	source      kmsg.ConfigSource
}

func (v configValue) sensitive() bool { return v.def.Type == config.Password }

func (v configValue) source() kmsg.ConfigSource { return v.synonyms[0].source }

// wireValue returns the value as clients may see it: null for a secret.
func (v configValue) wireValue() *string {
	if v.sensitive() || v.null {
		return nil
	}
	return new(urls.Redact(v.value))
}

// topicConfigs lists all settings of a topic with overrides, by name.
func topicConfigs(b *config.Broker, im *metadata.Image, self metadata.BrokerID,
	overrides map[string]string) []configValue {
	defs := config.TopicDefs()
	defaults := topicdefaults.For(b, overrides)
	values := make([]configValue, 0, len(defs))
	for _, d := range defs {
		v := configValue{def: d, value: b.TopicValue(overrides, d.Name), foreign: config.Foreign(overrides, d.Name)}
		if override, set := overrides[d.Name]; set {
			v.synonyms = append(v.synonyms, synonym{d.Name, override, kmsg.ConfigSourceDynamicTopicConfig})
		}

		// Without a value of its own a topic has that of a broker setting, such as
		// log.segment.bytes for segment.bytes.
		if d.TopicOf != "" {
			v.synonyms = append(v.synonyms, brokerSynonyms(b, im, self, d.TopicOf)...)
		}

		v.shown = len(v.synonyms)
		if len(v.synonyms) == 0 {
			v.synonyms = []synonym{defaultSynonym(d)}
		}

		// The default path or fallback comes last, because it counts only after a change. Plans need it.
		if behind := topicdefaults.Behind[d.Name]; defaults[behind] != "" {
			v.synonyms = append(v.synonyms, brokerSynonyms(b, im, self, behind)[0])
			v.shown = len(v.synonyms)
		}

		// A mirror's context shows as the topic's default, so that decoders find it and tools do not copy it.
		if d.Name == config.SchemaContext {
			v.value = cmp.Or(mirrored.TopicOf(&metadata.Topic{Configs: overrides}).NamedContext(), v.value)
		}
		values = append(values, v)
	}
	return values
}

func defaultSynonym(d config.Def) synonym {
	return synonym{d.Name, d.Default, kmsg.ConfigSourceDefaultConfig}
}

// brokerConfigs lists the settings of this broker. Those of single listeners are among them if they
// are set, and unsupported ones if they are set or asked for.
func brokerConfigs(b *config.Broker, im *metadata.Image, self metadata.BrokerID, asked []string) []configValue {
	defs := slices.Clone(config.BrokerDefs())
	for _, name := range b.Given() {
		if d, _ := config.BrokerDef(name); strings.HasPrefix(name, "listener.name.") && !d.Hidden {
			defs = append(defs, d)
		}
	}
	asked = slices.Sorted(slices.Values(asked))
	for _, d := range config.UnsupportedBrokerDefs() {
		_, isAsked := slices.BinarySearch(asked, d.Name)
		if _, set := b.Value(d.Name); set || isAsked {
			defs = append(defs, d)
		}
	}

	values := make([]configValue, 0, len(defs))
	for _, d := range defs {
		value, _ := b.Value(d.Name)
		v := configValue{def: d, value: value, synonyms: brokerSynonyms(b, im, self, d.Name)}
		if d.Name == "varve.balance" { // its default is the cluster's
			v.value = string(planner.ModeOf(im, value))
			v.synonyms = append(v.synonyms, synonym{d.Name, im.DefaultBalance(), kmsg.ConfigSourceDefaultConfig})
		}
		v.shown = len(v.synonyms)

		// A list can be empty, and so can a text that was set to that.
		mayBeEmpty := d.Type == config.List || d.Type == config.String && len(v.synonyms) > 0
		v.null = value == "" && !mayBeEmpty

		if len(v.synonyms) == 0 {
			v.synonyms = []synonym{defaultSynonym(d)}
		}
		values = append(values, v)
	}
	return values
}

// defaultConfigs lists the dynamic settings for all brokers.
func defaultConfigs(im *metadata.Image) []configValue {
	set := im.BrokerConfigs[metadata.NoBroker]
	values := make([]configValue, 0, len(set))
	for _, name := range slices.Sorted(maps.Keys(set)) {
		d, known := config.BrokerDef(name)
		if !known {
			continue // of a later version
		}
		values = append(values, configValue{def: d, value: set[name], shown: 1,
			synonyms: []synonym{{name, set[name], kmsg.ConfigSourceDynamicDefaultBrokerConfig}}})
	}
	return values
}

// groupConfigs lists the settings of a group: its own where it has any, else those that hold for
// every group.
func groupConfigs(b *config.Broker, im *metadata.Image, self metadata.BrokerID, group string) []configValue {
	var values []configValue
	own := im.GroupConfigs[group]
	for _, d := range config.GroupDefs() {
		v := configValue{def: d, value: d.Default, synonyms: []synonym{defaultSynonym(d)}}
		if d.TopicOf != "" {
			v.value, _ = b.Value(d.TopicOf)
			v.synonyms = brokerSynonyms(b, im, self, d.TopicOf)
		}

		if set, ok := own[d.Name]; ok {
			v.value = set
			v.synonyms = slices.Insert(v.synonyms, 0, synonym{d.Name, set, groupConfigSource})
		}
		v.shown = len(v.synonyms)
		values = append(values, v)
	}
	return values
}

// brokerSynonyms lists where a broker setting is set: on this broker, for all brokers, in the file,
// there in coarser units, by default.
func brokerSynonyms(b *config.Broker, im *metadata.Image, self metadata.BrokerID, name string) []synonym {
	var out []synonym
	if v, set := im.BrokerConfigs[self][name]; set {
		out = append(out, synonym{name, v, kmsg.ConfigSourceDynamicBrokerConfig})
	}
	if v, set := im.BrokerConfigs[metadata.NoBroker][name]; set {
		out = append(out, synonym{name, v, kmsg.ConfigSourceDynamicDefaultBrokerConfig})
	}
	if v, set := b.Static(name); set {
		out = append(out, synonym{name, v, kmsg.ConfigSourceStaticBrokerConfig})
	}

	// log.retention.hours, for example, counts if log.retention.ms is not set.
	for _, u := range config.Units(name) {
		if v, set := b.Value(u.Name); set {
			out = append(out, synonym{u.Name, v, kmsg.ConfigSourceStaticBrokerConfig})
		}
	}

	if d, known := config.BrokerDef(name); known && d.Default != "" {
		out = append(out, defaultSynonym(d))
	}
	return out
}

// wireConfigs makes the answer of DescribeConfigs of those values that were asked for. No names:
// all.
func wireConfigs(values []configValue, names []string, broker bool,
	req *kmsg.DescribeConfigsRequest) []describedConfig {
	asked := make(map[string]bool, len(names))
	for _, name := range names {
		asked[name] = true
	}

	out := make([]describedConfig, 0, len(values))
	for _, v := range values {
		if len(names) > 0 && !asked[v.def.Name] {
			continue
		}

		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name = v.def.Name
		c.Value = v.wireValue()
		c.Source = v.source()
		c.IsSensitive = v.sensitive()
		c.IsDefault = c.Source == kmsg.ConfigSourceDefaultConfig

		c.ReadOnly = v.foreign
		if broker {
			c.ReadOnly = !v.def.Dynamic
		}

		c.ConfigType = kmsg.ConfigType(v.def.Type)
		if req.IncludeDocumentation {
			c.Documentation = &v.def.Doc
		}
		if req.IncludeSynonyms {
			c.ConfigSynonyms = wireSynonyms(v)
		}
		out = append(out, c)
	}
	return out
}

// wireSynonyms returns the synonyms of a setting as clients may see them: without the values of a
// secret.
func wireSynonyms(v configValue) []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym {
	var out []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym
	for _, s := range v.synonyms[:v.shown] {
		ws := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		ws.Name = s.name
		ws.Source = s.source
		if !v.sensitive() {
			ws.Value = new(urls.Redact(s.value))
		}
		out = append(out, ws)
	}
	return out
}

// brokerResource parses the name of a broker resource: the id, or NoBroker for the cluster-wide
// default. Only this broker answers for itself.
func (s *Server) brokerResource(name string) (metadata.BrokerID, error) {
	if name == "" {
		return metadata.NoBroker, nil
	}

	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil {
		return 0, kafkaerr.New(kerr.InvalidRequest, "Broker id must be an integer, but it is: %s", name)
	}
	if metadata.BrokerID(id) != s.cfg.Self {
		return 0, kafkaerr.New(kerr.InvalidRequest,
			"Unexpected broker id, expected %d or empty string, but received %s", s.cfg.Self, name)
	}
	return s.cfg.Self, nil
}
