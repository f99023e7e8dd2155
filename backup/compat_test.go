package backup

import (
	"testing"

	"varve/internal/store/postgres"
)

type completeStore interface {
	Restored
	editable
	segmentFinder
	withRegistry
}

var _ completeStore = (*postgres.Store)(nil)

func TestOlderStoresLeaveOutTheNewerSteps(t *testing.T) {
	t.Parallel()
	drill, restored := Drill{Live: struct{ Live }{}}, struct{ Restored }{} // any call of these panics
	if err := drill.compareSegments(t.Context(), nil, restored, nil); err != nil {
		t.Error(err)
	}
	if err := drill.compareSchemas(t.Context(), restored, &Outcome{}); err != nil {
		t.Error(err)
	}
	if asEditable(restored) != nil {
		t.Error("uploads would be adopted by their lineage")
	}
}
