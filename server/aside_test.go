package server

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testwait"
	"varve/metadata"
)

// TestStepAside: another process has taken this broker's place, under the same name. Clients that
// are connected are sent there. Those that come all the same are told where the brokers are, and
// sent away, too, until the other process is gone.
func TestStepAside(t *testing.T) {
	t.Parallel()
	s, addr := startServer(t, Config{})
	old := dial(t, addr)
	ask[*kmsg.MetadataResponse](old, kmsg.NewPtrMetadataRequest(), 12)

	s.StepAside(true)
	old.closed()

	late := dial(t, addr)
	far := dial(t, addr)
	ask[*kmsg.ApiVersionsResponse](far, kmsg.NewPtrApiVersionsRequest(), 3)
	ask[*kmsg.MetadataResponse](late, kmsg.NewPtrMetadataRequest(), 12)
	time.Sleep(asideVisit) //lint:allow test-sleep how long a visit lasts is the rule under test
	ask[*kmsg.MetadataResponse](late, kmsg.NewPtrMetadataRequest(), 12)
	late.closed()

	// The first answer has taken long to reach this client, and what it asks next begins a login.
	ask[*kmsg.ApiVersionsResponse](far, kmsg.NewPtrApiVersionsRequest(), 3)
	ask[*kmsg.MetadataResponse](far, kmsg.NewPtrMetadataRequest(), 12)
	far.closed()

	s.StepAside(false)
	back := dial(t, addr)
	testwait.Throughout(t, 2*asideVisit, "a connection that stays", func() bool {
		return len(ask[*kmsg.MetadataResponse](back, kmsg.NewPtrMetadataRequest(), 12).Brokers) == 1
	})
}

// TestReplacedBrokerNamesNoCoordinator: a broker that is cut off from Postgres does not know who
// coordinates its groups by now. Clients have to ask another one.
func TestReplacedBrokerNamesNoCoordinator(t *testing.T) {
	im := imageOf()
	im.GroupShards = make([]metadata.Shard, metadata.GroupShards)
	for i := range im.GroupShards {
		im.GroupShards[i].Owner = 1
	}
	var replaced atomic.Bool
	_, addr := startServer(t, Config{Image: func() *metadata.Image { return im }, Replaced: replaced.Load})
	client := dial(t, addr)
	find := func() error {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorKeys = []string{"group"}
		return kerr.ErrorForCode(ask[*kmsg.FindCoordinatorResponse](client, req, 4).Coordinators[0].ErrorCode)
	}

	if err := find(); err != nil {
		t.Fatal(err)
	}
	replaced.Store(true)
	if err := find(); !errors.Is(err, kerr.CoordinatorNotAvailable) {
		t.Errorf("a replaced broker says %v", err)
	}
	replaced.Store(false)
	if err := find(); err != nil {
		t.Error(err)
	}
}
