package membership

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/cluster/unwritable"
	"varve/metadata"
)

const (
	defaultHeartbeatInterval = 2 * time.Second // broker.heartbeat.interval.ms
	defaultSessionTimeout    = 9 * time.Second // broker.session.timeout.ms
)

// Registry is where brokers are registered, with their sessions. Implemented by internal/store/postgres.
// Errors are Kafka's: STALE_BROKER_EPOCH if another process has registered as this broker since.
type Registry interface {
	// Register returns the broker's epoch: a new one for a new process.
	Register(ctx context.Context, r metadata.Registration) (metadata.BrokerEpoch, error)

	// Heartbeat makes the session last for ttl from now. applied is the version of the metadata
	// that the broker has. fenced is true if the broker is not an active member yet, or any more.
	Heartbeat(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch, applied int64,
		ttl time.Duration) (fenced bool, err error)

	// BeginShutdown gives what others can lead or own to them.
	BeginShutdown(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch) error

	// Unregister ends the session, and notes that the broker ended cleanly.
	Unregister(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch) error

	// FenceSuspect ends the session of a broker that another one found dead. fenced is false if
	// that is not so, or not certain.
	FenceSuspect(ctx context.Context, s metadata.Suspicion) (fenced bool, err error)
}

// NodeConfig of a Node.
type NodeConfig struct {
	Registration metadata.Registration // Dirs and Generations are taken from Disks
	Disks        []Disk
	Registry     Registry
	LogDirs      LogDirs
	Controllers  Controllers
	Publisher    *Publisher

	HeartbeatInterval time.Duration // default 2 s
	SessionTimeout    time.Duration // default 9 s
	// LagTimeMax returns replica.lag.time.max.ms, as it is now. nil: no directory that does not
	// answer is given up.
	LagTimeMax func() time.Duration
	Balance    Balance
	// Cordoned returns those of Disks that take no new replicas, as of the latest image. It may be nil.
	Cordoned func() []metadata.DirID
	// DirStates returns all configured directories in a new slice, without waiting for a disk. nil: none is known to be
	// full or to have failed.
	DirStates func() []unwritable.Dir
	// BucketAccess returns what this broker has to report of the bucket, without waiting for it. It may be nil.
	BucketAccess func() unwritable.BucketAccess

	// Probe finds out how a suspected broker is. It returns within ctx. nil: no suspicion is ever
	// confirmed.
	Probe func(ctx context.Context, b *metadata.Broker) Vital
	// Listed asks another broker whether it counts this one among the active ones. It returns
	// within ctx. nil: nobody is asked.
	Listed func(ctx context.Context, by *metadata.Broker) (bool, error)

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Balance is how leadership returns to preferred leaders.
type Balance struct {
	Interval   time.Duration // leader.imbalance.check.interval.seconds; 0: never
	Percentage int           // leader.imbalance.per.broker.percentage
}

// Node is this broker's life in the cluster. It registers, keeps its session, tries to be the
// controller and does the controller's duties while it is, and takes its leave. It survives any
// outage of the store: it then keeps what it had, and tries again.
type Node struct {
	cfg        NodeConfig
	metrics    nodeMetrics
	controller *controllerLoop
	suspicions *suspicions
	dirs       *dirs
	dirStore   completeLogDirs // cfg.LogDirs; nil: see asCompleteLogDirs

	epoch    atomic.Int64          // see Epoch
	fenced   atomic.Bool           // see Fenced
	pulse    atomic.Pointer[pulse] // nil before the first heartbeat
	replaced atomic.Bool           // see Replaced
	newImage chan struct{}         // capacity 1

	// registering is held while the cluster is told of this broker. What it is told last is the
	// newest then.
	registering sync.Mutex
}

// NewNode returns a Node. It adds a callback to cfg.Publisher, so it must be made before
// Publisher.Run.
func NewNode(cfg NodeConfig) *Node {
	if cfg.HeartbeatInterval == 0 {
		cfg.HeartbeatInterval = defaultHeartbeatInterval
	}
	if cfg.SessionTimeout == 0 {
		cfg.SessionTimeout = defaultSessionTimeout
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}

	n := &Node{cfg: cfg, dirStore: asCompleteLogDirs(cfg.LogDirs), newImage: make(chan struct{}, 1)}
	n.metrics = newNodeMetrics(cfg.Registerer)
	n.controller = newControllerLoop(cfg, n.metrics.controller)
	countOffline(cfg.Registerer, n.offlinePartitions)
	n.suspicions = newSuspicions(n)
	n.dirs = newDirs(cfg.Disks)

	// A process that has just started is fenced until a heartbeat ends that.
	n.fenced.Store(true)
	n.metrics.fenced.Set(1)

	cfg.Publisher.OnImage(func(im *metadata.Image) {
		// An image comes only from a store that answers: this broker is not cut off.
		n.replaced.Store(false)
		signal(n.newImage)
		n.checkDirs(im)
		n.controller.onImage(im)
	})
	return n
}

// Epoch returns the broker epoch of the current registration, and 0 before Join.
func (n *Node) Epoch() metadata.BrokerEpoch { return metadata.BrokerEpoch(n.epoch.Load()) }

// Fenced returns true if this broker was not an active member at its last heartbeat.
func (n *Node) Fenced() bool { return n.fenced.Load() }

// IsController returns true if this broker believes to be the controller.
func (n *Node) IsController() bool { return n.controller.epoch.Load() != 0 }

// ControllerEpoch returns the epoch in which this broker believes to be the controller, or 0.
func (n *Node) ControllerEpoch() int64 { return n.controller.epoch.Load() }

// Usurped returns true if im shows another process as this broker: one that has registered since.
// Both must not lead what the image says that this broker leads.
func (n *Node) Usurped(im *metadata.Image) bool {
	b := im.Brokers[n.cfg.Registration.ID]
	epoch := n.Epoch()
	return b != nil && epoch != 0 && b.Epoch > epoch
}

// offlinePartitions returns how many partitions have no leader if this broker is the controller,
// and 0 if it is not.
func (n *Node) offlinePartitions() float64 {
	if !n.IsController() {
		return 0
	}

	offline := 0
	for _, t := range n.cfg.Publisher.Image().Topics {
		for _, p := range t.Partitions {
			if p.Leader == metadata.NoBroker && t.IsVisible() {
				offline++
			}
		}
	}
	return float64(offline)
}

// Run keeps the session, looks into suspicions and does the controller's work until ctx ends. Call
// it after Join, and Leave after it.
func (n *Node) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { n.keepSession(ctx) })
	wg.Go(func() { n.suspicions.run(ctx) })
	wg.Go(func() { n.reportLostDirs(ctx) })
	if n.cfg.LagTimeMax != nil {
		wg.Go(func() { n.watchDisks(ctx) })
	}
	if n.cfg.Listed != nil {
		wg.Go(func() { n.watchPlace(ctx) })
	}
	wg.Go(func() { n.renewGenerations(ctx) })
	wg.Go(func() { n.controller.keepRole(ctx) })
	wg.Go(func() { n.controller.doDuties(ctx) })
	wg.Wait()
}

// observe tells the outage detector of the result of a call, unless the call only ended because
// this broker stops.
func (n *Node) observe(ctx context.Context, err error) {
	if ctx.Err() == nil {
		n.cfg.Publisher.outage.observe(err, time.Now())
	}
}
