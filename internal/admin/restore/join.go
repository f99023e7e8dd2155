package restore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// prepareJoin returns the cluster of the database, or why that cannot be joined with the
// bucket. It changes only the schema of the database.
func (o Options) prepareJoin(ctx context.Context) (uuid.UUID, error) {
	// join meets the damaged backups again, and names them.
	own, later, err := o.compareStates(ctx, slog.New(slog.DiscardHandler))
	if err != nil {
		return uuid.Nil, err
	}
	brokers, err := postgres.ReadRevivalBrokers(ctx, o.MetadataURL)
	if err != nil {
		return uuid.Nil, err
	}
	if err := o.checkStopped(ctx, own.ClusterID, slices.Collect(maps.Values(brokers))); err != nil {
		return uuid.Nil, err
	}

	of, replaced := own.UsedAt, time.Time{}
	if later != nil {
		of = later.TakenAt
	}
	if later != nil && !own.GivenUp {
		replaced = own.UsedAt
	}
	if err := o.approve(ctx, own.ClusterID, of, replaced); err != nil {
		return uuid.Nil, err
	}
	return own.ClusterID, postgres.PrepareRevival(ctx, o.MetadataURL, o.Log)
}

// compareStates describes the database, and returns the backup in the bucket that is to replace its
// state. later is nil if there is none. The error may say why the two must not be joined.
func (o Options) compareStates(ctx context.Context, log *slog.Logger) (own postgres.Revival,
	later *backup.Checkpoint, err error) {
	if own, err = postgres.ReadRevival(ctx, o.MetadataURL); err != nil {
		return own, nil, err
	}
	if err := checkRevival(ctx, o.Bucket, own); err != nil {
		return own, nil, err
	}
	if o.KeepDatabase && own.GivenUp {
		return own, nil, errors.New("an earlier restore has given up the state of this database: leave out " +
			"--keep-database, or load your backup of Postgres into an empty database again")
	}
	if o.KeepDatabase {
		return own, nil, nil
	}

	// The backup in the bucket is read as a whole before the database gives up anything for it.
	c, err := backup.NewestWhole(ctx, o.Bucket, log)
	if err != nil {
		return own, nil, err
	}
	lacksCommits, err := o.lacksCommitsOf(ctx, c)
	switch {
	case err != nil:
		return own, nil, err
	case lacksCommits || isLater(c, own):
		return own, c, postgres.CheckCopy(c.Schema)
	case own.GivenUp:
		return own, nil, errors.New("an earlier restore has given up the state of this database, and the bucket has " +
			"no backup of its cluster any more: load your backup of Postgres into an empty database again")
	}
	return own, nil, nil
}

// lacksCommitsOf reports whether the database has lost commits of c, which may be nil. If brokers have gone on with
// such a database, its version is the higher one.
func (o Options) lacksCommitsOf(ctx context.Context, c *backup.Checkpoint) (bool, error) {
	if c == nil {
		return false, nil
	}
	summary, err := summarize(ctx, o.Bucket, c)
	if err != nil {
		return false, err
	}
	found, _, err := summary.Compare(ctx, o.MetadataURL)
	return found.IsOlder(), err
}

// join follows prepareJoin on the database, which somebody has brought back from a backup of
// Postgres. That has the later one of two states afterwards: its own, or that of the newest backup
// in the bucket. The segments of the bucket have yet to be added. join notes in report which state
// it is.
func (o Options) join(ctx context.Context, report *Report) error {
	own, c, err := o.compareStates(ctx, o.Log)
	if err != nil {
		return err
	}
	outdated := c != nil
	if err := postgres.AdoptRevival(ctx, o.MetadataURL, outdated); err != nil {
		return err
	}

	if !outdated {
		origin := ": the database keeps it, for the bucket has no later backup"
		if o.KeepDatabase {
			origin = ": the database keeps it, because of --keep-database"
		}
		report.addMetadata(own.ClusterID, own.UsedAt, origin)
		return nil
	}
	c, err = backup.Rebuild(ctx, o.Bucket, postgres.Refill{URL: o.MetadataURL, Logger: o.Log, Unfinished: true},
		c.TakenAt, o.Log)
	if err != nil {
		return err
	}
	report.checkpoint = c
	origin := ", from the bucket"
	if !own.GivenUp { // otherwise the database no longer tells its time
		origin += ": the database was of " + textfmt.UTC(own.UsedAt)
	}
	report.addMetadata(c.ClusterID, c.TakenAt, origin)

	if !own.GivenUp && own.UsedAt.After(c.TakenAt) {
		report.say("WARNING: brokers have used the older database after this backup. Group offsets, users and ACLs " +
			"that were changed in it are given up, and topics may have its older settings: check those, above all " +
			"retention.ms, before you accept the restore")
	}
	return nil
}

// checkRevival returns why a database must not be joined with a bucket.
func checkRevival(ctx context.Context, bucket tiering.Bucket, own postgres.Revival) error {
	if own.Sessions > 0 {
		return fmt.Errorf("%d brokers use this database, or did until a moment ago: stop them, and repeat the command "+
			"after broker.session.timeout.ms", own.Sessions)
	}

	is, err := buckets.BelongsTo(ctx, bucket, own.ClusterID)
	if err != nil {
		return err
	}
	if !is {
		return fmt.Errorf("the database is that of cluster %s, and the bucket is not (see its object %s): check both "+
			"URLs", own.ClusterID, tiering.OwnerKey)
	}
	return buckets.CheckSource(ctx, bucket, own.ClonedFrom)
}

// isLater returns true if the backup c in the bucket has a later state than a database. c may be
// nil. Commits of offsets do not raise the version of the metadata, so the time decides between
// equal versions.
func isLater(c *backup.Checkpoint, own postgres.Revival) bool {
	if c == nil || c.ClusterID != own.ClusterID {
		return false
	}
	if own.GivenUp {
		return true
	}
	if int64(c.Version) != own.Version {
		return int64(c.Version) > own.Version
	}
	return c.TakenAt.After(own.UsedAt)
}
