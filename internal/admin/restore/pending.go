package restore

import (
	"context"

	"varve/backup"
	"varve/internal/admin/health"
	"varve/internal/config/feature"
	"varve/internal/store/postgres"
	"varve/tiering"
)

// holdObjects has the restored cluster keep what the bucket has now, until an operator accepts the
// restore. It follows all steps that add segments.
func holdObjects(ctx context.Context, bucket tiering.Bucket, store *postgres.Store, report *Report) error {
	previous, err := backup.Previous(ctx, bucket)
	if err != nil {
		return err
	}
	if err := store.SetRestoredTo(ctx, report.MetadataOf); err != nil {
		return err
	}
	if report.Pending, err = store.HoldObjects(ctx, previous); err != nil {
		return err
	}
	im, err := store.Snapshot(ctx)
	if err != nil {
		return err
	}
	report.admitsOldBrokers = im.FeatureLevel() < feature.Enforced
	return nil
}

// sayPending says how the restore is accepted, or taken back.
func (report *Report) sayPending() {
	if report.admitsOldBrokers {
		report.say("start no broker of release 86d9cafb (0.2.0) or earlier before you have accepted the restore: " +
			"it deletes " +
			"objects regardless, and the cluster's feature level lets it in")
	} else {
		report.say("share groups that are newer than the backup begin as of its time: check their settings, and " +
			"start their consumers before you accept the restore")
	}
	report.say("%s", health.DescribePending(report.Pending))
}
