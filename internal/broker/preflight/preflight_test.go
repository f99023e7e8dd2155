package preflight

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/objstore"
	"varve/internal/config"
	"varve/internal/store/postgres"
)

type preflightRig struct {
	*preflight
	t       *testing.T
	store   objstore.Bucket
	cluster uuid.UUID
	db      postgres.Identity
	onOpen  func() error // of the bucket
}

func newPreflightRig(t *testing.T) *preflightRig {
	t.Helper()
	t.Parallel()
	store, err := buckets.Open(t.Context(), "file://"+t.TempDir())
	r := &preflightRig{t: t, store: store, cluster: uuid.New(), onOpen: func() error { return nil }}
	r.must(err)
	r.preflight = newPreflight(Config{Settings: &config.Broker{}, Logger: slog.New(slog.DiscardHandler),
		ReadIdentity: func(context.Context, string) (postgres.Identity, error) { return r.db, nil }})
	r.bucket = bucket.New(bucket.Config{
		Open: func(context.Context) (objstore.Bucket, error) { return store, r.onOpen() }})
	return r
}

func (r *preflightRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *preflightRig) setOwner(restore uuid.UUID) {
	r.must(objstore.TakeOver(r.t.Context(), r.store, objstore.Owner{Cluster: r.cluster, Restore: restore}))
}

func (r *preflightRig) setDatabase(restore uuid.UUID) {
	r.db = postgres.Identity{Cluster: r.cluster, Restore: restore}
}

func (r *preflightRig) want(reason string, cause error) {
	r.t.Helper()
	if got, err := r.check(r.t.Context()); got != reason || !errors.Is(err, cause) {
		r.t.Fatalf("got %q, %v; want %q, %v", got, err, reason, cause)
	}
}

func (r *preflightRig) wantRefused(text string) {
	r.t.Helper()
	if got, err := r.check(r.t.Context()); got != "" || err == nil || !strings.Contains(err.Error(), text) {
		r.t.Fatalf("got %q, %v; want an error with %q", got, err, text)
	}
}

func TestPreflightWaitsThroughEachStepOfARestore(t *testing.T) {
	r := newPreflightRig(t)
	earlier, next := uuid.New(), uuid.New()
	r.setOwner(earlier)
	r.want(waitEmpty, nil)
	for _, dumped := range []uuid.UUID{uuid.Nil, earlier} {
		r.setDatabase(dumped)
		r.want(waitJoin, nil)
	}
	r.setOwner(next)
	r.db.Restoring = true
	r.want(waitRestoring, nil)
	r.setDatabase(next)
	r.want("", nil)
}

func TestPreflightJoinsAClusterThatWasJustCreated(t *testing.T) {
	r := newPreflightRig(t)
	r.onOpen = func() error {
		r.setDatabase(uuid.Nil)
		r.setOwner(uuid.Nil)
		return nil
	}
	r.want("", errCheckAgain)
	r.want("", nil)
}

func TestPreflightWithAnUnreachableBucket(t *testing.T) {
	r := newPreflightRig(t)
	r.onOpen = func() error { return objstore.ErrUnavailable }
	r.unreachableSince = time.Now().Add(time.Hour)
	r.want("", errCheckAgain)
	r.unreachableSince = time.Now().Add(-time.Hour)
	r.want("", nil)
	r.usedDir = "logs"
	r.want(waitBucket, objstore.ErrUnavailable)
}

func TestPreflightRefusesWhatNoRestoreFixes(t *testing.T) {
	r := newPreflightRig(t)
	r.usedDir = "logs"
	r.wantRefused("logs belongs to a cluster")

	r.usedDir = ""
	r.setDatabase(uuid.Nil)
	r.setOwner(uuid.New())
	r.wantRefused("with another metadata database")
}
