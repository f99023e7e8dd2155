package backup_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// readOnly is a bucket to which each write fails the test.
type readOnly struct {
	tiering.Bucket
	t *testing.T
}

func (b readOnly) Put(_ context.Context, key string, _ io.ReaderAt, _ tiering.PutOptions) error {
	b.t.Errorf("%s is written", key)
	return errors.ErrUnsupported
}

func (b readOnly) Delete(_ context.Context, keys []string) error {
	b.t.Errorf("%q are deleted", keys)
	return errors.ErrUnsupported
}

// drill tries a restore, which may not write to the bucket.
func (r *rig) drill(t *testing.T) (backup.Outcome, error) {
	drill := backup.Drill{Bucket: readOnly{r.bucket, t}, Live: r.store, Logger: slog.New(slog.DiscardHandler),
		Scratch: func(ctx context.Context) (backup.Scratch, error) {
			schema, err := postgres.NewScratch(ctx, r.url)
			if err != nil {
				return nil, err
			}
			return scratch{postgres.Refill{URL: schema.URL}, schema}, nil
		}}
	return drill.Run(t.Context(), time.Now())
}

// TestADrillChangesNothing: a restore would take over a segment, and the sample finds a damaged
// one. The drill says both. The bucket and each row of the live database stay as they are.
func TestADrillChangesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	saved := r.addSegment(t, 0)
	r.save(t)
	late := r.addSegment(t, 1)
	for _, key := range []string{tiering.LogKey(&saved), tiering.LogKey(&late)} { // the sample has either
		buckettest.Rot(t, filepath.Join(r.dir, key))
	}
	before := contentsOf(t, r.url)

	out, err := r.drill(t)
	if err != nil || out.Adopted != 1 || out.Read != 1 || out.Took <= 0 || len(out.Findings) != 1 ||
		!strings.Contains(out.Findings[0], "cannot be read") {
		t.Errorf("%+v, %v", out, err)
	}

	if after := contentsOf(t, r.url); !maps.Equal(before, after) {
		t.Errorf("the database has\n%v\nand had\n%v", after, before)
	}
	r.wantNoScratch(t)
}

// TestADrillComparesWithTheLiveCluster: the cluster counts on a segment that neither the backup nor
// the bucket has. Only the live database tells that a restore would end too early.
func TestADrillComparesWithTheLiveCluster(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	r.addSegment(t, 0)
	r.save(t)
	lost := r.addSegment(t, 1)
	must(t, r.bucket.Delete(t.Context(), []string{tiering.LogKey(&lost), tiering.IdxKey(&lost)}))

	out, err := r.drill(t)
	const want = "the history ends at offset 1 after a restore, and at 2 in the bucket"
	if err != nil || out.Partitions != 1 || !strings.Contains(strings.Join(out.Findings, "\n"), want) {
		t.Errorf("%+v, %v", out, err)
	}
}

// TestADrillThatFallsBackFails: the newest backup is damaged, and the one before it lacks no record.
// A restore would still lose the topics, users and offsets in between.
func TestADrillThatFallsBackFails(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	r.save(t)
	r.addSegment(t, 0)
	r.save(t)
	indexes, err := filepath.Glob(filepath.Join(r.dir, "backup", "*"))
	must(t, err)
	buckettest.Rot(t, indexes[1])

	out, err := r.drill(t)
	if err != nil || out.Fallbacks != 1 || len(out.Findings) != 1 ||
		!strings.Contains(out.Findings[0], filepath.Base(indexes[1])) {
		t.Errorf("%+v, %v", out, err)
	}
}
