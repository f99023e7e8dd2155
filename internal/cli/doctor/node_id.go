package doctor

import (
	"context"

	"varve/internal/broker"
)

// checkNodeID says why neither the settings nor the log directories have given an id.
func (d *doctor) checkNodeID(context.Context) []Diagnosis {
	if _, err := broker.WithStoredNodeID(d.static); err != nil {
		return []Diagnosis{{Subject: "node id", Status: DiagnosisError, Found: err.Error(),
			Why: "a broker without node.id reads it there", Do: "correct log.dirs, or run this as the broker's user",
			See: "docs/scaling.md#node-ids"}}
	}
	return []Diagnosis{{Subject: "node id", Status: DiagnosisOK, Found: "the broker gets one at its first start"}}
}
