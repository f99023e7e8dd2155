package doctor

import (
	"context"

	"varve/internal/config/configfile"
	"varve/internal/config/environ"
)

// checkVariables warns of Kafka's variables in the environment.
func checkVariables(ctx context.Context) (found []Diagnosis) {
	for _, v := range configfile.KafkaVariables(environ.From(ctx)) {
		found = append(found, Diagnosis{Subject: "environment", Status: DiagnosisWarning, Found: v.Name + " is set",
			Why: "Varve does not read Kafka's variables", Do: v.Instead, See: "docs/cli.md#settings-of-a-broker"})
	}
	return found
}
