package server

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// maxTopicName is Kafka's limit, in bytes: a directory name "topic-partition" fits then.
const maxTopicName = 249

// reservedTopics are Kafka's own topics. Varve keeps offsets and transactions in Postgres, and no
// client may create these. Brokers create the first when a client wants to read it.
var reservedTopics = map[string]bool{"__consumer_offsets": true, "__transaction_state": true,
	"__share_group_state": true, "__cluster_metadata": true}

// CheckTopicName is Kafka's Topic.validate: INVALID_TOPIC_EXCEPTION for a name that no topic may
// have.
func CheckTopicName(name string) error {
	switch {
	case name == "":
		return kafkaerr.New(kerr.InvalidTopicException, "Topic name is invalid: the empty string is not allowed")
	case name == "." || name == "..":
		return kafkaerr.New(kerr.InvalidTopicException, "Topic name is invalid: '%s' is not allowed", name)
	case len(name) > maxTopicName:
		return kafkaerr.New(kerr.InvalidTopicException,
			"Topic name is invalid: the length of '%s' is longer than the max allowed length %d", name, maxTopicName)
	case strings.ContainsFunc(name, notInTopicNames):
		return kafkaerr.New(kerr.InvalidTopicException,
			"Topic name is invalid: '%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and "+
				"'-'", name)
	}
	return nil
}

func notInTopicNames(r rune) bool {
	return !('a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '.' || r == '_' || r == '-')
}

// checkNewTopicName adds to CheckTopicName what holds for a topic to create: its name is not
// reserved, not taken, and is no other topic's in the names of metrics. metricNames maps the metric
// name of every topic that there is to its name.
func checkNewTopicName(im *metadata.Image, metricNames map[string]string, name string) error {
	if err := CheckTopicName(name); err != nil {
		return err
	}

	if reservedTopics[name] && im.ByName[name] == nil {
		return kafkaerr.New(kerr.InvalidTopicException,
			"Topic '%s' is reserved: offsets and transactions are kept in the metadata store", name)
	}

	if metadata.IsHidden(name) {
		return kafkaerr.New(kerr.InvalidTopicException, "Topic '%s' is reserved for deleted topics", name)
	}

	if im.ByName[name] != nil {
		return kafkaerr.New(kerr.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}

	// In the names of metrics Kafka writes a dot as an underscore: a.b and a_b would be one.
	if other, taken := metricNames[metricName(name)]; taken {
		return kafkaerr.New(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", name, other)
	}
	return nil
}

// metricName returns what a topic is called in the names of Kafka's metrics.
func metricName(topic string) string { return strings.ReplaceAll(topic, ".", "_") }

// visibleNames lists the topics of a request that asks for all, in order.
func visibleNames(im *metadata.Image) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(im.ByName)), metadata.IsHidden)
}
