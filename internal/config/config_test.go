package config

import (
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"varve/internal/config/feature"
)

// TestDefaults: every default passes its own check, and every topic setting has a text. If it names
// a broker setting as its default, there is one.
func TestDefaults(t *testing.T) {
	for _, d := range append(append([]Def(nil), TopicDefs()...), BrokerDefs()...) {
		if d.Doc == "" {
			t.Errorf("%s has no documentation", d.Name)
		}
		if d.Check != nil && d.Default != "" {
			if err := d.Check(d.Default); err != nil {
				t.Errorf("the default is refused: %v", err)
			}
		}
		if d.TopicOf != "" {
			if _, ok := BrokerDef(d.TopicOf); !ok {
				t.Errorf("%s: no broker setting %s", d.Name, d.TopicOf)
			}
		}
	}
	if n := len(TopicDefs()); n != 58 {
		t.Errorf("%d topic settings listed, Kafka 4.3 has 33, 4.4 one more, Confluent five, and Varve nineteen: "+
			"count a new one here", n)
	}
}

// TestAWrongValueIsReportedUnderItsName: the operator looks for the name that stands in the file,
// also if a topic setting has the same rule.
func TestAWrongValueIsReportedUnderItsName(t *testing.T) {
	for _, d := range append(BrokerDefs(), TopicDefs()...) {
		for _, value := range []string{"7d", "-9", "?", "0"} {
			var invalid *InvalidValueError
			if d.Check != nil && errors.As(d.Check(value), &invalid) && invalid.Name != d.Name {
				t.Errorf("%s=%s: %v", d.Name, value, invalid)
			}
		}
	}
}

// TestCheckTopic: settings that Kafka refuses, and settings that contradict each other, are errors
// that name the setting.
func TestCheckTopic(t *testing.T) {
	bucket := map[string]string{"varve.bucket.url": "file:///bucket"}
	for _, c := range []struct {
		broker, set map[string]string
		refused     string // part of the message; empty: accepted
	}{
		{nil, map[string]string{"retention.ms": "-1", "cleanup.policy": "compact, delete"}, ""},
		{nil, map[string]string{"segment.bytes": "1048575"}, "segment.bytes: Value must be at least 1048576"},
		{nil, map[string]string{"internal.segment.bytes": "1000"}, ""},
		{nil, map[string]string{"retention.ms": "soon"}, "retention.ms"},
		{nil, map[string]string{"cleanup.policy": "shrink"}, "cleanup.policy"},
		{nil, map[string]string{"min.insync.replicas": "0"}, "at least 1"},
		{nil, map[string]string{"min.cleanable.dirty.ratio": "1.5"}, "[0, 1]"},
		{nil, map[string]string{"remote.storage.enable": "yes"}, "either true or false"},
		{nil, map[string]string{"remote.storage.enable": "true"}, "needs a bucket"},
		{bucket, map[string]string{"remote.storage.enable": "true"}, ""},
		{nil, map[string]string{"retention.ms": "0"}, ""},
		{nil, map[string]string{"remote.log.copy.disable": "true", "remote.log.delete.on.disable": "false"}, ""},
		{nil, map[string]string{"no.such": "1"}, "Unknown topic config name: no.such"},
		{nil, map[string]string{"remote.storage.enable": "true", "cleanup.policy": "compact"}, "exclude each other"},
		{bucket, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "1000",
			"retention.ms": "999"}, "local.retention.ms"},
		// it does not ask for a tier
		{bucket, map[string]string{"local.retention.ms": "1000", "retention.ms": "999"}, ""},
		{nil, map[string]string{"local.retention.ms": "1000", "retention.ms": "999"}, ""}, // there is one tier
		{bucket, map[string]string{"local.retention.bytes": "1000"}, ""},
		{bucket, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "864000000"},
			"retention.ms, which is 604800000"},
		{map[string]string{"varve.bucket.url": "file:///bucket", "log.retention.ms": "-1"},
			map[string]string{"remote.storage.enable": "true", "local.retention.ms": "864000000"}, ""},
		{map[string]string{"log.cleanup.policy": "compact"}, map[string]string{"remote.storage.enable": "true"},
			"exclude each other"},
		{map[string]string{"log.cleanup.policy": "compact", "varve.bucket.url": "file:///bucket"},
			map[string]string{"remote.storage.enable": "true", "cleanup.policy": "delete"}, ""},
		{nil, map[string]string{"min.compaction.lag.ms": "9", "max.compaction.lag.ms": "8"}, "conflict"},
	} {
		b, err := NewBroker(c.broker)
		if err != nil {
			t.Fatal(err)
		}
		err = b.CheckTopic(c.set)
		if c.refused == "" && err != nil {
			t.Errorf("%v, %v: %v", c.broker, c.set, err)
		}
		if c.refused != "" && (err == nil || !strings.Contains(err.Error(), c.refused)) {
			t.Errorf("%v, %v: %v, want %q", c.broker, c.set, err, c.refused)
		}
	}
}

