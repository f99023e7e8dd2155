package configfile

import (
	"slices"
	"strings"

	"varve/internal/base/textfmt"
	"varve/internal/config"
)

// A kafkaVariable is a variable by which Kafka's images and scripts configure a broker. Varve reads
// none of them: a machine that has both would give it the node.id and the directories of Kafka.
type kafkaVariable struct{ Name, Instead string }

// javaVariables says what replaces the variables of Kafka's scripts that name no setting.
var javaVariables = map[string]string{
	"KAFKA_HEAP_OPTS":            "leave it out: there is no Java heap; GOMEMLIMIT bounds the memory",
	"KAFKA_OPTS":                 "leave it out: there is no Java; logins are in sasl.jaas.config",
	"KAFKA_JVM_PERFORMANCE_OPTS": "leave it out: there is no Java",
	"KAFKA_JMX_OPTS":             "leave it out: /metrics at varve.http.listen has the metrics",
	"KAFKA_JMX_PORT":             "leave it out: /metrics at varve.http.listen has the metrics",
	"KAFKA_CLUSTER_ID":           "leave it out: the id of the cluster is in Postgres",
	"KAFKA_KRAFT_CLUSTER_ID":     "leave it out: the id of the cluster is in Postgres",
}

// KafkaVariables returns Kafka's variables in an environment, by name. It leaves out those whose
// replacement is set. It tells no values, which may be secret.
func KafkaVariables(environ []string) []kafkaVariable {
	isSet := func(name string) bool {
		return slices.ContainsFunc(environ, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
	}

	var found []kafkaVariable
	for _, entry := range slices.Sorted(slices.Values(environ)) {
		// Kubernetes gives each pod such an address of a service that is called kafka.
		name, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, "KAFKA_") || strings.HasPrefix(value, "tcp://") {
			continue
		}
		instead := insteadOf(name)
		if replacement, _ := strings.CutPrefix(instead, "write "); instead != "" && !isSet(replacement) {
			found = append(found, kafkaVariable{name, instead})
		}
	}
	return found
}

// insteadOf says what to do about a variable. It returns an empty string for one that is not known
// as a broker's: clients have such variables, too.
func insteadOf(variable string) string {
	if instead, isKnown := javaVariables[variable]; isKnown {
		return instead
	}

	// The images write a hyphen as three underscores, an underscore as two, and a dot as one.
	name := strings.TrimPrefix(strings.TrimPrefix(variable, "KAFKA_"), "CFG_")
	name = strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(name))
	if name == "broker.id" {
		name = "node.id" // its present name
	}
	advice := "write " + name
	if d, isKnown := config.BrokerDef(name); !isKnown || d.NoEffect != "" {
		advice = config.AboutUnknown(name)
	}

	d, isSetting := config.BrokerDef(strings.TrimPrefix(advice, "write "))
	if !isSetting {
		return advice
	}
	return howToSet(d.Name)
}

// howToSet tells somebody who uses the environment how to give a setting.
func howToSet(name string) string {
	if strings.HasPrefix(name, "listener.name.") { // the environment has no settings of single listeners
		return "write " + name + " into the configuration file"
	}
	return "write " + EnvName(name)
}

// String says that the variable does not count, and what to do.
func (v kafkaVariable) String() string {
	return textfmt.Printable(v.Name + " is not read; " + v.Instead)
}
