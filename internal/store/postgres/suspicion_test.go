package postgres_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
)

// A network is what a node's probes find.
type network struct {
	refused [4]atomic.Bool // by broker id
	probes  [4]atomic.Int64
}

func (n *network) probed(c *membership.NodeConfig) {
	c.Probe = func(_ context.Context, b *metadata.Broker) membership.Vital {
		n.probes[b.ID].Add(1)
		if n.refused[b.ID].Load() {
			return membership.Dead
		}
		return membership.Alive
	}
}

// longLeases gives the controller's role for an hour.
type longLeases struct{ *postgres.Store }

func (l longLeases) ControllerLease(ctx context.Context, id metadata.BrokerID, _ time.Duration) (time.Duration, int64,
	error) {
	return l.Store.ControllerLease(ctx, id, time.Hour)
}

func (l longLeases) AcquireController(ctx context.Context, id metadata.BrokerID, _ time.Duration) (int64, bool, error) {
	return l.Store.AcquireController(ctx, id, time.Hour)
}

func (l longLeases) RenewController(ctx context.Context, epoch int64, _ time.Duration) (metadata.Renewal, error) {
	return l.Store.RenewController(ctx, epoch, time.Hour)
}

// longSession and longLease are for members whose session or lease nobody may wait for.
func longSession(c *membership.NodeConfig) { c.SessionTimeout = time.Hour }
func longLease(c *membership.NodeConfig)   { c.Controllers = longLeases{c.Controllers.(*postgres.Store)} }

func controlledBy(id metadata.BrokerID) func(*metadata.Image) bool {
	return func(im *metadata.Image) bool { return im.Controller == id && ownsShards(im, id) }
}

// The controller is killed. Nobody waits for its session or its lease: the broker whose connection
// was refused fences it, leads what it led, and is the controller.
func TestSuspicionOfTheController(t *testing.T) {
	url := testpg.URL(t)
	var net network
	m1 := startMember(t, url, newBroker(1).Registration, longSession, longLease)
	m1.eventually(t, "controller", controlledBy(1))
	m2 := startMember(t, url, newBroker(2).Registration, longSession, longLease, net.probed)
	id := topic(t, m1.store, "flights", ids{1, 2})
	m2.eventually(t, "topic", func(im *metadata.Image) bool { return im.Topics[id] != nil })
	m1.stop()
	net.refused[1].Store(true)

	m2.node.Suspect(1)
	m2.eventually(t, "leader", func(im *metadata.Image) bool { return im.Topics[id].Partitions[0].Leader == 2 })
	m2.eventually(t, "controller", func(im *metadata.Image) bool { return controlledBy(2)(im) && !ownsShards(im, 1) })
	await(t, "the role", m2.node.IsController)
	if n := net.probes[1].Load(); n != 2 {
		t.Errorf("%d probes", n)
	}
}

// fencings counts the attempts to fence a suspect that have ended.
type fencings struct {
	membership.Registry
	ended atomic.Int32
}

func (f *fencings) FenceSuspect(ctx context.Context, s metadata.Suspicion) (bool, error) {
	defer f.ended.Add(1)
	return f.Registry.FenceSuspect(ctx, s)
}

// A broker dies while Postgres is away, for longer than a suspicion lasts otherwise. Whoever found
// out, and hears of it only once, fences it when Postgres is back.
func TestASuspicionOutlivesAnOutage(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	var net network
	var attempts fencings
	reg := prometheus.NewRegistry()
	m1 := startMember(t, pg.URL(), newBroker(1).Registration)
	m2 := startMember(t, pg.URL(), newBroker(2).Registration, net.probed, func(c *membership.NodeConfig) {
		c.HeartbeatInterval = 100 * time.Millisecond
		c.Registerer = reg
		attempts.Registry = c.Registry
		c.Registry = &attempts
	})
	m2.eventually(t, "both live", func(im *metadata.Image) bool { return im.Live(1) && im.Live(2) })

	m1.stop()
	net.refused[1].Store(true)
	pg.Stop()
	began := time.Now()
	m2.node.Suspect(1)
	await(t, "an attempt to fence it", func() bool { return attempts.ended.Load() > 0 })
	await(t, "a long outage", func() bool { return time.Since(began) > 2*time.Second })

	pg.Start()
	await(t, "the fencing", func() bool { return fencedSuspects(t, reg) == 1 }) // not the end of its session
	if n := net.probes[1].Load(); n < 4 {
		t.Errorf("%d probes: it may have come back meanwhile", n)
	}
}

