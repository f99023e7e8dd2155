package erase

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
)

func TestReceiptNamesUnreachedBrokers(t *testing.T) {
	t.Parallel()
	state := postgres.ErasureState{Unreached: []int32{1002, 1003}, UnreachedDirs: map[int32][]uuid.UUID{1002: {{4}}}}
	state.DoneAt = new(time.Now())
	r := newReceipt(state, nil, nil, nil)

	for _, want := range []string{"former broker 1002 (directory.id BAAAAAAAAAAAAAAAAAAAAA)", "former broker 1003"} {
		if !r.Complete || !strings.Contains(fmt.Sprint(r.NotChecked), want) {
			t.Errorf("want a complete receipt with %q: %+v", want, r)
		}
	}
}
