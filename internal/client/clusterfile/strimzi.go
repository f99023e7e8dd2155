package clusterfile

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// kubernetesObject reads a KafkaTopic of Strimzi, or a list of them as kubectl prints it. Its
// status, labels and annotations are for Kubernetes, and are ignored.
func (p *parser) kubernetesObject(n *yaml.Node) {
	object := p.mapping(n, "a resource")
	if kind := p.text(object["kind"], "kind"); kind != "List" && kind != "KafkaTopicList" {
		p.kafkaTopic(n)
		return
	}
	p.fields(n, "a list", "apiVersion", "kind", "metadata", "items")
	for _, item := range p.list(object["items"], "items") {
		p.kafkaTopic(item)
	}
}

func (p *parser) kafkaTopic(n *yaml.Node) {
	object := p.mapping(n, "a resource")
	kind, version := p.text(object["kind"], "kind"), p.text(object["apiVersion"], "apiVersion")
	if kind != "KafkaTopic" || !strings.HasPrefix(version, "kafka.strimzi.io/") {
		p.note(n.Line, "kind %q of %q cannot be applied: keep only KafkaTopic of kafka.strimzi.io", kind, version)
		return
	}
	p.fields(n, "a KafkaTopic", "apiVersion", "kind", "metadata", "spec", "status")
	spec, _ := p.fields(object["spec"], "spec", "topicName", "partitions", "replicas", "config")
	p.addTopic(n, map[string]*yaml.Node{
		"name":       cmp.Or(spec["topicName"], p.mapping(object["metadata"], "metadata")["name"]),
		"partitions": spec["partitions"],
		"replicas":   spec["replicas"],
		"settings":   spec["config"],
	})
}
