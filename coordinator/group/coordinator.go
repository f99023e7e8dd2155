package group

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/config"
	"varve/metadata"
)

// Config of a Coordinator. Self, Store and Image are required. A zero stands for Kafka's default,
// which is named here, except for InitialRebalanceDelay, where zero is zero.
type Config struct {
	Self  metadata.BrokerID
	Store Store
	Image func() *metadata.Image // never nil

	// Groups of the classic protocol.
	MinSession            time.Duration // group.min.session.timeout.ms, 6 s
	MaxSession            time.Duration // group.max.session.timeout.ms, 30 min
	InitialRebalanceDelay time.Duration // group.initial.rebalance.delay.ms (Kafka: 3 s)
	MaxSize               int           // group.max.size, unlimited

	// Groups of the consumer protocol.
	ClassicOnly       bool              // group.coordinator.rebalance.protocols is without "consumer"
	ConsumerSession   config.GroupTimes // group.consumer.session.timeout.ms, 45 s, in [45 s, 60 s]
	ConsumerInterval  config.GroupTimes // group.consumer.heartbeat.interval.ms, 5 s, in [5 s, 15 s]
	ConsumerMaxSize   int               // group.consumer.max.size, unlimited
	ConsumerAssignors []string          // group.consumer.assignors, uniform and range
	// group.consumer.migration.policy: bidirectional, upgrade, downgrade or disabled
	MigrationPolicy string

	// Broker returns the current settings, of which those of share groups are used. nil: defaults.
	Broker func() *config.Broker
	// EndOffsets asks the leaders for high watermarks, for the lag of share groups. It leaves out
	// those that it cannot learn. nil: lag is unknown.
	EndOffsets func(ctx context.Context, tps []metadata.TopicPartition) map[metadata.TopicPartition]int64

	// Committed offsets. OffsetsRetention is how long an empty group is kept with its offsets, and
	// RetentionCheckInterval how often that is looked at.
	OffsetMetadataMax      int           // offset.metadata.max.bytes, 4096
	CommitTimeout          time.Duration // offsets.commit.timeout.ms, 5 s
	OffsetsRetention       time.Duration // offsets.retention.minutes, 7 days
	RetentionCheckInterval time.Duration // offsets.retention.check.interval.ms, 10 min

	// Now is Postgres' time, by which offsets expire, as far as it is known. sure is false while
	// that clock or this broker's may be wrong: nothing expires then. nil: this broker's clock is
	// right.
	Now func() (now time.Time, sure bool)
	// Replaced returns true if other brokers own the shards by now although the image, which cannot
	// be renewed, does not say so. nil: never.
	Replaced   func() bool
	Logger     *slog.Logger          // may be nil
	Registerer prometheus.Registerer // may be nil
}

// A Coordinator answers the requests about groups of those shards that the image assigns to this
// broker. Its request methods take and return kmsg types, may block until the answer is known or
// ctx ends, and are safe for concurrent use. What they keep of a request they copy: its bytes may
// be a frame that is reused.
type Coordinator struct {
	cfg      Config
	settings settings
	log      *slog.Logger
	metrics  *metrics
	shell    *coordinator.Shell[*group, event, effect]
	commits  committer
	breaker  *breaker
	shares   completeStore // cfg.Store; nil: see asComplete

	ctx    context.Context // of the work outside of the shell; ends with Close
	cancel context.CancelFunc
	work   sync.WaitGroup
}

// New starts a coordinator that owns nothing until Apply. Close it.
func New(cfg Config) *Coordinator {
	cfg = cfg.withDefaults()
	policy := strings.ToLower(cfg.MigrationPolicy)
	c := &Coordinator{cfg: cfg, log: cfg.Logger, metrics: newMetrics(cfg.Registerer), settings: settings{
		classic: classicSettings{
			minSession:   cfg.MinSession,
			maxSession:   cfg.MaxSession,
			initialDelay: cfg.InitialRebalanceDelay,
			maxSize:      cfg.MaxSize,
		},
		consumer: consumerSettings{
			session:   cfg.ConsumerSession,
			maxSize:   cfg.ConsumerMaxSize,
			assignors: cfg.ConsumerAssignors,
		},
		broker:     cfg.Broker,
		upgrades:   !cfg.ClassicOnly && (policy == "bidirectional" || policy == "upgrade"),
		downgrades: policy == "bidirectional" || policy == "downgrade",
	}}

	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.shares = asComplete(cfg.Store)
	c.breaker = newBreaker(cfg.CommitTimeout)
	c.commits.c = c
	c.commits.sooner = make(chan struct{}, 1)

	c.shell = coordinator.New(coordinator.Config[*group, event, effect]{
		Self:         cfg.Self,
		Load:         c.load,
		New:          c.create,
		CarryOut:     func(s *shard, id string, e effect) { e.carryOut(c, s, id) },
		Tick:         tickEvent{},
		Ping:         c.ping,
		Concerns:     concernsGroups,
		ImageChanged: topicsEvent{},
		StateChanged: c.metrics.moved,
		PostgresTime: cfg.Now,
		Replaced:     cfg.Replaced,
		Panicked:     c.metrics.panics.Inc,
		WriteTimeout: cfg.CommitTimeout,
		Logger:       cfg.Logger,
	})
	c.work.Go(c.expire)
	return c
}

