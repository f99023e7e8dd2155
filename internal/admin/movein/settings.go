package movein

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"varve/internal/config"
)

// A setting is what Kafka says of one setting of a topic.
type setting struct {
	value string
	own   bool // the topic has it, and not its brokers
}

// kafkaTombstonesKept is Kafka's default of delete.retention.ms.
const kafkaTombstonesKept = 24 * time.Hour

var (
	// alwaysSet decide which records stay. Each topic gets them as its own, so that no default of
	// Varve's brokers deletes what Kafka has kept.
	alwaysSet = []string{"cleanup.policy", "retention.bytes", "retention.ms"}

	// setIfOther are those that applications notice. A topic gets them as its own if Varve's
	// brokers have another default than Kafka's.
	setIfOther = []string{"compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
		"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type",
		"min.compaction.lag.ms"}
)

// isAboutKafka returns true for the topic settings that concern Kafka's own brokers or its tier.
func isAboutKafka(name string) bool {
	return strings.HasPrefix(name, "remote.") || strings.HasSuffix(name, ".replication.throttled.replicas")
}

// goesBeforeDefault returns true if a topic keeps a value that it has from Kafka's brokers, where
// Varve's brokers would give it theirs. A move never lowers the replicas that acks=all waits for.
func goesBeforeDefault(name, kafka, varve string) bool {
	if name != "min.insync.replicas" {
		return slices.Contains(setIfOther, name) && kafka != varve
	}
	there, _ := strconv.Atoi(kafka) // both clusters have checked their numbers
	here, _ := strconv.Atoi(varve)
	return there > here
}

// fitSettings works out the settings that t gets, from Kafka's and those that the operator has
// given. It notes each one of the topic's own that is left out.
func (t *topic) fitSettings(kafka map[string]setting, given map[string]string, brokers *config.Broker) error {
	for _, name := range alwaysSet {
		if _, found := kafka[name]; !found {
			return fmt.Errorf("there is no %s among its settings in Kafka", name)
		}
	}
	t.compacted = strings.Contains(kafka["cleanup.policy"].value, "compact")
	kept, _ := strconv.ParseInt(kafka["delete.retention.ms"].value, 10, 64) // 0 is the safe side
	t.tombstonesKept = config.Milliseconds(kept)
	if t.compacted && t.tombstonesKept < kafkaTombstonesKept {
		t.note("its tombstones stay for %s, so a pass that takes more than half of that may fail: raise its "+
			"delete.retention.ms in Kafka", t.tombstonesKept)
	}

	t.settings = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(kafka)) {
		s := kafka[name]
		other := goesBeforeDefault(name, s.value, brokers.TopicValue(nil, name))
		_, isGiven := given[name]
		if isGiven || !s.own && !other && !slices.Contains(alwaysSet, name) {
			continue
		}

		why := t.whyLeftOut(name, s.value)
		switch {
		case why == "":
			t.settings[name] = s.value
		case slices.Contains(alwaysSet, name):
			return fmt.Errorf("%s=%s: %s", name, s.value, why)
		default:
			t.note("%s=%s is left out: %s", name, s.value, why)
		}
	}
	maps.Copy(t.settings, given)

	t.effective = brokers.Topic(t.settings)
	if t.effective.CleanupCompact && !t.effective.RemoteCopy {
		t.note("its copied records stay in the bucket, and are not compacted, until brokers have " +
			"varve.tier.compacted=true")
	}
	return brokers.CheckTopic(t.settings)
}

// whyLeftOut returns why t does not get a setting, or nothing.
func (t *topic) whyLeftOut(name, value string) string {
	def, known := config.TopicDef(name)
	switch {
	case !known:
		return "Varve has no such setting"
	case isAboutKafka(name):
		return "it is about Kafka's own brokers or tier"
	case (name == config.KeyValidation || name == config.ValueValidation) && value == "true":
		return "set it after varve registry import, or the topic would refuse all records"
	}

	if def.Check != nil {
		if err := def.Check(value); err != nil {
			return err.Error()
		}
	}
	if least, _ := strconv.Atoi(value); name == "min.insync.replicas" && least > t.replicas {
		return fmt.Sprintf("the topic gets %d replicas", t.replicas)
	}
	return ""
}
