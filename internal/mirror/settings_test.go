package mirror

import (
	"maps"
	"testing"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/metadata"
)

// follow returns t after it has followed a source with these settings.
func follow(t *testing.T, link *mirrorstate.Link, topic *mirrorstate.Topic,
	source map[string]string) *mirrorstate.Topic {
	t.Helper()
	brokers, err := config.NewBroker(map[string]string{"varve.metadata.url": "postgres://127.0.0.1/varve"})
	if err != nil {
		t.Fatal(err)
	}
	if topic == nil {
		topic = &mirrorstate.Topic{Topic: &metadata.Topic{Configs: map[string]string{}}, State: mirrorstate.Following}
	}
	settings := map[string]kafkasource.Setting{}
	for name, value := range source {
		settings[name] = kafkasource.Setting{Value: value, Own: true}
	}

	edit, err := followSettings(link, *topic, settings, 1, brokers)
	if err != nil {
		t.Fatal(err)
	}
	return mirrorstate.TopicOf(&metadata.Topic{Configs: edit.Configs, Partitions: make([]*metadata.Partition, 1)})
}

func windowed() map[string]string {
	return map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "1000", "retention.bytes": "-1",
		"segment.ms": "1000", "max.message.bytes": "2000000"}
}

func TestAnArchiveDefersWhatRemovesRecords(t *testing.T) {
	t.Parallel()
	archive := follow(t, &mirrorstate.Link{}, nil, windowed())
	followed := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
		"max.message.bytes": "2000000"}
	deferred := map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "1000", "segment.ms": "1000"}
	if !maps.Equal(archive.Followed, followed) || !maps.Equal(archive.Deferred, deferred) || archive.Compacted {
		t.Errorf("the archive has %+v", archive.Origin)
	}

	standby := follow(t, &mirrorstate.Link{Options: mirrorstate.Options{FollowDeletes: true}}, archive, windowed())
	if !maps.Equal(standby.Followed, windowed()) || len(standby.Deferred) > 0 {
		t.Errorf("the standby has %+v", standby.Origin)
	}
	if again := follow(t, &mirrorstate.Link{}, standby, windowed()); !maps.Equal(again.Followed, followed) ||
		!again.Compacted {
		t.Errorf("the former standby has %+v", again.Origin)
	}
}

func TestAnOlderArchiveFollowsAgainOnceItStopsCompacting(t *testing.T) {
	t.Parallel()
	link := &mirrorstate.Link{}
	old := follow(t, link, nil, windowed())
	old.Deferred = nil
	old.Configs["cleanup.policy"], old.Followed["cleanup.policy"] = "compact,delete", "compact,delete"

	kept := follow(t, link, follow(t, link, old, windowed()), windowed())
	if kept.Configs["cleanup.policy"] != "compact,delete" {
		t.Fatalf("its policy has changed: %v", kept.Configs)
	}

	kept.Configs["cleanup.policy"] = "delete"
	if changed := follow(t, link, kept, windowed()); changed.Followed["cleanup.policy"] != "delete" ||
		changed.Deferred["cleanup.policy"] != "compact,delete" {
		t.Errorf("a promotion would not compact it: %+v", changed.Origin)
	}
}

func TestAnArchiveNeedsNoSettingsOfItsSource(t *testing.T) {
	t.Parallel()
	archive := follow(t, &mirrorstate.Link{}, nil, nil)
	if !archive.SettingsUnknown || !maps.Equal(archive.Followed, archiveSettings) || len(archive.Deferred) > 0 {
		t.Errorf("it has %+v", archive.Origin)
	}
}

func TestAPathThatIsNoLongerFollowedBecomesTheDefault(t *testing.T) {
	t.Parallel()
	brokers, err := config.NewBroker(map[string]string{"varve.bucket.url": "s3://history",
		"varve.default.replication.path": "bucket", "varve.default.replication.fallback": "none"})
	if err != nil {
		t.Fatal(err)
	}

	strict := map[string]string{config.ReplicationPath: "bucket", config.ReplicationFallback: "none"}
	for _, own := range []map[string]string{strict, {}} {
		topic := mirrorstate.Topic{Topic: &metadata.Topic{Configs: own}, State: mirrorstate.Following}
		topic.Followed = own
		got := changeFollowed(topic, nil, brokers).Configs
		for name := range strict {
			if got[name] != own[name] {
				t.Errorf("a topic with %v gets %s=%s", own, name, got[name])
			}
		}
	}
}
