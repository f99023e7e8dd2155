package config

import "strings"

// Foreign reports whether Kafka refuses a topic for a setting that is among its overrides here: one
// of Varve's or Confluent's, or a value that only Varve takes. A tool that copies topics to Kafka has to leave
// it out, or the copy has none of the others either.
func Foreign(overrides map[string]string, name string) bool {
	if strings.HasPrefix(name, "varve.") || strings.HasPrefix(name, "confluent.") ||
		name == TopicDeadLetters { // Kafka has the latter from 4.4 on
		return true
	}
	value, set := overrides[name]
	switch name {
	case "compression.gzip.level":
		// "Value must be between 1 and 9 or equal to -1"
		return value == "0"
	case "local.retention.ms", "local.retention.bytes":
		// "When `remote.log.copy.disable` is set to true, the `local.retention.ms` and
		// `retention.ms` must be set to the identical value": as they are when one is left out.
		return set && value != "-2" && overrides["remote.storage.enable"] == "true" &&
			overrides["remote.log.copy.disable"] == "true"
	}
	return false
}
