package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/admin/restore"
	"varve/internal/base/jobs"
	"varve/internal/base/textfmt"
	"varve/internal/base/vfs"
	"varve/internal/broker/preflight"
	"varve/internal/bucket/buckets"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/membership"
	"varve/metadata"
	"varve/tiering"
)

// Postgres may have lost commits that no broker remembers, but the bucket's newest backup does. A startCheck keeps
// a broker from starting then. If it could not read the bucket, it notes the version in the database, and a backupCheck
// keeps that backup the newest, and the objects that it names.
// See docs/internals/design/0007-forgetful-postgres.md.

// quickCheck is how long the bucket may delay the start of a broker that remembers the metadata.
const quickCheck = 2 * time.Second

// A startCheck compares the database with the bucket's newest backup before the broker starts.
type startCheck struct {
	settings *config.Broker
	log      *slog.Logger
	backup   *restore.Summary // nil: not read yet
	memory   *metadata.Image  // nil: none
	compared bool             // or the cluster's bucket has no backup
}

// isBehind is preflight.Config.IsBehind.
func (c *startCheck) isBehind(ctx context.Context) (bool, error) {
	if c.backup == nil && !c.read(ctx) {
		return false, nil
	}

	found, ok, err := c.backup.Compare(ctx, c.settings.MetadataURL)
	c.compared = err == nil
	if err != nil || !ok {
		return false, err
	}
	return found.Version < c.backup.Version && !c.writesBack(found.Version), nil
}

// noteIfUncompared is preflight.Config.BeforeStart. The broker's registration and elections will raise the version,
// perhaps past that of the backup.
func (c *startCheck) noteIfUncompared(ctx context.Context) error {
	if c.compared || c.settings.BucketURL == "" {
		return nil
	}
	err := preflight.WithPostgres(ctx, c.log, func() error {
		return postgres.NoteUncomparedStart(ctx, c.settings.MetadataURL)
	})
	if err != nil && ctx.Err() == nil { // the later steps have better words for a permission that is missing
		c.log.Warn("version of the metadata database not noted for the comparison with its backup", "error", err,
			"hint", "nothing to do, unless the database was brought back from a backup of Postgres")
	}
	return ctx.Err()
}

