// Package share serves share consumers at the leaders of their partitions (Kafka's SharePartitionManager). It keeps
// their sessions, and is the shell around package delivery: it loads state, reads logs, runs timers, and carries out
// the machine's effects.
//
// The order of locks is Manager.sessions, Session.mu; and partition.mu, Manager.partitions. No I/O happens and no
// request is completed under any of them.
package share

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/fetch"
	"varve/internal/base/jobs"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/share/deadletter"
	"varve/internal/share/delivery"
	"varve/internal/share/persister"
	"varve/internal/share/sharestate"
	"varve/metadata"
	"varve/replica"
)

const (
	// idleTimeout is how long a partition stays loaded without a fetch, unless memory is short.
	idleTimeout = 5 * time.Minute
	// partitionBytes estimates a partition with its goroutine, and without its window.
	partitionBytes = 8 << 10
)

// Java's share consumer retries after this code, and fails after most others.
var errWindowMemory = kafkaerr.New(kerr.KafkaStorageError,
	"The broker's memory for share partitions is used up. Give it more, or add brokers.")

// Store keeps the state of share partitions. Implemented by persister.Persister.
type Store interface {
	Claim(ctx context.Context, key sharestate.Key, leaderEpoch int32, log persister.Log) (sharestate.State, error)
	Write(state sharestate.State, done func(error))
	Release(state sharestate.State)
	Reachable() bool
	Archiving(ctx context.Context, leader metadata.BrokerID) ([]sharestate.Key, error)
}

// Config of a Manager. All but Memory and Registerer are required.
type Config struct {
	Self        metadata.BrokerID
	Image       func() *metadata.Image               // without deleted topics
	Settings    func(group string) config.ShareGroup // changes only with the image
	MaxSessions func() int
	Partitions  *replica.Manager
	Fetcher     *fetch.Fetcher
	Store       Store
	// WriteDeadLetters is deadletter.Writer.Write.
	WriteDeadLetters func(ctx context.Context, key sharestate.Key, settings config.ShareGroup,
		ranges []sharestate.Range, read deadletter.Read) ([]sharestate.Range, error)
	Memory     memory.Budget
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Manager has a broker's share sessions and share partitions. Safe for concurrent use.
type Manager struct {
	cfg      Config
	metrics  *metrics
	running  sync.WaitGroup
	draining atomic.Bool
	scanned  atomic.Pointer[time.Time] // when loadArchiving last ran; nil: it is due
	warned   atomic.Pointer[time.Time]

	sessions struct {
		sync.Mutex
		all map[Member]*Session
	}
	partitions struct {
		sync.Mutex
		all    map[sharestate.Key]*partition
		closed bool
	}
}

// NewManager returns a Manager. Its Jobs have to run, and Close ends it.
func NewManager(cfg Config) *Manager {
	m := &Manager{cfg: cfg}
	m.sessions.all = map[Member]*Session{}
	m.partitions.all = map[sharestate.Key]*partition{}
	m.metrics = newMetrics(m)
	return m
}

// Drain says that the broker is about to close its connections. That is no fault of the members, so it does not
// count as a delivery of their records.
func (m *Manager) Drain() { m.draining.Store(true) }

// Close unloads all partitions, and waits for their goroutines.
func (m *Manager) Close() {
	m.partitions.Lock()
	m.partitions.closed = true
	m.partitions.Unlock()
	for _, p := range m.loaded() {
		p.close(kerr.NotLeaderForPartition)
	}
	m.running.Wait()
}

// LockDuration returns how long a group's members may hold records.
func (m *Manager) LockDuration(group string) time.Duration { return m.cfg.Settings(group).LockDuration }

// OnImage has all partitions look at their topics and settings again. It does not block.
func (m *Manager) OnImage(*metadata.Image) {
	for _, p := range m.loaded() {
		notify(p.wake)
	}
}

// Unload drops a partition whose row has changed. The next fetch loads it again.
func (m *Manager) Unload(key sharestate.Key) {
	if p := m.lookup(key.Group, key.TopicPartition); p != nil {
		p.close(sharestate.ErrFenced)
	}
}

// Jobs returns the Manager's periodic work.
func (m *Manager) Jobs() []jobs.Job {
	return []jobs.Job{
		{Name: "share-partitions", Every: 500 * time.Millisecond, RunOnce: m.sweep},
		{Name: "share-dead-letters", Every: time.Second, RunOnce: m.loadArchiving},
	}
}

// sweep unloads idle partitions, and tells the others whether Postgres can be reached.
func (m *Manager) sweep(context.Context) error {
	active := m.groupsWithSessions()
	for _, p := range m.loaded() {
		timeout := idleTimeout
		if m.cfg.Memory.ShareWindows.Free() < partitionBytes {
			timeout = time.Second
		}
		if !active[p.key.Group] {
			p.skipTrailingMarkers()
		}
		p.closeIfIdle(timeout)
		p.tick()
	}
	return nil
}

// Stats is the live figures of a share partition.
type Stats struct {
	delivery.Stats
	Redelivered   int64 // since the partition was loaded
	Lost          sharestate.Losses
	DeadLetterErr error // of the last attempt to write dead letters
}

// Stats returns the figures of a partition, or false if it is not loaded: then its row has them. It does not block.
func (m *Manager) Stats(key sharestate.Key) (Stats, bool) {
	if p := m.lookup(key.Group, key.TopicPartition); p != nil {
		return p.stats()
	}
	return Stats{}, false
}

// leader returns the replica of tp if this broker leads it.
func (m *Manager) leader(tp metadata.TopicPartition) (*replica.Partition, error) {
	if m.cfg.Image().Partition(tp) == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	r, err := m.cfg.Partitions.Partition(tp)
	if err == nil && (!r.Leading() || r.Replaced()) {
		return nil, kerr.NotLeaderForPartition
	}
	return r, replica.ClientError(err)
}

func (m *Manager) lookup(group string, tp metadata.TopicPartition) *partition {
	m.partitions.Lock()
	defer m.partitions.Unlock()
	return m.partitions.all[sharestate.Key{Group: group, TopicPartition: tp}]
}

func (m *Manager) loaded() []*partition {
	m.partitions.Lock()
	defer m.partitions.Unlock()
	return slices.Collect(maps.Values(m.partitions.all))
}

// open returns a partition that this broker leads. If it is new, it loads in the background.
func (m *Manager) open(key sharestate.Key) (*partition, error) {
	if p := m.lookup(key.Group, key.TopicPartition); p != nil && p.checkLeader() == nil {
		return p, nil
	}
	r, err := m.leader(key.TopicPartition)
	if err != nil {
		return nil, err
	}

	m.partitions.Lock()
	defer m.partitions.Unlock()
	switch p := m.partitions.all[key]; {
	case p != nil:
		return p, nil
	case m.partitions.closed:
		return nil, kerr.NotLeaderForPartition
	case m.cfg.Memory.ShareWindows.Free() < partitionBytes:
		return nil, errWindowMemory
	}
	p := newPartition(m, key, r)
	m.partitions.all[key] = p
	m.running.Go(p.run)
	return p, nil
}
