package erase

import (
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/inventory"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// Not parallel: it adds a kind to the inventory.
func TestReceiptNeedsAReportOfEveryKind(t *testing.T) {
	state := postgres.ErasureState{Partitions: []metadata.ErasurePartition{{BucketRound: 1}}}
	state.DoneAt, state.Round = new(time.Now()), 2
	if r := newReceipt(state, nil, nil, nil); r.Complete {
		t.Error("complete without the leader's report of the last round")
	}
	state.Partitions[0].BucketRound = 2
	if r := newReceipt(state, nil, nil, nil); !r.Complete {
		t.Errorf("left: %q", r.Left)
	}

	all := inventory.Kinds
	defer func() { inventory.Kinds = all }()
	inventory.Kinds = append(slices.Clone(all),
		inventory.Kind{Name: "copies", Roles: inventory.Roles{inventory.Erase: {Step: true}}})
	if r := newReceipt(state, nil, nil, nil); r.Complete || !strings.Contains(r.Left[0], "copies") {
		t.Errorf("with a kind that nobody erases: %+v", r)
	}
}
