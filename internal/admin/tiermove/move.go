// Package tiermove takes a running cluster's bucket to another store (docs/internals/design/0021-bucket-moves.md).
package tiermove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/internal/base/textfmt"
	"varve/internal/base/wait"
	"varve/internal/bucket"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/location"
	"varve/internal/bucket/objstore"
	"varve/internal/config"
	"varve/internal/store/postgres"
)

// Options say where to move.
type Options struct {
	Store    *postgres.Store
	Settings *config.Broker
	Target   string // a bucket's URL
	MaxRate  int    // bytes a second that are read from the old store; 0: no limit

	Say   func(sentence string)
	Added func(bytes int64) // counts towards Plan.Left
}

// A Move has opened both stores. Its methods must be called one at a time.
type Move struct {
	Options
	record   location.Record
	owner    objstore.Owner
	from, to *bucket.Handle // nil if the cluster is at the target already

	id         uuid.UUID // holds the lease
	checkpoint location.Checkpoint
	limit      *rate.Limiter
	reclassed  atomic.Int64
}

// Prepare returns a Move, or why there can be none. It changes nothing.
func Prepare(ctx context.Context, o Options) (*Move, error) {
	m := &Move{Options: o, id: uuid.New(), limit: rate.NewLimiter(rate.Limit(o.MaxRate), o.MaxRate)}
	_, err := buckets.ParseURL(o.Target)
	if err == nil {
		m.owner, err = buckets.OwnerOf(ctx, o.Store)
	}
	if err == nil {
		m.record, err = o.Store.BucketLocation(ctx)
	}

	switch r, address := m.record, buckets.AddressOf(o.Target); {
	case err != nil:
		return nil, err
	case r.Version == 0:
		return nil, errors.New("no bucket is recorded for this cluster: start a broker with varve.bucket.url first")
	case r.Phase != location.Settled && address != buckets.AddressOf(r.Target):
		return nil, fmt.Errorf("the bucket is moving to %s: finish that move, or end it with --cancel", r.Target)
	case slices.Contains(r.Addresses, address):
		return m, nil
	}

	// An address that no broker has proven may be that of a copy.
	old := m.record.URL
	if slices.Contains(m.record.Addresses, buckets.AddressOf(o.Settings.BucketURL)) {
		old = o.Settings.BucketURL
	}
	if buckets.CheckApart(old, o.Target) != nil {
		return nil, errors.New("the target and the bucket overlap: give another bucket, or a prefix beside the old one")
	}
	m.from, m.to = bucket.New(buckets.Config(old, "")), bucket.New(buckets.Config(o.Target, ""))
	return m, nil
}