func TestTheLevelDecidesWhereTopicsAreCompacted(t *testing.T) {
	type result struct{ inBucket, copied, mayAskForTier bool }
	onlyLocal := result{mayAskForTier: true}
	for _, c := range []struct {
		level         feature.Level
		broker, topic map[string]string
		want          result
	}{
		{feature.BucketCompaction, nil, nil, result{true, false, true}},
		{feature.Takeover, nil, nil, result{false, true, false}},
		{feature.BucketCompaction, map[string]string{"varve.tier.compacted": "false"}, nil, result{}},
		{feature.BucketCompaction, nil, map[string]string{"remote.storage.enable": "false"}, onlyLocal},
		{feature.BucketCompaction, nil, map[string]string{"remote.log.copy.disable": "true"}, onlyLocal},
	} {
		static, err := NewBroker(map[string]string{"varve.bucket.url": "file:///bucket",
			"log.cleanup.policy": "compact"})
		if err != nil {
			t.Fatal(err)
		}
		b := static.WithDynamic(c.broker, nil).AtLevel(c.level)
		topic := b.Topic(c.topic)
		refusal := b.CheckTopic(map[string]string{"remote.storage.enable": "true"})
		if got := (result{topic.CompactsInBucket(), topic.RemoteCopy, refusal == nil}); got != c.want {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

// TestTopic follows the order of precedence: override, broker's dynamic setting, broker's file,
// default; and the tier's defaults.
func TestTopic(t *testing.T) {
	b, err := NewBroker(map[string]string{"node.id": "1", "log.segment.bytes": "2097152",
		"varve.bucket.url": "file:///bucket"})
	if err != nil {
		t.Fatal(err)
	}
	if got := b.Topic(nil); got.SegmentBytes != 2097152 || !got.RemoteStorage || got.LocalRetentionMs != localDay ||
		got.RetentionMs != 604800000 {
		t.Errorf("defaults with a bucket: %+v", got)
	}
	if got := b.Topic(map[string]string{"cleanup.policy": "compact"}); got.RemoteStorage || got.CleanupDelete {
		t.Errorf("a compacted topic: %+v", got)
	}
	if got := b.Topic(map[string]string{"retention.ms": "1000",
		"internal.segment.bytes": "500"}); got.LocalRetentionMs != 1000 || got.SegmentBytes != 500 {
		t.Errorf("overrides: %+v", got)
	}
	if got := b.Topic(map[string]string{"retention.bytes": "-3", "local.retention.bytes": "-2",
		"min.cleanable.dirty.ratio": "NaN"}); got.RetentionBytes != -1 || got.LocalRetentionBytes != -1 ||
		got.MinCleanableDirtyRatio != 1 {
		t.Errorf("odd values that Kafka takes: %+v", got)
	}

	// The bucket has copies of compacted topics unless they are switched off.
	off := b.WithDynamic(map[string]string{"varve.tier.compacted": "false"}, nil)
	compact := map[string]string{"cleanup.policy": "compact"}
	if off.Topic(compact).InBucket() || !b.Topic(compact).RemoteCopy || b.Topic(nil).RemoteCopy {
		t.Error("varve.tier.compacted is not what decides about copies")
	}

	// The broker's policy counts for topics that were made before it changed.
	compacting := b.WithDynamic(map[string]string{"log.cleanup.policy": "compact"}, nil)
	if got := compacting.Topic(map[string]string{"remote.storage.enable": "true"}); got.RemoteStorage {
		t.Error("a compacted topic is tiered since the broker's policy has changed")
	}

	// The setting with the smallest unit wins, as in Kafka, and the topic's own wins over all.
	for _, c := range []struct {
		set  map[string]string
		want int64
	}{
		{map[string]string{"log.retention.hours": "2"}, 2 * 3600_000},
		{map[string]string{"log.retention.hours": "2", "log.retention.minutes": "3"}, 3 * 60_000},
		{map[string]string{"log.retention.hours": "2", "log.retention.minutes": "3", "log.retention.ms": "4"}, 4},
		{map[string]string{"log.retention.hours": "-1"}, -1},
		{map[string]string{"log.retention.minutes": "5"}, 1}, // the topic's own
	} {
		overrides := map[string]string{}
		if c.want == 1 {
			overrides["retention.ms"] = "1"
		}
		c.set["node.id"] = "1"
		b, err := NewBroker(c.set)
		if err != nil {
			t.Fatal(err)
		}
		if got := b.Topic(overrides).RetentionMs; got != c.want {
			t.Errorf("%v: retention.ms %d, want %d", c.set, got, c.want)
		}
	}

	rolls, err := NewBroker(map[string]string{"log.roll.hours": "2", "log.roll.jitter.ms": "3",
		"offsets.retention.minutes": "2147483647"})
	if err != nil {
		t.Fatal(err)
	}
	if got := rolls.Topic(nil); got.SegmentMs != 2*3600_000 || got.SegmentJitterMs != 3 {
		t.Errorf("segments roll after %d ms less up to %d", got.SegmentMs, got.SegmentJitterMs)
	}
	if rolls.OffsetsRetention < 24*365*time.Hour {
		t.Errorf("offsets stay for %v", rolls.OffsetsRetention)
	}

	dynamic := b.WithDynamic(map[string]string{"log.segment.bytes": "3145728", "node.id": "7"},
		map[string]string{"log.retention.ms": "5"})
	if got := dynamic.Topic(nil); got.SegmentBytes != 3145728 || got.RetentionMs != 5 || dynamic.NodeID != 1 {
		t.Errorf("dynamic settings: %+v, node %d", got, dynamic.NodeID)
	}
	if got := b.Topic(nil); got.SegmentBytes != 2097152 {
		t.Error("WithDynamic changed the original")
	}
}

// TestCheckGroup: a group's own times lie within the broker's bounds, and so do the broker's.
func TestCheckGroup(t *testing.T) {
	wide := map[string]string{"node.id": "1", "group.consumer.min.session.timeout.ms": "1000",
		"group.consumer.min.heartbeat.interval.ms": "100"}
	for _, c := range []struct {
		broker, group map[string]string
		refused       string // part of the message; empty: accepted
	}{
		{nil, map[string]string{GroupSession: "45000", GroupHeartbeat: "15000"}, ""},
		{nil, map[string]string{GroupSession: "44999"},
			"consumer.session.timeout.ms must be greater than or equal to group.consumer.min.session.timeout.ms"},
		{nil, map[string]string{GroupSession: "60001"},
			"consumer.session.timeout.ms must be less than or equal to group.consumer.max.session.timeout.ms"},
		{nil, map[string]string{GroupHeartbeat: "4999"},
			"consumer.heartbeat.interval.ms must be greater than or equal to group.consumer.min.heartbeat.interval.ms"},
		{nil, map[string]string{GroupHeartbeat: "15001"},
			"consumer.heartbeat.interval.ms must be less than or equal to group.consumer.max.heartbeat.interval.ms"},
		{nil, map[string]string{"retention.ms": "1"}, "Unknown group config name"},
		{wide, map[string]string{GroupSession: "1000", GroupHeartbeat: "100"}, ""},
		{wide, map[string]string{GroupSession: "1000", GroupHeartbeat: "1000"},
			"consumer.session.timeout.ms must be greater than consumer.heartbeat.interval.ms"},
	} {
		b, err := NewBroker(c.broker)
		if err != nil {
			t.Fatal(err)
		}
		if err := b.CheckGroup(c.group); c.refused == "" && err != nil || c.refused != "" &&
			(err == nil || !strings.Contains(err.Error(), c.refused)) {
			t.Errorf("%v: %v, want %q", c.group, err, c.refused)
		}
	}
	if _, err := NewBroker(map[string]string{"group.consumer.session.timeout.ms": "44999"}); err == nil ||
		!strings.Contains(err.Error(), "group.consumer.min.session.timeout.ms") {
		t.Errorf("a broker's session below its own bound: %v", err)
	}
}

// TestNewBroker: an unknown or bad setting is an error that names it.
func TestNewBroker(t *testing.T) {
	for name, value := range map[string]string{"no.such": "1", "num.partitions": "0", "listeners": "CLIENTS://:9092",
		"advertised.listeners": "PLAINTEXT://0.0.0.0:9092", "varve.durability": "perhaps", "log.retention.ms": "0",
		"log.retention.minutes": "0", "log.retention.hours": "0", "varve.http.listen": "",
		"varve.http.security.protocol": "SSL", "varve.audit.log": "audit.log"} {
		if _, err := NewBroker(map[string]string{name: value}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s=%s: %v", name, value, err)
		}
	}
	if _, err := NewBroker(map[string]string{"listeners": "PLAINTEXT://0.0.0.0:9092"}); err == nil ||
		!strings.Contains(err.Error(), "advertised.listeners") {
		t.Errorf("all addresses, and none to tell clients: %v", err)
	}

	drills := map[string]string{"varve.backup.drill.interval.ms": "1", "varve.bucket.url": "s3://logs"}
	if b, err := NewBroker(drills); err != nil || b.BackupDrillInterval != time.Millisecond {
		t.Errorf("drills: %v", err)
	}
	for name, value := range map[string]string{"varve.backup.interval.ms": "0", "varve.bucket.url": ""} {
		without := maps.Clone(drills)
		without[name] = value
		_, err := NewBroker(without)
		if err == nil || !strings.Contains(err.Error(), "varve.backup.drill.interval.ms") {
			t.Errorf("drills without backups, %s is %q: %v", name, value, err)
		}
	}
}
