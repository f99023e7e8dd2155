package doctor

import (
	"os"

	"varve/internal/configfile"
)

// lookAtVariables warns of Kafka's variables in the environment.
func lookAtVariables() (found []Diagnosis) {
	for _, v := range configfile.KafkaVariables(os.Environ()) {
		found = append(found, Diagnosis{Subject: "environment", Status: DiagnosisWarning, Found: v.Name + " is set",
			Why: "Varve does not read Kafka's variables", Do: v.Instead, See: "docs/cli.md#settings-of-a-broker"})
	}
	return found
}
