package console

import (
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkaops"
	"varve/internal/config"
)

func (v *visit) createTopicForm() error {
	return v.show("create-topic", "topics", "Create a topic", "")
}

// createTopic creates the topic of the form. After a failure the form comes back as it was filled in.
func (v *visit) createTopic() error {
	name := v.text("name")
	if !v.may(toCreate, theCluster) {
		if err := v.require(toCreate, onTopic(name)); err != nil {
			return err
		}
	}
	if err := v.sendCreateTopic(name); err != nil {
		return v.show("create-topic", "topics", "Create a topic", problemOf(err).text)
	}
	return v.redirect(link("topics", "q", name, "done", "created"))
}

// describeRetention is kafkaops.DescribeRetention for a topic. It returns "" unless the person may read its settings.
func (v *visit) describeRetention(topic string) string {
	cfg := v.console.cfg
	if cfg.Image == nil || cfg.Settings == nil || !v.may(toDescribeConfigs, onTopic(topic)) {
		return ""
	}
	t := cfg.Image().ByName[topic]
	if t == nil {
		return ""
	}
	settings := map[string]string{}
	for _, name := range []string{"cleanup.policy", "retention.ms", "retention.bytes"} {
		settings[name] = cfg.Settings().TopicValue(t.Configs, name)
	}
	return kafkaops.DescribeRetention(settings)
}

func (v *visit) sendCreateTopic(name string) error {
	const clusterDefault = -1
	partitions, err := v.number("partitions", clusterDefault)
	if err != nil || partitions > math.MaxInt32 {
		return badInput("%q is no number of partitions.", v.text("partitions"))
	}
	replicas, err := v.number("replicas", clusterDefault)
	if err != nil || replicas > math.MaxInt16 {
		return badInput("%q is no number of replicas.", v.text("replicas"))
	}
	configs, err := parseConfigs(v.r.Form.Get("settings"))
	if err != nil {
		return err
	}

	// Any broker creates topics, and this one sees the person's address.
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: int32(partitions),
		ReplicationFactor: int16(replicas), Configs: configs}}
	response, err := request.RequestWith(v.ctx, v.here)
	if err != nil {
		return err
	}
	for _, t := range response.Topics {
		err = refusalOf(t.ErrorCode, t.ErrorMessage)
	}
	return err
}

// parseConfigs parses lines of name=value, whose values may have units.
func parseConfigs(text string) (all []kmsg.CreateTopicsRequestTopicConfig, err error) {
	seen := map[string]bool{}
	for i, line := range strings.Split(text, "\n") {
		name, value, found := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		switch {
		case name == "" && !found:
			continue
		case name == "" || !found:
			return nil, badInput("Line %d of the settings: write name=value, as in retention.ms=7d.", i+1)
		case seen[name]:
			return nil, badInput("Line %d of the settings: %s is set twice.", i+1, name)
		}
		seen[name] = true
		if value, err = config.WithUnits(name, strings.TrimSpace(value)); err != nil {
			return nil, badInput("Line %d of the settings: %v", i+1, err)
		}
		all = append(all, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	return all, nil
}
