package planner

import (
	"testing"
	"time"

	"varve/internal/cluster/unwritable"
	"varve/metadata"
)

func TestUnwritableDiskIsReplacedAndGetsNothing(t *testing.T) {
	w := filled(t, 4)
	w.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{unwritable.StoreID: unwritable.NewSet(2, 0,
		[]unwritable.Dir{{ID: w.Image.Brokers[2].Dirs[0], Reason: unwritable.Full}})}
	w.wantBlocked("cannot write")
	w.wait(time.Minute)
	w.settle()
	w.wantReplicas(60, 0, 60, 60)
}
