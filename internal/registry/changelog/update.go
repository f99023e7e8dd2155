package changelog

import (
	"cmp"
	"context"
	"errors"
	"time"

	"varve/internal/registry/catalog"
	"varve/internal/registry/changelog/logstore"
	"varve/tiering"
)

const (
	updateTimeout = 20 * time.Second
	// abandonedAfter is how long a pending entry is left to its writer. Completing it earlier only wastes a PUT.
	abandonedAfter = time.Second
	pollInterval   = 5 * time.Millisecond // while another broker's entry is pending
	gracePeriod    = 3 * time.Second      // of a write whose caller is gone
	maxBurst       = 250 * time.Millisecond
	// ownerLease is how long a read of the bucket's owner counts. Restores of other versions rely on it.
	ownerLease = 250 * time.Millisecond
)

// Decide returns the changes of a request. nextID returns an id that was never used in a context.
type Decide = func(s *catalog.State, nextID func(context string) (int32, error)) ([]catalog.Change, error)

// Update calls decide with the current state, again if another broker writes first, and stores its changes
// atomically. When it returns nil they are in Postgres, in the bucket and in State. An error of decide is returned as
// it is. After any other error the changes may still take effect, but not after those of a later Update.
func (l *Log) Update(ctx context.Context, decide Decide) error {
	ctx, cancel := context.WithTimeout(ctx, updateTimeout)
	defer cancel()
	if err := l.writing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.writing.Release(1)
	l.yield(ctx)

	for {
		head, err := l.prepare(ctx)
		if err != nil {
			return err
		}
		v := l.view.Load()
		changes, err := decide(v.state, v.idCounter())
		if err != nil || len(changes) == 0 {
			return err
		}

		e := entry{position: position{Epoch: v.Epoch, Seq: v.Seq + 1}, base: v.base, changes: changes}
		if f := changes[0].Floor; f != nil { // in this form it outlasts a superseded entry, and a downgrade
			e.floors = map[string]int32{f.Context: f.ID}
		}
		if e.Epoch == 0 { // the first entry; that of an earlier history may still be on its way to the bucket
			e.Epoch = max(head.SettledAt.UnixMilli(), 1)
		}
		if done, err := l.write(ctx, head, e); done || err != nil {
			return err
		}
	}
}

// yield pauses after a burst of writes. Other brokers poll for their turn, and would never get it during an import.
func (l *Log) yield(ctx context.Context) {
	switch {
	case time.Since(l.wrote) > 2*pollInterval:
		l.yielded = time.Now()
	case time.Since(l.yielded) > maxBurst:
		pause(ctx, 3*pollInterval)
		l.yielded = time.Now()
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func (l *Log) lockAndPrepare(ctx context.Context) (logstore.Head, error) {
	if err := l.writing.Acquire(ctx, 1); err != nil {
		return logstore.Head{}, err
	}
	defer l.writing.Release(1)
	return l.prepare(ctx)
}

// prepare returns a head to append to: the log is recovered, no entry is pending, and the view has all.
func (l *Log) prepare(ctx context.Context) (logstore.Head, error) {
	for {
		head, lost, err := l.head(ctx)
		switch {
		case err != nil:
		case l.evicted():
			err = errEvicted
		case head.HasBucket && l.cfg.Bucket == nil:
			err = errNoBucket
		case lost:
			err = l.recover(ctx, head)
		case !l.isCompared(head):
			err = l.compare(ctx, head)
		case isAbandoned(head):
			err = l.complete(ctx, head.Last)
		case head.Last != head.Published:
			pause(ctx, pollInterval)
		default:
			return head, l.advance(ctx, head.Published)
		}
		if err != nil {
			return head, err
		}
	}
}

func isAbandoned(head logstore.Head) bool {
	return head.Last != head.Published && head.Now.Sub(head.AppendedAt).Abs() > abandonedAfter
}

// write appends and publishes e. It returns false if the head has changed.
func (l *Log) write(ctx context.Context, head logstore.Head, e entry) (bool, error) {
	row, err := e.encode()
	if err != nil {
		return false, err
	}
	// A pending entry blocks the writers of all brokers, so a client that disconnects must not leave one.
	ctx, cancel := withGracePeriod(ctx)
	defer cancel()
	appended, err := l.cfg.Store.Append(ctx, head, &row)
	if appended {
		err = l.publish(ctx, row)
		l.wrote = time.Now()
	}
	if err != nil {
		l.idle.Store(false) // the job completes the entry
	}
	return appended, err
}

// withGracePeriod returns a context with the deadline of parent, that outlasts its cancellation by gracePeriod.
func withGracePeriod(parent context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := parent.Deadline()
	if !ok { // the job, which only a shutdown cancels
		return parent, func() {}
	}
	ctx, cancel := context.WithDeadline(context.WithoutCancel(parent), deadline)
	stop := context.AfterFunc(parent, func() {
		pause(ctx, gracePeriod)
		cancel()
	})
	return ctx, func() { stop(); cancel() }
}

// complete publishes an entry whose writer has failed.
func (l *Log) complete(ctx context.Context, p position) error {
	row, err := readRow(ctx, l.cfg.Store, p)
	if err != nil {
		return err
	}
	return l.publish(ctx, row)
}

func (l *Log) publish(ctx context.Context, row logstore.Row) error {
	if l.cfg.Bucket != nil {
		if err := l.putAsOwner(ctx, row); err != nil {
			return err
		}
	}
	published, err := l.cfg.Store.Publish(ctx, row.Position)
	if err != nil {
		return err
	}
	if !published {
		return errFailover
	}
	return l.advance(ctx, row.Position)
}

// putAsOwner returns nil only if every restore finds the object. The owner is read during the PUT, to save a round
// trip, and once more if the PUT has outlasted that read's lease.
func (l *Log) putAsOwner(ctx context.Context, row logstore.Row) error {
	began := time.Now()
	proof := make(chan error, 1)
	go func() { proof <- l.proveOwnership(ctx) }()
	err := put(ctx, l.cfg.Bucket, row)
	inTime := time.Since(began) < ownerLease
	if err = cmp.Or(<-proof, err); err != nil || inTime {
		return err
	}
	return l.proveOwnership(ctx)
}

// AwaitWriters waits until brokers can acknowledge no further PUT, or ctx ends. A restore calls it before Fetch, with
// the time at which it had taken the bucket.
func AwaitWriters(ctx context.Context, takenOver time.Time) {
	pause(ctx, ownerLease+ownerLease/5-time.Since(takenOver)) // clocks differ in speed
}

func (l *Log) proveOwnership(ctx context.Context) error {
	if l.cfg.Owner == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := l.cfg.Owner.ProveOwnership(ctx)
	if _, taken := errors.AsType[*tiering.OwnerError](err); taken {
		l.compareAgain()
	}
	return err
}

func (l *Log) evicted() bool {
	evicted := l.cfg.Owner != nil && l.cfg.Owner.Evicted()
	if evicted {
		l.compareAgain()
	}
	return evicted
}

// compareAgain prepares for getting the bucket back from a restored cluster, with that one's entries.
func (l *Log) compareAgain() {
	l.compared.Store(0)
	l.idle.Store(false)
}
