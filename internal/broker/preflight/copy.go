package preflight

import (
	"context"
	"errors"
	"time"

	"varve/internal/admin/liveness"
	"varve/internal/broker/authconfig"
	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/replica/transport"
	"varve/tiering"
)

// CopyAdvice is the remedy for a copy of the database whose original still has brokers.
const CopyAdvice = "set varve.metadata.url as the running brokers have it. To move Postgres, stop all brokers, " +
	"dump the original, load that dump into an empty database, and start the brokers"

// CopyPage is the page of the manual that says how to move Postgres.
const CopyPage = "docs/maintain.md#move-or-upgrade-postgres"

// Why a broker waits on a copy.
const (
	waitCopy = "the metadata database is a copy or was left behind, and brokers of this cluster run with another: " +
		CopyAdvice + " (" + CopyPage + ")"
	waitLastStop = "the metadata database is a copy, and the original's brokers may still be writing to the bucket: " +
		"this broker starts when they have been silent for varve.shutdown.timeout.ms. What has changed since the " +
		"copy was made may be lost: to keep it, stop this broker, and dump the original again (" + CopyPage + ")"
)

// NewCopyCheck returns the check for a broker with these settings. It does not write to the bucket.
func NewCopyCheck(settings *config.Broker) liveness.CopyCheck {
	return liveness.CopyCheck{
		Read: func(ctx context.Context) (postgres.Usage, error) {
			return postgres.ReadUsage(ctx, settings.MetadataURL)
		},
		HeartbeatInterval: settings.BrokerHeartbeatInterval,
		Dialer: func() (transport.Dialer, error) {
			if settings.InterBroker == nil {
				return transport.Dialer{}, errors.New("no listener is for other brokers")
			}
			return authconfig.DialerAsBroker(settings)
		},
	}
}

// FindOriginal returns Config.FindOriginal for a broker with these settings.
func FindOriginal(settings *config.Broker) func(context.Context) (liveness.Finding, error) {
	check := NewCopyCheck(settings)
	if settings.BucketURL != "" {
		check.OpenBucket = func(ctx context.Context) (tiering.Bucket, error) {
			return buckets.OpenExisting(ctx, settings.BucketURL)
		}
	}
	return check.Run
}

// checkCopy is check for a database that has the cluster, and may be a copy of the one that the other brokers use.
func (p *preflight) checkCopy(ctx context.Context) (reason string, err error) {
	if p.cfg.FindOriginal == nil {
		return "", nil
	}
	var found liveness.Finding
	err = WithPostgres(ctx, p.cfg.Logger, func() (err error) {
		found, err = p.cfg.FindOriginal(ctx)
		return err
	})

	switch {
	case err != nil && p.originalSeen.IsZero():
		return "", ctx.Err() // the later steps have better words for a permission that is missing
	case err != nil:
		return waitCopy, err
	case found.Sign != "":
		p.originalSeen = time.Now()
		return waitCopy, errors.New(found.Sign)
	case !found.Responds && time.Since(p.originalSeen) < p.cfg.Settings.ShutdownTimeout:
		// A broker closes its listeners before it ships its logs and writes the last backup.
		return waitLastStop, nil
	}
	p.originalSeen = time.Time{}
	return "", nil
}