// Run goes on from where the last one ended. When it returns nil, no broker needs the old store.
func (m *Move) Run(ctx context.Context) error {
	return m.withLease(ctx, func(ctx context.Context) error {
		steps := []func(context.Context) error{m.begin, m.check, m.copyAll, m.settle}
		done := slices.Index([]location.Phase{location.Settled, location.Checking, location.Copying, location.Switched},
			m.record.Phase)
		if m.from == nil {
			done = len(steps)
		}
		for _, step := range append(steps[done:], m.awaitBrokers, m.Store.RevisitTables) {
			if err := step(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// Reclassed returns how many objects Run has stored in the default class, because the target lacks theirs.
func (m *Move) Reclassed() int64 { return m.reclassed.Load() }

func (m *Move) begin(ctx context.Context) error {
	if err := m.checkTarget(ctx); err != nil {
		return err
	}
	if same, err := buckets.IsSameStore(ctx, m.from, m.to); same || err != nil {
		return cmp.Or(err, errors.New("the target is the same store at another address: nothing needs to move. "+
			"Change varve.bucket.url, and restart the brokers one at a time"))
	}
	if err := objstore.SetMark(ctx, m.to, m.owner, objstore.Incomplete); err != nil {
		return err
	}
	if err := m.save(ctx, location.Checkpoint{}); err != nil {
		return err
	}
	return m.enter(ctx, location.Checking)
}

// checkTarget accepts an empty place, and an earlier copy of this bucket.
func (m *Move) checkTarget(ctx context.Context) error {
	owner, err := objstore.ReadOwner(ctx, m.to)
	if !errors.Is(err, objstore.ErrNotFound) {
		if err == nil && objstore.WithoutMark(owner) != m.owner.String() {
			err = fmt.Errorf("the target belongs to cluster %q: give an empty bucket or prefix", owner)
		}
		return err
	}
	var found string
	err = m.to.List(ctx, "", "", func(o objstore.ObjectInfo) bool { found = o.Key; return found == "" })
	if err == nil && found != "" {
		err = fmt.Errorf("the target has the object %q: give an empty bucket or prefix", found)
	}
	return err
}

func (m *Move) check(ctx context.Context) error {
	if err := m.awaitBrokers(ctx); err != nil {
		return errors.Join(err, m.enter(ctx, location.Settled))
	}
	return m.enter(ctx, location.Copying)
}

func (m *Move) copyAll(ctx context.Context) error {
	if err := m.awaitBrokers(ctx); err != nil {
		return err
	}
	m.Say("brokers write to both stores; copying and verifying the objects")
	if err := m.walk(ctx, true); err != nil {
		return err
	}

	// Writers prove their ownership after each upload. So one that has missed the move fails from here on, and the
	// last comparison finds what it has stored.
	m.Say("comparing the listings")
	if err := m.mark(ctx, m.to, objstore.Unmarked); err != nil {
		return err
	}
	if err := m.mark(ctx, m.from, objstore.MovedAway); err != nil {
		return err
	}
	if err := m.walk(ctx, false); err != nil {
		return err
	}
	return m.enter(ctx, location.Switched)
}

func (m *Move) settle(ctx context.Context) error {
	if err := m.awaitBrokers(ctx); err != nil {
		return err
	}
	r, address := m.record, buckets.AddressOf(m.Target)
	m.record = location.Record{Version: r.Version, URL: r.Target, Addresses: []string{address},
		Former: slices.DeleteFunc(append(r.Former, r.Addresses...), func(a string) bool { return a == address })}
	return m.Store.SetBucketLocation(ctx, &m.record, false)
}

// Cancel leaves the cluster in the old store. The target may be down, and keeps what was copied.
func (m *Move) Cancel(ctx context.Context) error {
	if m.record.Phase == location.Settled {
		return errors.New("no move is under way")
	}
	return m.withLease(ctx, func(ctx context.Context) error {
		if m.record.Phase == location.Switched {
			if err := cmp.Or(m.enter(ctx, location.Copying), m.awaitBrokers(ctx)); err != nil {
				return err
			}
		}
		if err := m.mark(ctx, m.from, objstore.Unmarked); err != nil {
			return err
		}
		if err := m.mark(ctx, m.to, objstore.Incomplete); err != nil {
			m.Say("the target could not be marked as incomplete, so never restore from it: " + textfmt.OneLine(err))
		}
		return cmp.Or(m.enter(ctx, location.Settled), m.awaitBrokers(ctx))
	})
}

// Adopt makes the target the bucket as it is, for a cluster whose store is lost and whose brokers are stopped.
func (m *Move) Adopt(ctx context.Context) error {
	if live, err := m.Store.LocationReports(ctx); err != nil || len(live) > 0 {
		return cmp.Or(err, errors.New("brokers are running: stop them all first"))
	}
	if m.to == nil {
		return nil
	}
	if err := m.mark(ctx, m.to, objstore.Unmarked); err != nil {
		return err
	}
	return buckets.Adopt(ctx, m.Store, m.record, m.Target)
}

// markOf fails if b is not the cluster's, as after a restore.
func (m *Move) markOf(ctx context.Context, b objstore.Bucket) (objstore.Mark, error) {
	text, err := objstore.ReadOwner(ctx, b)
	owner := objstore.WithoutMark(text)
	if err == nil && owner != m.owner.String() {
		err = &objstore.OwnerError{Owner: owner, Self: m.owner.String()}
	}
	return objstore.Mark(text[len(owner):]), err
}

func (m *Move) mark(ctx context.Context, b objstore.Bucket, mark objstore.Mark) error {
	if _, err := m.markOf(ctx, b); err != nil {
		return err
	}
	return objstore.SetMark(ctx, b, m.owner, mark)
}

func (m *Move) enter(ctx context.Context, phase location.Phase) error {
	if m.record.Phase, m.record.Target = phase, ""; phase != location.Settled {
		m.record.Target = buckets.WithoutUser(m.Target)
	}
	return m.Store.SetBucketLocation(ctx, &m.record, false)
}

// awaitBrokers returns when all live brokers follow the record.
func (m *Move) awaitBrokers(ctx context.Context) (problem error) {
	for range time.Minute / pollInterval {
		reports, err := m.Store.LocationReports(ctx)
		if err != nil {
			return err
		}
		problem = nil
		for id, report := range reports {
			if report == nil {
				problem = fmt.Errorf("broker %d does not respond: see its log, and repeat the command", id)
			} else if *report != "" {
				return fmt.Errorf("broker %d cannot use the store: %s", id, *report)
			}
		}
		if problem == nil {
			break
		}
		wait.Sleep(ctx, pollInterval)
	}
	return problem
}
