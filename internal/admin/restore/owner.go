package restore

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"varve/internal/admin/liveness"
	"varve/metadata"
)

// checkStopped refuses the restore while the cluster shows signs of life. brokers are those that
// are known from elsewhere than the bucket.
func (o Options) checkStopped(ctx context.Context, cluster uuid.UUID, brokers []*metadata.Broker) error {
	if o.TakeOver {
		return nil
	}
	sign, err := liveness.Check{Bucket: o.Bucket, Cluster: cluster, Brokers: brokers, Wait: o.Wait,
		BackupWait: o.BackupWait, Progress: o.Progress}.Run(ctx)
	if err != nil || sign == "" {
		return err
	}
	return fmt.Errorf("the cluster that has this bucket is still running: %s. Stop its brokers, also if they have "+
		"lost their Postgres. To get a copy beside it, give --clone; to only try a restore, --drill; to take the "+
		"bucket from it, --take-over", sign)
}
