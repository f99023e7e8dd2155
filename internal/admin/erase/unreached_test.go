package erase

import (
	"strings"
	"testing"
	"time"

	"varve/internal/store/postgres"
)

func TestReceiptNamesUnreachedBrokers(t *testing.T) {
	t.Parallel()
	state := postgres.ErasureState{Unreached: []int32{1002}}
	state.DoneAt = new(time.Now())
	if r := newReceipt(state, nil, nil, nil); r.Complete || !strings.Contains(r.Left[0], "unregister 1002. Then") {
		t.Errorf("%+v", r)
	}
}
