package backup_test

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/tiering"
)

// hiddenOwner is a bucket that answers every request but that for its owner.
type hiddenOwner struct{ tiering.Bucket }

var errHidden = errors.New("no answer")

func (b hiddenOwner) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if key == tiering.OwnerKey {
		return nil, errHidden
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

func (b hiddenOwner) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	if key == tiering.OwnerKey {
		return tiering.ObjectInfo{}, errHidden
	}
	return b.Bucket.Stat(ctx, key)
}

// TestAReplacedClusterWritesNoBackup: a restore has taken the bucket over, and the old cluster
// cannot read who owns it. The next restore would take its checkpoint for the newest one.
func TestAReplacedClusterWritesNoBackup(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	owner := tiering.Owner{Cluster: uuid.New()}
	restored := tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()}
	must(t, tiering.TakeOver(t.Context(), r.bucket, restored))

	bucket := hiddenOwner{r.bucket}
	tier := tiering.New(tiering.Config{Owner: owner, Bucket: bucket})
	w := backup.New(backup.Config{Bucket: bucket, Source: r.store, ProveOwnership: tier.ProveOwnership,
		Now: func() (time.Time, bool) { return time.Now(), true }})
	if err := w.Save(t.Context()); !errors.Is(err, errHidden) {
		t.Errorf("Save: %v", err)
	}
	if written, err := filepath.Glob(filepath.Join(r.dir, "backup", "*")); err != nil || len(written) > 0 {
		t.Errorf("written: %v, %v", written, err)
	}
}
