package config

import "testing"

func TestTopicDefaultsAreEffectiveAndNoSecrets(t *testing.T) {
	t.Parallel()
	b, err := NewBroker(map[string]string{"log.retention.hours": "1", TierCompactedSetting: "false"})
	if err != nil {
		t.Fatal(err)
	}
	defaults := b.WithDynamic(map[string]string{"log.cleanup.policy": "compact"}, nil).TopicDefaults()

	for name, want := range map[string]string{"retention.ms": "3600000", "cleanup.policy": "compact",
		"retention.bytes": "-1", TierCompactedSetting: "false"} {
		if defaults[name] != want {
			t.Errorf("%s is %q, want %q", name, defaults[name], want)
		}
	}
	for name := range defaults {
		if d, isOfTopics := TopicDef(name); isOfTopics {
			name = d.TopicOf
		}
		if d, ok := BrokerDef(name); !ok || d.Type == Password {
			t.Errorf("%s may be a secret", name)
		}
	}
}
