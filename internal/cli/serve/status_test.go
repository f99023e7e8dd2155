package serve

import (
	"errors"
	"testing"

	"varve/internal/broker"
	"varve/internal/cli/output"
)

func TestExitStatusOfAStop(t *testing.T) {
	t.Parallel()
	for want, err := range map[int]error{3: errors.Join(broker.ErrNotBackedUp, broker.ErrDiskNeeded),
		4: broker.ErrNotBackedUp} {
		if exit, ok := errors.AsType[*output.ExitError](withStatus(err)); !ok || exit.Code != want {
			t.Errorf("%v: got %+v, want status %d", err, exit, want)
		}
	}
}