func (cfg Config) withDefaults() Config {
	const unlimited = 1<<31 - 1
	cfg.MinSession = cmp.Or(cfg.MinSession, 6*time.Second)
	cfg.MaxSession = cmp.Or(cfg.MaxSession, 30*time.Minute)
	cfg.MaxSize = cmp.Or(cfg.MaxSize, unlimited)

	cfg.ConsumerSession = orTimes(cfg.ConsumerSession, config.GroupTimes{Default: 45 * time.Second,
		Min: 45 * time.Second, Max: time.Minute})
	cfg.ConsumerInterval = orTimes(cfg.ConsumerInterval, config.GroupTimes{Default: 5 * time.Second,
		Min: 5 * time.Second, Max: 15 * time.Second})
	cfg.ConsumerMaxSize = cmp.Or(cfg.ConsumerMaxSize, unlimited)
	if len(cfg.ConsumerAssignors) == 0 {
		cfg.ConsumerAssignors = []string{"uniform", "range"}
	}
	cfg.MigrationPolicy = cmp.Or(cfg.MigrationPolicy, "bidirectional")

	cfg.OffsetMetadataMax = cmp.Or(cfg.OffsetMetadataMax, 4096)
	cfg.CommitTimeout = cmp.Or(cfg.CommitTimeout, 5*time.Second)
	cfg.OffsetsRetention = cmp.Or(cfg.OffsetsRetention, 7*24*time.Hour)
	cfg.RetentionCheckInterval = cmp.Or(cfg.RetentionCheckInterval, 10*time.Minute)
	if cfg.Broker == nil {
		defaults, _ := config.Examine(nil)
		cfg.Broker = func() *config.Broker { return defaults }
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return cfg
}

func orTimes(t, otherwise config.GroupTimes) config.GroupTimes {
	return config.GroupTimes{Default: cmp.Or(t.Default, otherwise.Default), Min: cmp.Or(t.Min, otherwise.Min),
		Max: cmp.Or(t.Max, otherwise.Max)}
}

// Close answers all requests with COORDINATOR_NOT_AVAILABLE, and returns when all goroutines have
// ended. Stop the server first.
func (c *Coordinator) Close() {
	c.cancel()
	c.shell.Close()
	c.work.Wait()
}

// Apply follows the metadata: which brokers own the shards, and which topics there are. It does not
// block. The publisher calls it with each new image.
func (c *Coordinator) Apply(image *metadata.Image) { c.shell.Apply(image) }

// load reads the groups of a shard, for coordinator.Config.
func (c *Coordinator) load(ctx context.Context, shard, epoch int32) (func(coordinator.Moment) map[string]*group,
	error) {
	states, err := c.cfg.Store.LoadShard(ctx, shard, epoch)
	return func(at coordinator.Moment) map[string]*group {
		groups := map[string]*group{}
		for _, state := range states {
			state.StateSince = c.shell.Clock().FromPostgres(state.StateSince)
			groups[state.GroupID] = restore(state, &c.settings, at)
		}
		return groups
	}, err
}

// restore makes a group of what a former coordinator has persisted.
func restore(state metadata.GroupState, s *settings, at coordinator.Moment) *group {
	if state.Consumer != nil && state.ProtocolType == shareType {
		return &group{restoreShare(state, s, at)}
	}
	if state.Consumer != nil {
		return &group{restoreConsumer(state, s, at.Image, at.Now)}
	}
	return &group{restoreClassic(state, s, at.Now)}
}

// create makes the group for an event whose group id is new, for coordinator.Config.
func (c *Coordinator) create(id string, e event, at coordinator.Moment) (*group, *kerr.Error) {
	g, err := e.create(&c.settings, id, at)
	if err != nil {
		return nil, err
	}
	return &group{g}, nil
}

// ping finds out whether Postgres is available. After a failure only a write proves that. Deleting
// no offsets is one: it locks the row of a shard, which may be any broker's.
func (c *Coordinator) ping(ctx context.Context) error {
	if !c.shell.Clock().Outage() && c.breaker.waited() == 0 {
		_, err := c.cfg.Store.FetchOffsets(ctx, "", []metadata.TopicPartition{})
		return err
	}

	var epoch int32
	if shards := c.cfg.Image().GroupShards; len(shards) > 0 {
		epoch = shards[0].Epoch
	}
	return c.breaker.probe(ctx, func(ctx context.Context) error {
		return c.cfg.Store.DeleteOffsets(ctx, 0, epoch, "", nil)
	})
}

// concernsGroups returns true if topics were created or deleted, or got more partitions, or if
// groups got other settings.
func concernsGroups(before, now *metadata.Image) bool {
	if before == nil || len(before.Topics) != len(now.Topics) ||
		!maps.EqualFunc(before.GroupConfigs, now.GroupConfigs, maps.Equal) {
		return true
	}

	for id, t := range now.Topics {
		old := before.Topics[id]

		// Images share the topics that have not changed.
		if old == t {
			continue
		}
		if old == nil || old.Name != t.Name || len(old.Partitions) != len(t.Partitions) {
			return true
		}
	}
	return false
}

// ask gives an event to a group, and waits for the answer. With ctx only the waiting ends: clients
// leave a group and close their connection at once.
func ask[T any](ctx context.Context, c *Coordinator, group string, e event, reply *coordinator.Reply[T]) (T,
	*kerr.Error) {
	c.shell.Send(group, e, reply)
	return reply.Wait(ctx)
}

// maxGroupID bounds the id of a group, in bytes: Postgres cannot index much longer ones.
const maxGroupID = 2000

func checkGroupID(group string) *kerr.Error {
	if group == "" || len(group) > maxGroupID {
		return kerr.InvalidGroupID
	}
	return nil
}

func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}
