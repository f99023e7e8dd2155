package restore

import (
	"context"
	"errors"
	"fmt"

	"varve/backup"
	"varve/internal/base/textfmt"
	"varve/internal/bucket"
	"varve/internal/bucket/objstore"
	"varve/internal/inventory"
)

// explainHidden returns err, unless that is backup.ErrNone and b has backups as noncurrent versions. The result then
// names those, and is not ErrNone. It also returns err if versions cannot be listed.
func explainHidden(ctx context.Context, b objstore.Bucket, err error) error {
	if !errors.Is(err, backup.ErrNone) {
		return err
	}

	versions, _ := objstore.Versions(ctx, bucket.Of(b), inventory.BackupPrefix)
	hidden, newest := map[string]bool{}, ""
	for _, v := range versions {
		if !v.Current {
			hidden[v.Key] = true
			newest = max(newest, v.Key)
		}
	}
	if len(hidden) == 0 {
		return err
	}

	return fmt.Errorf("the bucket has no current backup of the metadata, but delete markers hide %s, the newest "+
		"being %s: bring the deleted objects back, and repeat the command (docs/disaster-recovery.md#deleted-objects)",
		textfmt.Count(len(hidden), "backup"), newest)
}
