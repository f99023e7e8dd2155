package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"varve/internal/base/jobs"
	"varve/internal/base/wait"
	"varve/metadata"
	"varve/tiering"
)

// ErrNotBackedUp is wrapped by the error of a broker that may have been the last to stop, and could write no backup.
var ErrNotBackedUp = errors.New("keep Postgres, because the bucket's backup of it may lack the last changes")

const (
	// firstBackupPause is the least time between two backups for which one broker's elections ask.
	firstBackupPause = 10 * time.Second
	lastBackupRetry  = 500 * time.Millisecond
)

// A firstBackup asks for a backup when this broker has become the controller. That continues the bucket's newest one,
// so it is a full one only if one is due anyway.
type firstBackup struct {
	controllerEpoch func() int64
	image           func() *metadata.Image
	status          func() (saved time.Time, failed bool) // backup.Writer.Status
	wake            func()
	now             func() time.Time

	limiter *rate.Limiter
	asked   int64 // in this epoch of the controller
}

func (b *broker) firstBackupJob() jobs.Job {
	f := &firstBackup{controllerEpoch: b.node.ControllerEpoch, image: b.publisher.Image, status: b.backups.Status,
		wake: b.backups.Wake, now: time.Now, limiter: rate.NewLimiter(rate.Every(firstBackupPause), 1)}
	return jobs.Job{Name: "first-backup", Every: 200 * time.Millisecond, Scope: jobs.Controller, RunOnce: f.runOnce}
}

func (f *firstBackup) runOnce(context.Context) error {
	// The writer ignores a request while it is not sure that the bucket is this cluster's.
	epoch := f.controllerEpoch()
	saved, failed := f.status()
	if epoch == f.asked && (!saved.IsZero() || failed) {
		return nil
	}

	// After a failover, brokers first write back what Postgres has forgotten.
	if f.image().History.Unsettled || !f.limiter.AllowN(f.now(), 1) {
		return nil
	}
	f.asked = epoch
	f.wake()
	return nil
}

// writeLastBackup writes a backup unless a broker stays that will. It tries until ctx ends, and then returns
// ErrNotBackedUp. REQUIRES: this broker serves no clients any more, and its jobs have ended.
//
// Brokers that stop together each write one. None could rely on another, which may be killed.
// Unless awaitBucket, it makes one attempt.
func (b *broker) writeLastBackup(ctx context.Context, awaitBucket bool) error {
	if b.backups == nil || jobs.IsManual(ctx) {
		return nil
	}

	var cause error
	for {
		err := b.backUpIfLast(ctx, awaitBucket)
		if err == nil {
			return nil
		}
		if cause == nil && awaitBucket {
			b.log.Info("the stop waits for a backup of the metadata", "reason", err,
				"hint", "SIGINT (Ctrl-C) ends the wait")
		}
		if cause == nil || ctx.Err() == nil { // the deadline hides the real cause
			cause = err
		}

		_, isReplaced := errors.AsType[*tiering.OwnerError](err)
		_, isBehind := errors.AsType[*behindError](err)
		if isReplaced || isBehind || !awaitBucket || !wait.Sleep(ctx, lastBackupRetry) {
			return fmt.Errorf("no last backup of the metadata written (%w); %w", cause, ErrNotBackedUp)
		}
	}
}

func (b *broker) backUpIfLast(ctx context.Context, awaitBucket bool) error {
	// A broker that is live after this one's last write has its own stop, or its next backup, still ahead.
	if err := b.publisher.Refresh(ctx); err != nil {
		return err
	}
	im := b.publisher.Image()
	for id, other := range im.Brokers {
		if im.Live(id) && (int32(id) != b.cfg.NodeID || other.Epoch != b.node.Epoch()) {
			return nil
		}
	}

	if !awaitBucket { // a store that hangs would hold the backup up until the deadline
		soon, cancel := context.WithTimeout(ctx, storeProbeTimeout)
		defer cancel()
		if err := b.tier.ProveOwnership(soon); err != nil {
			return err
		}
	}
	return b.backups.Flush(ctx)
}
