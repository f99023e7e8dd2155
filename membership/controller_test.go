package membership

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"varve/metadata"
)

// heldByAnother is a store in which another broker keeps the controller's role.
type heldByAnother struct {
	Controllers
	looks atomic.Int32
}

func (h *heldByAnother) ControllerLease(context.Context, metadata.BrokerID, time.Duration) (time.Duration, int64,
	error) {
	h.looks.Add(1)
	return controllerLease, 1, nil
}

// A broker that hears that there is no controller does not wait for the end of the lease it saw.
func TestAVacantRoleIsSoughtAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &heldByAnother{}
		c := newControllerLoop(NodeConfig{Controllers: store, Publisher: NewPublisher(nil, nil, nil)}, nil)
		go c.keepRole(t.Context())
		synctest.Wait()
		c.onImage(&metadata.Image{Controller: metadata.NoBroker})
		synctest.Wait()
		if n := store.looks.Load(); n != 2 {
			t.Errorf("%d looks at the lease, want 2", n)
		}
	})
}
