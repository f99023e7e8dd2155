package clusterfile

import (
	"strings"
	"testing"
)

func TestRulesThatCannotMatch(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"topic: a,b|principal: a":                       "write a list",
		"group: a,b|principal: a":                       "write a list",
		"topic: pay*|principal: a":                      "pattern: prefixed",
		"group: pay*|principal: a":                      "pattern: prefixed",
		"topic: '*'|pattern: prefixed|principal: a":     "literal",
		"topic: a b|principal: a":                       "ASCII",
		"group: 'a '|principal: a":                      "spaces",
		"principal: user:alice|topic: a":                "capital U",
		"principal: 'User: alice'|topic: a":             "spaces",
		"principal: alice,bob|topic: a":                 "by itself",
		"principal: app-*|topic: a":                     "whole name",
		"principal: CN=a, O=b|topic: a":                 "without spaces",
		"host: localhost|principal: a|topic: a":         "IP address",
		"topic: pay*|principal: user:a|delete: true":    "",
		"group: 'a,b'|principal: CN=*.a,O=b\\, Inc":     "",
		"topic: '*'|principal: '*'|host: 10.0.0.0/8":    "",
		"topic: a|transactional_id: b|principal: a@b.c": "",
	} {
		_, got := Parse("acls:\n- deny: [read]\n  " + strings.ReplaceAll(fields, "|", "\n  "))
		if len(got) != min(len(want), 1) || want != "" && (got[0].Line != 3 || !strings.Contains(got[0].Text, want)) {
			t.Errorf("%s: %v, want %q", fields, got, want)
		}
	}
}

const severalDocuments = `settings: {log.retention.ms: 1h}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata: {name: a, labels: {strimzi.io/cluster: c}}
spec: {partitions: 2, replicas: 3, config: {retention.ms: 7d}}
---
apiVersion: v1
kind: List
items:
- apiVersion: kafka.strimzi.io/v1
  kind: KafkaTopic
  metadata: {name: b}
  spec: {topicName: B_1, partitions: 1, replicas: 1}
  status: {observedGeneration: 1}
---
settings: {max.connections: 5}
`

func TestDocumentsAndStrimzi(t *testing.T) {
	t.Parallel()
	want := planned(t, `settings: {log.retention.ms: 3600000, max.connections: 5}
topics:
- {name: a, partitions: 2, replicas: 3, settings: {retention.ms: 604800000}}
- {name: B_1, partitions: 1, replicas: 1}`, &Cluster{})
	if got := planned(t, severalDocuments, &Cluster{}); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}

	for _, c := range []struct{ old, wrong, want string }{
		{"KafkaTopic", "KafkaUser", `f:3: kind "KafkaUser"`},
		{"config", "configs", `f:6: spec has no field "configs"`},
		{"7d", "7GiB", "f:6: "},
		{"max.connections", "log.retention.ms", "f:17: setting log.retention.ms is in line 1 already"},
	} {
		_, got := Parse(strings.Replace(severalDocuments, c.old, c.wrong, 1))
		if len(got) != 1 || !strings.HasPrefix(got[0].In("f"), c.want) {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(severalDocuments)
	f.Add("acls: [&a {deny: read, topic: a}, *a]")
	f.Fuzz(func(_ *testing.T, text string) { Parse(text) })
}
