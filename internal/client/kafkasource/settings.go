package kafkasource

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"varve/internal/config"
)

// A Setting is what the source says of one setting of a topic.
type Setting struct {
	Value string
	Own   bool // the topic has it, and not its brokers
}

// Number returns the Value, or 0.
func (s Setting) Number() int64 {
	n, _ := strconv.ParseInt(s.Value, 10, 64)
	return n
}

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

// FitSettings returns the settings of a copy with that many replicas, from the source's and those that the operator has
// given. It has a note for each one of the topic's own that is left out.
func FitSettings(kafka map[string]Setting, given map[string]string, replicas int,
	brokers *config.Broker) (settings map[string]string, notes []string, _ error) {
	for _, name := range alwaysSet {
		_, found := kafka[name]
		_, isGiven := given[name]
		if !found && !isGiven {
			return nil, nil, fmt.Errorf("there is no %s among its settings in Kafka: give it with --set", name)
		}
	}
	settings = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(kafka)) {
		s := kafka[name]
		other := goesBeforeDefault(name, s.Value, brokers.TopicValue(nil, name))
		_, isGiven := given[name]
		if isGiven || config.IsReserved(name) || !s.Own && !other && !slices.Contains(alwaysSet, name) {
			continue
		}

		why := whyLeftOut(name, s.Value, replicas)
		switch {
		case why == "":
			settings[name] = s.Value
		case slices.Contains(alwaysSet, name):
			return nil, nil, fmt.Errorf("%s=%s: %s", name, s.Value, why)
		default:
			notes = append(notes, fmt.Sprintf("%s=%s is left out: %s", name, s.Value, why))
		}
	}
	maps.Copy(settings, given)
	return settings, notes, brokers.CheckTopic(settings)
}

// whyLeftOut returns why a copy does not get a setting, or nothing.
func whyLeftOut(name, value string, replicas int) string {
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
	if least, _ := strconv.Atoi(value); name == "min.insync.replicas" && least > replicas {
		return fmt.Sprintf("the topic gets %d replicas", replicas)
	}
	return ""
}
