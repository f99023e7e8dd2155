package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/logging"
	"varve/internal/broker/preflight"
	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/cost"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering"
)

// openBucket makes the broker's one handle of its bucket, if it has one.
func (b *broker) openBucket(ctx context.Context) error {
	if b.cfg.BucketURL == "" {
		return b.noteNoVersions(ctx, nil)
	}
	cfg := buckets.Config(b.cfg.BucketURL, b.cfg.BucketSourceURL)
	b.location = &buckets.Follower{Store: b.store, Self: metadata.BrokerID(b.cfg.NodeID), Owner: b.owner,
		Own: b.cfg.BucketURL, Log: b.log}
	if err := preflight.WithPostgres(ctx, b.log, func() error { return b.location.Load(ctx) }); err != nil {
		return err
	}
	cfg.Open = b.location.Open
	cfg.Verify = func(request context.Context, h *bucket.Handle) error { return b.claimBucket(request, ctx, h) }
	h, err := openSoon(ctx, b.log, cfg)
	if err == nil {
		b.meter = cost.NewMeter(time.Now())
		b.bucket = bucket.Of(tiering.Metered(h, b.reg, b.meter)).OwnedBy(b.owner, b.logOf(logging.Tiering))
	}
	return err
}

// claimBucket makes sure that a bucket is this cluster's, and logs what it cannot do. The check of a copy takes
// longer than any request, so it ends only with running.
func (b *broker) claimBucket(ctx, running context.Context, h *bucket.Handle) error {
	var clonedFrom uuid.UUID
	err := preflight.WithPostgres(ctx, b.log, func() (err error) {
		clonedFrom, err = b.store.ClonedFrom(ctx)
		return err
	})
	if err == nil {
		err = buckets.CheckSource(ctx, h, clonedFrom)
	}
	if err != nil {
		return buckets.Explain(err)
	}

	// An empty place belongs to nobody yet. Postgres decides which broker may claim one, so that
	// brokers with different settings do not claim two.
	var isNew bool
	checkListing := sync.OnceValue(func() error { return buckets.CheckListing(ctx, h) })
	choose := func(ctx context.Context) (chosen, claimed bool, err error) {
		// This comes before the claim, or the next start would pass. Report tells of other refusals.
		err = checkListing()
		if errors.Is(err, objstore.ErrUnordered) || preflight.IsAway(err) {
			return false, false, err
		}

		err = preflight.WithPostgres(ctx, b.log, func() error {
			chosen, claimed, err = b.store.ChooseBucket(ctx, metadata.BrokerID(b.cfg.NodeID))
			return err
		})
		isNew = isNew || chosen
		return chosen, claimed, err
	}

	if err = tiering.Claim(ctx, h, b.owner, choose); err == nil {
		err = b.location.Admit(running, h, isNew)
	}
	if err != nil {
		return fmt.Errorf("varve.bucket.url: %w", buckets.Explain(err))
	}

	// From now on a broker can choose another place only if it is the only live one.
	if err := preflight.WithPostgres(ctx, b.log, func() error { return b.store.ClaimBucket(ctx) }); err != nil {
		return err
	}
	buckets.Report(ctx, b.log, h)
	return b.noteNoVersions(ctx, h)
}

// noteNoVersions keeps the receipts of earlier releases complete in a cluster with a directory or without a bucket.
func (b *broker) noteNoVersions(ctx context.Context, in tiering.Bucket) error {
	if versioned, err := bucket.Of(in).SupportsVersions(ctx); versioned || err != nil {
		return err
	}
	return preflight.WithPostgres(ctx, b.log, func() error { return b.store.NoteNoVersions(ctx) })
}

// openSoon connects to a bucket. If its object store cannot be reached, the handle
// connects later, and the broker serves what is on its disks meanwhile. Any other failure is an error, because only
// the operator can fix it.
func openSoon(ctx context.Context, log *slog.Logger, cfg bucket.Config) (*bucket.Handle, error) {
	open := cfg.Open
	cfg.Open = func(ctx context.Context) (tiering.Bucket, error) {
		driver, err := open(ctx)
		return driver, buckets.Explain(err)
	}
	h := bucket.New(cfg)
	soon, cancel := context.WithTimeout(ctx, preflight.BucketTimeout)
	defer cancel()

	switch err := buckets.Explain(h.Connect(soon)); {
	case err == nil:
	case ctx.Err() != nil, errors.Is(err, tiering.ErrNoCredentials), errors.Is(err, buckets.ErrCopy),
		soon.Err() == nil && !preflight.IsAway(err):
		return nil, err
	default:
		log.Warn("object store not reachable: starting without it", "error", err,
			"hint", "uploads, and reads of what is only in the bucket, wait until it is back")
	}
	return h, nil
}
