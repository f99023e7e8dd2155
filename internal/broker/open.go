package broker

import (
	"context"
	"fmt"
	"time"

	"varve/internal/base/logging"
	"varve/internal/broker/preflight"
	"varve/internal/store/postgres"
	"varve/membership"
	"varve/metadata"
)

// connect waits for Postgres, and opens b.store with sessions named application.
func (b *broker) connect(ctx context.Context, application string) error {
	// kafka-configs may change these settings at any time, so the store asks for them when it
	// needs them.
	unclean := func(overrides map[string]string) bool { return b.current().Topic(overrides).UncleanLeaderElection }
	undelete := func() time.Duration { return b.current().Undelete }
	minISR := func(overrides map[string]string) int { return int(b.current().Topic(overrides).MinInsyncReplicas) }

	return preflight.WithPostgres(ctx, b.log, func() (err error) {
		// preflight.WithPostgres repeats this function while Postgres is away. A store that is open already
		// is kept.
		if b.store == nil {
			b.store, err = postgres.Open(ctx, postgres.Config{URL: b.cfg.MetadataURL, Unclean: unclean,
				StandbyLag: b.cfg.MetadataStandbyLag, MinISR: minISR, Undelete: undelete,
				Application: application, Logger: b.logOf(logging.Metadata)})
		}
		if err == nil {
			err = b.store.CheckRights(ctx)
		}
		if err == nil {
			b.cluster, err = b.store.ClusterID(ctx)
		}
		if err == nil {
			b.owner.Cluster = b.cluster
			b.owner.Restore, err = b.store.RestoreID(ctx)
		}
		if err == nil && b.cfg.BucketURL == "" {
			err = requireNoBucket(ctx, b.store, metadata.BrokerID(b.cfg.NodeID))
		}
		return err
	})
}

// open finds this broker's id, connects to Postgres, and opens the log directories.
func (b *broker) open(ctx context.Context) error {
	if err := b.identifySelf(ctx); err != nil {
		return err
	}
	if err := b.connect(ctx, fmt.Sprintf("varve-%d", b.cfg.NodeID)); err != nil {
		return err
	}
	if err := b.openDirs(); err != nil {
		return err
	}
	b.clock = postgres.NewClock(ctx, b.store, b.logOf(logging.Metadata), b.reg)
	b.publisher = membership.NewPublisher(b.store, b.logOf(logging.Membership), b.reg)
	b.publisher.StandbyLag = b.cfg.MetadataStandbyLag
	b.publisher.Self = metadata.BrokerID(b.cfg.NodeID)

	b.recollect()
	return nil
}
