package buckets

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/bucket"
	"varve/internal/bucket/location"
	"varve/internal/bucket/objstore"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// FollowInterval is how often a broker reads where its bucket is.
const FollowInterval = 2 * time.Second

// probeTimeout bounds the check of a store.
const probeTimeout = 5 * FollowInterval

// A Follower keeps a broker's handle at the location that Postgres records. It is safe for concurrent use, but calls
// of RunOnce must not overlap.
type Follower struct {
	Store *postgres.Store
	Self  metadata.BrokerID
	Owner objstore.Owner
	Own   string // varve.bucket.url
	Log   *slog.Logger

	route    atomic.Pointer[Route]
	followed location.Record
}

// Load reads the location. It must precede all other calls.
func (f *Follower) Load(ctx context.Context) error {
	r, err := f.Store.BucketLocation(ctx)
	if err == nil {
		f.setRoute(RouteOf(r, f.Own))
	}
	return err
}

func (f *Follower) setRoute(route Route) {
	if old := f.route.Swap(&route); (old == nil || *old != route) && route.New == "" && route.Old != f.Own {
		f.Log.Warn("the bucket is not at varve.bucket.url", "to", route.Old,
			"hint", "set varve.bucket.url to this URL: without Postgres, nothing else knows it")
	}
}

// URL returns that of the store which serves reads.
func (f *Follower) URL() string { return f.route.Load().Read }

// Open is bucket.Config.Open.
func (f *Follower) Open(ctx context.Context) (objstore.Bucket, error) {
	return f.route.Load().Open(ctx, f.Store)
}

// RunOnce takes h to the current location, and reports that.
func (f *Follower) RunOnce(ctx context.Context, h *bucket.Handle) error {
	// A handle that has never connected may name a store that is gone.
	if !h.IsConnected() {
		if err := f.Load(ctx); err != nil {
			return err
		}
		if err := h.Connect(ctx); err != nil {
			return err
		}
	}

	r, err := f.Store.BucketLocation(ctx)
	switch {
	case err != nil || r.Version == f.followed.Version:
		return err
	case r.Version < f.followed.Version: // a failover has lost the change
		remembered := f.followed
		remembered.Version = r.Version
		return f.Store.SetBucketLocation(ctx, &remembered, false)
	}

	soon, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := Explain(f.follow(soon, h, r)); err != nil {
		return errors.Join(err, f.Store.ReportLocation(ctx, f.Self, r.Version, textfmt.OneLine(err)))
	}
	if err = f.Store.ReportLocation(ctx, f.Self, r.Version, ""); err == nil {
		f.followed = r
	}
	return err
}

func (f *Follower) follow(ctx context.Context, h *bucket.Handle, r location.Record) error {
	// Another broker may have adopted a copy before this one was registered.
	own := f.Own
	if !isKnown(r, own) {
		own = r.URL
	}
	if route := RouteOf(r, own); route != *f.route.Load() {
		driver, err := route.Open(ctx, f.Store)
		if err != nil {
			return err
		}
		h.Switch(driver)
		f.setRoute(route)
	}

	if r.Probe != "" {
		if err := PutAndCompare(ctx, h, r.Probe, nil, false); err != nil {
			return err
		}
	}
	if r.Phase == location.Checking {
		// A broker whose own URL has the target's address would use that one.
		r.Phase = location.Copying
		return f.checkTarget(ctx, RouteOf(r, own).New)
	}
	return nil
}

func (f *Follower) checkTarget(ctx context.Context, url string) error {
	target, err := Open(ctx, url)
	if err != nil {
		return err
	}
	owner, err := objstore.ReadOwner(ctx, target)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	if !strings.HasSuffix(owner, string(objstore.Incomplete)) {
		return errors.New("it sees another store at that address than the command does: add endpoint= to the " +
			"target's URL, or give it another prefix")
	}
	for _, step := range Check(ctx, target) {
		if step.Err != nil {
			return fmt.Errorf("%s: %w", step.What, step.Err)
		}
	}
	return nil
}
