// Package shutdown passes the partitions of a stopping broker on, to other brokers or else to the bucket. See
// docs/internals/design/0017-shutdown.md.
package shutdown

import (
	"context"
	"log/slog"
	"time"

	"varve/commitlog"
	"varve/internal/bucket/drain"
	"varve/internal/config"
	"varve/internal/store/cluster"
	"varve/membership"
	"varve/metadata"
	"varve/replica"
)

// Store is what a stopping broker writes to Postgres. internal/store/cluster documents the methods.
type Store interface {
	MarkShutdown(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch) error
	ShrinkToLeader(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
		tps []metadata.TopicPartition) error
	Resign(ctx context.Context, r cluster.Resignation) ([]*metadata.Partition, error)
}

// Tier is what a stopping broker needs of tiering.Manager, which documents the methods.
type Tier interface {
	ShipTail(ctx context.Context) error
	ProveOwnership(ctx context.Context) error
	PauseShipping(ctx context.Context, tps []metadata.TopicPartition) drain.Results
	Evicted() bool
}

// Config of a Sequence. All fields are required. Publisher, Node and Partitions must run until its last step has ended.
type Config struct {
	Self       metadata.BrokerID
	Timeout    time.Duration         // varve.shutdown.timeout.ms
	Settings   func() *config.Broker // current, dynamic ones included
	HasBucket  bool
	Store      Store
	Tier       Tier
	Publisher  *membership.Publisher
	Node       *membership.Node
	Partitions *replica.Manager
	Dirs       []*commitlog.Dir
	// Probe finds out how another broker is. It returns within ctx.
	Probe  func(ctx context.Context, b *metadata.Broker) membership.Vital
	Logger *slog.Logger
}

// A Sequence is one stop of a broker. Its steps are HandOver, Drain and WarnOfLocalTopics, one after the other.
type Sequence struct {
	cfg           Config
	leaderAcked   map[*replica.Partition]int64 // end offsets of acks=1; set by HandOver
	isBucketAway  bool                         // it has not responded in time; set by HandOver
	hasLeftBucket bool                         // see HasLeftBucket
}

// New returns a Sequence that has taken no step yet.
func New(cfg Config) *Sequence { return &Sequence{cfg: cfg} }
