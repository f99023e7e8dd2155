package topic

import (
	"bytes"
	"testing"

	"varve/internal/cli/output"
)

// TestDescribedFields: the fields of a description are those of json-schema.txt, and do not change.
func TestDescribedFields(t *testing.T) {
	t.Parallel()
	start := int64(3)
	end := int64(5)
	value := "a\x1b[2J\u009b"
	report := &TopicReport{
		Summary: TopicSummary{Name: "orders", ID: "x", Partitions: 1, Replicas: 1},
		Partitions: []PartitionReport{{Partition: 0, Leader: 1, Epoch: 2, Replicas: []int32{1, 2}, ISR: []int32{1},
			Start: &start, End: &end}},
		Configs: []SettingReport{{"a.key", &value, "DEFAULT_CONFIG"}, {"secret", nil, "STATIC_BROKER_CONFIG"}},
	}

	for format, want := range map[string]string{
		output.FormatYAML: `- summary:
    name: orders
    id: x
    internal: false
    partitions: 1
    replicas: 1
  partitions:
    - partition: 0
      leader: 1
      epoch: 2
      replicas:
        - 1
        - 2
      isr:
        - 1
      bucket_in_sync: null
      log_start_offset: 3
      high_watermark: 5
  configs:
    - key: a.key
      value: "a\e[2J\x9B"
      source: DEFAULT_CONFIG
    - key: secret
      value: null
      source: STATIC_BROKER_CONFIG
`,
		output.FormatText: `CONFIGS
=======
KEY     VALUE           SOURCE
a.key   a\x1b[2J\u009b  DEFAULT_CONFIG
secret  -               STATIC_BROKER_CONFIG
`,
	} {
		var out bytes.Buffer
		o := output.Format{Name: format}
		if err := o.Print(&out, []*TopicReport{report}, report.tables(topicSections{configs: true})...); err != nil ||
			out.String() != want {
			t.Errorf("%v\n%s\nwant\n%s", err, out.String(), want)
		}
	}

	text, err := output.ToJSON(value, "")
	if err != nil || string(text) != `"a\u001b[2J\u009b"` {
		t.Errorf("%s, %v", text, err)
	}
}