// read returns false if there is no backup to be had now. The broker starts without its bucket.
func (c *startCheck) read(ctx context.Context) bool {
	if c.settings.BucketURL == "" {
		return false
	}
	c.memory = readMemory(c.settings.LogDirs)
	timeout := preflight.BucketTimeout
	if c.memory != nil {
		timeout = quickCheck
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	bucket, err := buckets.OpenExisting(ctx, c.settings.BucketURL)
	if err != nil {
		return false
	}
	newest, err := restore.SummarizeNewest(ctx, bucket)
	if err == nil {
		c.backup = newest
	}
	if errors.Is(err, backup.ErrNone) {
		_, missing := bucket.Stat(ctx, tiering.OwnerKey) // a bucket that is not mounted has no backups either
		c.compared = missing == nil
	}
	return err == nil
}

// writesBack reports whether this broker remembers what the backup has beyond a database of that version.
func (c *startCheck) writesBack(version int64) bool {
	switch {
	case c.memory == nil || c.memory.ClusterID != c.backup.ClusterID || c.memory.Version <= version:
		return false
	case c.memory.Version >= c.backup.Version:
		return true
	}

	// The memory is written down a moment after a change, so after a crash it may be a little older than the backup.
	for text := range c.backup.Topics {
		id, _ := uuid.Parse(text)
		if c.memory.Topics[id] == nil {
			return false
		}
	}
	return true
}

// readMemory returns the latest metadata that these log directories remember, or nil. recollect logs the failures.
func readMemory(dirs []string) (latest *metadata.Image) {
	for _, dir := range dirs {
		data, err := vfs.OS().ReadFile(filepath.Join(dir, memoryName))
		if err != nil {
			continue
		}
		im, err := membership.ParseNotes(data)
		if err == nil && (latest == nil || im.Version > latest.Version) {
			latest = im
		}
	}
	return latest
}

// A behindError says that the database has lost commits which the bucket's newest backup has.
type behindError struct {
	history uuid.UUID          // of the database then
	ids     []metadata.TopicID // of the lost topics; may be empty
	names   []string
}

// isOver reports whether a broker that came late may have brought back what was lost.
func (e *behindError) isOver(im *metadata.Image) bool {
	if len(e.ids) == 0 {
		return im.History.ID != e.history
	}
	return !slices.ContainsFunc(e.ids, func(id metadata.TopicID) bool { return im.Topics[id] == nil })
}

func (e *behindError) Error() string {
	lost := "changes that the bucket's newest backup has"
	if len(e.names) > 0 {
		lost = fmt.Sprintf("topics that the bucket's newest backup has (%s)", textfmt.SomeNames(e.names))
	}
	return fmt.Sprintf("the metadata database has lost %s: stop all brokers, and %s", lost, preflight.JoinAdvice)
}

// A backupCheck has the result of checkDatabase. It is safe for concurrent use.
type backupCheck struct {
	passed atomic.Pointer[uuid.UUID]   // in this history of the database
	behind atomic.Pointer[behindError] // nil: no loss is known
}

// knownLoss returns what was found to be lost, and still is in im, or nil. The next restart of Postgres may wipe out
// the signs of it, so it is remembered.
func (c *backupCheck) knownLoss(im *metadata.Image) *behindError {
	if behind := c.behind.Load(); behind != nil && !behind.isOver(im) {
		return behind
	}
	return nil
}

func (c *backupCheck) hasPassed(im *metadata.Image) bool {
	passed := c.passed.Load()
	return passed != nil && *passed == im.History.ID && c.knownLoss(im) == nil &&
		len(postgres.UncomparedStarts(im)) == 0
}

// compareInterval is how often brokers try to make a comparison that one of them has left out at its start.
const compareInterval = 5 * time.Second

// compareAfterStart makes that comparison, so that every broker's health shows a loss, also without backups.
func (b *broker) compareAfterStart(ctx context.Context) error {
	if len(postgres.UncomparedStarts(b.publisher.Image())) == 0 {
		return nil
	}
	return b.checkBeforeDeletion(ctx)
}

// checkBeforeBackup returns why no backup may be written or deleted now.
func (b *broker) checkBeforeBackup(ctx context.Context) error {
	if err := b.checkBackupOwner(ctx); err != nil {
		return err
	}
	return b.checkDatabase(ctx)
}

// checkBeforeDeletion is gc.Collector.CheckDatabase.
func (b *broker) checkBeforeDeletion(ctx context.Context) error {
	if b.bucket == nil || b.backupCheck.hasPassed(b.publisher.Image()) {
		return nil
	}
	err := b.checkBeforeBackup(ctx) // the owner comes first: a bucket that is not mounted has no backups either
	if errors.Is(err, errLostCommits) {
		return fmt.Errorf("deletion %w: %w", jobs.ErrSkipped, err)
	}
	return err
}

// checkDatabase returns an error if the database is older than the bucket's newest backup, or if that cannot be found
// out now. It reads that backup once for each history of the database, and after a start without the comparison.
func (b *broker) checkDatabase(ctx context.Context) error {
	im := b.publisher.Image()
	if behind := b.backupCheck.knownLoss(im); behind != nil {
		return behind
	}
	if b.backupCheck.hasPassed(im) {
		return nil
	}

	starts := postgres.UncomparedStarts(im)
	newest, err := restore.SummarizeNewest(ctx, b.bucket)
	switch {
	case errors.Is(err, backup.ErrNone) && len(starts) > 0:
		// A bucket that is not mounted has no backups either, so the notes stay until there is one.
		_, err := b.bucket.Stat(ctx, tiering.OwnerKey)
		return err
	case errors.Is(err, backup.ErrNone):
	case err != nil && (ctx.Err() != nil || preflight.IsAway(err)):
		return err
	case err != nil:
		return nil // no restore could use a backup, so a new one hides nothing
	default:
		if err := b.compareWithBackup(ctx, newest, im); err != nil {
			return err
		}
	}

	if len(starts) > 0 {
		if err := postgres.ForgetUncomparedStarts(ctx, b.cfg.MetadataURL, starts); err != nil {
			return err
		}
	}
	b.backupCheck.behind.Store(nil)
	b.backupCheck.passed.Store(new(im.History.ID))
	return nil
}

// compareWithBackup returns an error if the database may lack commits of a backup. im was loaded before the call.
func (b *broker) compareWithBackup(ctx context.Context, newest *restore.Summary, im *metadata.Image) error {
	found, _, err := newest.Compare(ctx, b.cfg.MetadataURL)
	switch {
	case err != nil || !found.IsOlder():
		return err
	case found.Unsettled || im.Version > found.Version:
		return errLostCommits // the brokers may yet write them back
	}

	behind := &behindError{history: im.History.ID, ids: found.LostTopics}
	for _, id := range found.LostTopics {
		behind.names = append(behind.names, newest.Topics[id.String()])
	}
	b.backupCheck.behind.Store(behind)
	b.log.Error("ALARM: metadata database is older than its backup in the bucket", "error", behind,
		"hint", "no backup is written, and no garbage is deleted from the bucket until then")
	return behind
}
