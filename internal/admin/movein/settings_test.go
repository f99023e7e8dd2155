package movein

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/commitlog/record"
	"varve/internal/client/kafkasource"
	"varve/internal/config"
)

// TestSettingsThatATopicGets: Kafka's brokers keep records for ever, and Varve's for a week. The
// topic keeps its records, and each setting that it loses is named.
func TestSettingsThatATopicGets(t *testing.T) {
	brokers, err := config.NewBroker(map[string]string{"varve.metadata.url": "postgres://varve@127.0.0.1/varve"})
	if err != nil {
		t.Fatal(err)
	}
	kafka := map[string]kafkasource.Setting{"cleanup.policy": {Value: "delete"}, "retention.ms": {Value: "-1"},
		"retention.bytes": {Value: "-1"}, "max.message.bytes": {Value: "5000000"},
		"compression.type": {Value: "producer"}, "segment.ms": {Value: "1000"}, "flush.ms": {Value: "5", Own: true},
		"segment.bytes": {Value: "1024", Own: true}, "message.format.version": {Value: "2.8", Own: true},
		"min.insync.replicas": {Value: "2", Own: true}, "remote.storage.enable": {Value: "false", Own: true},
		config.ValueValidation: {Value: "true", Own: true}}

	moved := &topic{replicas: 1}
	if err := moved.fitSettings(kafka, map[string]string{"flush.ms": "7"}, brokers); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
		"max.message.bytes": "5000000", "flush.ms": "7"}
	if !maps.Equal(moved.settings, want) {
		t.Errorf("got %v, want %v", moved.settings, want)
	}

	var named []string
	for _, note := range moved.notes {
		name, _, _ := strings.Cut(note, "=")
		named = append(named, name)
	}
	lost := []string{config.ValueValidation, "message.format.version", "min.insync.replicas", "remote.storage.enable",
		"segment.bytes"}
	if !slices.Equal(named, lost) {
		t.Errorf("the notes are %q, want one for each of %q", moved.notes, lost)
	}
	if err := moved.fitSettings(kafka, map[string]string{"retention": "1"}, brokers); err == nil {
		t.Error("a topic gets a setting that does not exist")
	}
}

// TestAMoveKeepsTheReplicasThatAcksWaitFor: most clusters set min.insync.replicas on their brokers,
// and not on each topic.
func TestAMoveKeepsTheReplicasThatAcksWaitFor(t *testing.T) {
	brokers, err := config.NewBroker(map[string]string{"varve.metadata.url": "postgres://varve@127.0.0.1/varve",
		"min.insync.replicas": "2"})
	if err != nil {
		t.Fatal(err)
	}
	for inKafka, want := range map[string]string{"1": "", "2": "", "3": "3"} {
		kafka := map[string]kafkasource.Setting{"cleanup.policy": {Value: "delete"}, "retention.ms": {Value: "-1"},
			"retention.bytes": {Value: "-1"}, "min.insync.replicas": {Value: inKafka}}
		moved := &topic{replicas: 3}
		if err := moved.fitSettings(kafka, nil, brokers); err != nil || moved.settings["min.insync.replicas"] != want {
			t.Errorf("with %s in Kafka, the topic gets %v: %v", inKafka, moved.settings, err)
		}
	}
}

func TestWhichTopicsAreSelected(t *testing.T) {
	all := []string{"orders", "orders.old", "_schemas", "__remote_log_metadata", "__consumer_offsets"}
	for want, o := range map[string]Options{
		"orders orders.old _schemas": {},
		"orders _schemas":            {Exclude: regexp.MustCompile(`old`)},
		"orders orders.old":          {Include: regexp.MustCompile(`r`)},
		"__remote_log_metadata":      {Topics: []string{"__remote_log_metadata", "__consumer_offsets"}},
	} {
		got := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			return !o.selects(name, name == "__consumer_offsets")
		})
		if strings.Join(got, " ") != want {
			t.Errorf("%+v selects %q, want %s", o, got, want)
		}
	}
}

// TestWhatAFetchBrings: Kafka cuts the last batch of an answer short, and may have messages of
// before 0.11.
func TestWhatAFetchBrings(t *testing.T) {
	batch := []byte(record.NewBuilder().Add(1, nil, []byte("a flight")).Build())
	for cut := range len(batch) {
		if got, err := wholeBatches(slices.Concat(batch, batch[:cut])); err != nil || !slices.Equal(got, batch) {
			t.Fatalf("%d bytes of %d with %d more: %v", len(got), len(batch), cut, err)
		}
	}

	old := slices.Clone(batch[:30])
	const magicAt = 16
	old[magicAt] = 1
	if _, err := wholeBatches(slices.Concat(batch, old)); !isLasting(err) {
		t.Errorf("a message of the old format: %v", err)
	}
}
