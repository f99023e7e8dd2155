package verify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"varve/backup"
	"varve/internal/bucket/buckets"
	"varve/internal/inventory"
	"varve/tiering"
)

// firstBackupGrace is how long a new cluster's first backup may take, beyond two intervals.
const firstBackupGrace = 10 * time.Second

// backup reads the newest backup of the metadata. Without it no segment is of use after a disaster.
func (v *Verification) backup(ctx context.Context, _ []Subject) (r inventory.Report, err error) {
	if len(v.Topics) > 0 {
		return ofNoTopic, nil
	}
	newest, err := backup.VerifyNewest(ctx, v.bucket)
	if errors.Is(err, backup.ErrNone) {
		return v.noBackup(ctx)
	}
	if _, unusable := errors.AsType[*backup.UnusableError](err); unusable {
		return inventory.Checked(), v.Note(Result{Backup: true, Problem: buckets.Explain(err).Error()})
	}
	if err != nil {
		return r, err
	}
	_, err = fmt.Fprintf(v.Out, "the newest backup of the metadata, of %s, is whole\n",
		newest.TakenAt.UTC().Format(time.RFC3339))
	return inventory.Checked(), err
}

// noBackup judges a bucket without backups: that is a problem if the brokers should have written one.
func (v *Verification) noBackup(ctx context.Context) (r inventory.Report, err error) {
	if v.Settings.BackupInterval == 0 {
		return inventory.Skipped("there is no backup of the metadata: varve.backup.interval.ms is 0"), nil
	}

	sessions, err := v.Store.Sessions(ctx)
	if err != nil {
		return r, err
	}
	owner, err := v.bucket.Stat(ctx, tiering.OwnerKey)
	if err != nil && !errors.Is(err, tiering.ErrNotFound) {
		return r, err
	}
	if err == nil && sessions.Now.Sub(owner.Modified) < 2*v.Settings.BackupInterval+firstBackupGrace {
		return inventory.Skipped("there is no backup of the metadata yet: the cluster is new"), nil
	}
	return inventory.Checked(), v.Note(Result{Backup: true, Problem: "the bucket has none, so a restore would fail: " +
		"look for `no backup of the metadata written` in the controller's log"})
}