// A suspicion that is wrong, though probes confirmed it, costs a heartbeat, and is not repeated.
func TestWrongSuspicion(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	var net network
	reg := prometheus.NewRegistry()
	m1 := startMember(t, url, newBroker(1).Registration)
	m2 := startMember(t, url, newBroker(2).Registration, net.probed,
		func(c *membership.NodeConfig) { c.Registerer = reg })
	m2.eventually(t, "both live", func(im *metadata.Image) bool { return im.Live(1) && im.Live(2) })
	epoch := m1.node.Epoch()

	m2.node.Suspect(1)
	await(t, "a probe", func() bool { return net.probes[1].Load() == 1 })
	net.refused[1].Store(true)

	m2.node.Suspect(1)
	await(t, "three probes", func() bool { return net.probes[1].Load() == 3 })
	version := func() int64 { return snapshot(t, m2.store).Version }
	await(t, "fenced once", func() bool { return fencedSuspects(t, reg) == 1 })
	m2.eventually(t, "back", func(im *metadata.Image) bool { return im.Live(1) && im.Version == version() })
	if m1.node.Epoch() != epoch {
		t.Errorf("back with epoch %d, was %d", m1.node.Epoch(), epoch)
	}
	// Again and again, in the same epoch: it is not even probed.
	for range 3 {
		m2.node.Suspect(1)
	}
	m3 := startMember(t, url, newBroker(3).Registration)
	m2.eventually(t, "another broker", func(im *metadata.Image) bool { return im.Live(3) })
	m3.stop()
	net.refused[3].Store(true)
	net.refused[1].Store(false) // m2 itself is not cut off
	m2.node.Suspect(3)          // looked into after those
	await(t, "its probes", func() bool { return net.probes[3].Load() == 2 && fencedSuspects(t, reg) == 2 })
	net.refused[1].Store(true)
	if n := net.probes[1].Load(); n > 4 { // as a witness
		t.Errorf("%d probes", n)
	}
	if !snapshot(t, m2.store).Live(1) {
		t.Error("fenced again")
	}
	// A new process is another matter.
	m1.stop()
	again := newBroker(1)
	again.Incarnation = uuid.New()
	again.Dirs = m1.publisher.Image().Brokers[1].Dirs
	m4 := startMember(t, url, again.Registration)
	m2.eventually(t, "reborn", func(im *metadata.Image) bool {
		return im.Live(1) &&
			im.Brokers[1].Epoch == m4.node.Epoch()
	})
	m4.stop()
	m2.node.Suspect(1)
	m2.eventually(t, "fenced", func(im *metadata.Image) bool { return !im.Live(1) })
}

// TestCutOff: a broker whose own network refuses every connection finds the others dead, which
// live. It fences one only when its heartbeats fail to come as well, and looks again by itself
// until then.
func TestCutOff(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	var net network
	reg := prometheus.NewRegistry()
	m1 := startMember(t, url, newBroker(1).Registration)
	m2 := startMember(t, url, newBroker(2).Registration, net.probed,
		func(c *membership.NodeConfig) { c.Registerer = reg })
	startMember(t, url, newBroker(3).Registration)
	m2.eventually(t, "all live", func(im *metadata.Image) bool { return im.Live(1) && im.Live(2) && im.Live(3) })
	net.refused[1].Store(true)
	net.refused[3].Store(true)
	m2.node.Suspect(1)
	await(t, "many looks", func() bool { return net.probes[1].Load() >= 12 })
	if n := fencedSuspects(t, reg); n != 0 {
		t.Fatalf("%d live brokers were fenced", n)
	}
	m1.stop()
	m2.node.Suspect(1)
	await(t, "the fencing of a dead broker", func() bool { return fencedSuspects(t, reg) == 1 })
	if im := snapshot(t, m2.store); im.Live(1) || !im.Live(3) {
		t.Errorf("%+v", im.Brokers)
	}
}

func fencedSuspects(t *testing.T, reg *prometheus.Registry) int {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == "varve_metadata_suspects_fenced_total" {
			return int(f.Metric[0].GetCounter().GetValue())
		}
	}
	return 0
}

// A controller that leaves is followed at once by another.
func TestTakeoverAtOnce(t *testing.T) {
	url := testpg.URL(t)
	m1 := startMember(t, url, newBroker(1).Registration, longSession, longLease)
	m1.eventually(t, "controller", controlledBy(1))
	m2 := startMember(t, url, newBroker(2).Registration, longSession, longLease)
	m2.eventually(t, "joined", func(im *metadata.Image) bool { return im.Live(2) && ownsShards(im, 2) })
	if err := m1.node.Retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	if im := m1.publisher.Image(); im.Live(1) || im.Brokers[1].Fenced || m1.node.IsController() {
		t.Errorf("%+v", im.Brokers[1])
	}
	m2.eventually(t, "controller", func(im *metadata.Image) bool { return controlledBy(2)(im) && !ownsShards(im, 1) })
	m1.stop()
	if err := m1.node.Leave(context.Background()); err != nil {
		t.Fatal(err)
	}
	if im := snapshot(t, m2.store); !im.Brokers[1].Fenced || im.Controller != 2 {
		t.Errorf("%+v", im.Brokers[1])
	}
}

// A controller that dies without a word is followed when its lease ends.
func TestTakeoverAfterLease(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	m1 := startMember(t, url, newBroker(1).Registration, longSession)
	m1.eventually(t, "controller", controlledBy(1))
	m2 := startMember(t, url, newBroker(2).Registration, longSession)
	m1.stop()
	m2.eventually(t, "controller", func(im *metadata.Image) bool { return im.Controller == 2 })
}
