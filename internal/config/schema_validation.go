package config

import (
	"fmt"
	"regexp"
	"strings"
)

// The topic settings of schema validation that other packages name.
const (
	KeyValidation   = "confluent.key.schema.validation"
	ValueValidation = "confluent.value.schema.validation"
	SchemaContext   = "confluent.schema.validation.context.name"
)

const (
	keyStrategy       = "confluent.key.subject.name.strategy"
	valueStrategy     = "confluent.value.subject.name.strategy"
	payloadValidation = "varve.schema.validation.payload"
	strategyPackage   = "io.confluent.kafka.serializers.subject."
)

// A SubjectStrategy says under which subject the schema of a key or value is registered.
type SubjectStrategy string

// The strategies.
const (
	TopicNameStrategy       SubjectStrategy = "TopicNameStrategy"
	RecordNameStrategy      SubjectStrategy = "RecordNameStrategy"
	TopicRecordNameStrategy SubjectStrategy = "TopicRecordNameStrategy"
)

// SchemaValidation is what a topic demands of produced records.
type SchemaValidation struct {
	Key, Value SubjectStrategy // empty: not validated
	Context    string          // with its leading dot; empty: not set
	Payload    bool
}

// Enabled reports whether keys or values are validated.
func (v *SchemaValidation) Enabled() bool { return v.Key != "" || v.Value != "" }

var contextName = regexp.MustCompile(`^[\pL\p{Nd}._-]{0,255}$`)

func schemaTopicTable() []Def {
	var strategies []string
	for _, s := range []SubjectStrategy{TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy} {
		strategies = append(strategies, strategyPackage+string(s), string(s))
	}
	const choices = " schema: TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy."
	return []Def{
		topicFlag(KeyValidation, "", "false", "Refuse keys without the id of a schema of their subject."),
		topicFlag(ValueValidation, "", "false", "Refuse values without the id of a schema of their subject."),
		topicChoice(keyStrategy, String, "", strategies[0], "The subject of a key's"+choices, strategies...),
		topicChoice(valueStrategy, String, "", strategies[0], "The subject of a value's"+choices, strategies...),
		topicFlag(payloadValidation, "", "false",
			"Where schema ids are validated, also refuse payloads that do not fit their schema."),
		{Name: SchemaContext, Type: String, Default: "default", Topic: true, Dynamic: true,
			Doc: "The registry context of the topic's schemas, such as .prod.",
			Check: func(value string) error {
				if !contextName.MatchString(value) {
					return &InvalidValueError{SchemaContext, value, "Use up to 255 letters, digits, '.', '_' and '-'"}
				}
				return nil
			}},
	}
}

// ParseSchemaContext returns the context that a value of SchemaContext names, or "" for the default value.
func ParseSchemaContext(value string) string {
	if value == "" || value == "default" {
		return ""
	}
	return "." + strings.TrimPrefix(value, ".")
}

func parseSchemaValidation(text func(name string) string) SchemaValidation {
	strategy := func(enable, name string) SubjectStrategy {
		if text(enable) != "true" {
			return ""
		}
		return SubjectStrategy(strings.TrimPrefix(text(name), strategyPackage))
	}
	return SchemaValidation{Key: strategy(KeyValidation, keyStrategy), Value: strategy(ValueValidation, valueStrategy),
		Context: ParseSchemaContext(text(SchemaContext)), Payload: text(payloadValidation) == "true"}
}

func (t *Topic) checkSchemaValidation() error {
	switch {
	case t.Schemas.Enabled() && t.DeadLetters:
		return fmt.Errorf("%s=true and schema validation exclude each other: a dead letter that is refused would "+
			"hold back its queue; unset one of the two", TopicDeadLetters)
	case t.Schemas.Payload && !t.Schemas.Enabled():
		return fmt.Errorf("%s=true checks nothing without %s=true or %s=true: set one of them, or unset it",
			payloadValidation, ValueValidation, KeyValidation)
	}
	return nil
}
