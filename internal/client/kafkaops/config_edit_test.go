package kafkaops

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestEditsFollowInheritance: the value after an edit is the first that is left in the order of precedence.
func TestEditsFollowInheritance(t *testing.T) {
	t.Parallel()
	const topic, cluster = kmsg.ConfigSourceDynamicTopicConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig
	own := configSynonym{Name: "retention.ms", Value: new("-1"), Source: topic}
	ofBroker := configSynonym{Name: "log.retention.ms", Value: new("1"), Source: kmsg.ConfigSourceDynamicBrokerConfig}
	ofAll := configSynonym{Name: "log.retention.ms", Value: new("5000"), Source: cluster}
	inFile := configSynonym{Name: "log.retention.hours", Value: new("2"), Source: kmsg.ConfigSourceStaticBrokerConfig}

	for _, c := range []struct {
		level    kmsg.ConfigSource
		value    string // empty: the setting is unset
		synonyms []configSynonym
		want     configChange
	}{
		{topic, "6m", []configSynonym{own}, configChange{"-1", "360000", true, true}},
		{topic, "", []configSynonym{own, inFile}, configChange{before: "-1", after: "7200000"}},
		{topic, "", []configSynonym{own}, configChange{before: "-1", after: "604800000"}},
		{cluster, "1s", []configSynonym{own, ofAll}, configChange{before: "-1", after: "-1"}},
		{cluster, "1s", []configSynonym{ofBroker, ofAll}, configChange{"5000", "1000", true, true}},
		{cluster, "", []configSynonym{ofAll, inFile}, configChange{before: "5000", after: "7200000"}},
	} {
		name := configEdit{level: c.level}.nameFor("retention.ms")
		set, unset := map[string]string{name: c.value}, []string(nil)
		if c.value == "" {
			set, unset = nil, []string{name}
		}
		edit, err := newConfigEdit(c.level, set, unset)
		got := edit.apply(describedConfig{Value: c.synonyms[0].Value, ConfigSynonyms: c.synonyms}, name, "604800000")
		if err != nil || got != c.want {
			t.Errorf("%s=%q at %v: got %+v, %v, want %+v", name, c.value, c.level, got, err, c.want)
		}
	}
}

func TestYearsBeforeNow(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	if at, err := ParseTime("-1y", now); err != nil || !at.Equal(now.AddDate(0, 0, -365)) {
		t.Errorf("-1y: %v, %v", at, err)
	}
}
