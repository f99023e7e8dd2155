package objstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"
)

// Ownership follows whether a bucket is still this cluster's. It is safe for concurrent use.
type Ownership struct {
	bucket  Bucket
	owner   Owner // the zero value: nobody takes the bucket over
	log     *slog.Logger
	evicted atomic.Bool
	proofs  proofs
}

// NewOwnership returns the Ownership of the cluster owner. It asks the store nothing yet.
func NewOwnership(b Bucket, owner Owner, log *slog.Logger) *Ownership {
	return &Ownership{bucket: b, owner: owner, log: log, proofs: proofs{turn: make(chan struct{}, 1)}}
}

// Evicted reports whether the store has last said that the bucket belongs to another cluster.
func (o *Ownership) Evicted() bool { return o.evicted.Load() }

// Unproven reports whether the last check has failed, or has found another owner.
func (o *Ownership) Unproven() bool { return o.proofs.doubted.Load() || o.evicted.Load() }

// Confirm reads the owner of the bucket, and notes and logs a change. It returns true if
// this cluster may write in the bucket, and delete there. It may not once a copy of it was restored
// from the bucket, with another metadata database: that one goes on from what it has found, and
// needs all of it.
//
// A store that does not answer has not changed hands as far as is known. Uploads then need a proof
// before they begin.
func (o *Ownership) Confirm(ctx context.Context) bool {
	if o.owner == (Owner{}) {
		return true
	}

	knewOfEviction := o.evicted.Load()
	owner, err := ReadOwner(ctx, o.bucket)
	if err != nil {
		if !errors.Is(err, ErrNotFound) { // somebody has deleted the object: nobody else has the bucket
			o.proofs.doubted.Store(true)
			return !o.evicted.Load()
		}
		owner = o.owner.String()
	}

	evicted := owner != o.owner.String()

	// Several loops ask at once. A slow answer may be older than one that has told of a restore.
	if !evicted && !knewOfEviction {
		return !o.evicted.Load()
	}

	o.noteOwner(owner)
	return !evicted
}

// noteOwner notes whose the bucket is, and logs a change.
func (o *Ownership) noteOwner(owner string) {
	evicted := owner != o.owner.String()
	switch was := o.evicted.Swap(evicted); {
	case evicted && !was:
		o.log.Error("the bucket belongs to another cluster now", "error", &OwnerError{owner, o.owner.String()},
			"owner_before", o.owner.String(), "hint", "nothing is uploaded or deleted any more: stop this broker")
	case was && !evicted:
		o.log.Info("the bucket belongs to this cluster again")
	}
}

// Prove returns an error unless the store answers now that no other cluster has the
// bucket. A store that fails some requests may refuse this question, and still delete.
func (o *Ownership) Prove(ctx context.Context) error {
	if o.owner == (Owner{}) {
		return nil
	}
	return ProveOwner(ctx, o.bucket, o.owner)
}

// ProveOwner is Prove for the cluster self.
func ProveOwner(ctx context.Context, b Bucket, self Owner) error {
	owner, err := ReadOwner(ctx, b)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err == nil && owner != self.String():
		return &OwnerError{owner, self.String()}
	}
	return err
}

// proofTime bounds a proof for uploads, because others wait for their turn meanwhile.
const proofTime = time.Minute

// proofs lets uploads share their questions about the owner of the bucket.
type proofs struct {
	turn    chan struct{} // has an element while an upload asks
	begun   atomic.Int64  // how many questions were begun
	proven  int64         // the number of the last one that proved ownership; turn guards it
	doubted atomic.Bool   // a question has failed since then
}

// ProveForUpload is Prove for uploads, and notes an eviction. Callers that wait together
// share one question, but only one that began after their calls. A restore takes the bucket over
// before it lists it. So any restore finds what was stored before a call that returns nil.
func (o *Ownership) ProveForUpload(ctx context.Context) error {
	p := &o.proofs
	before := p.begun.Load()
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if p.proven > before {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, proofTime)
	defer cancel()
	number := p.begun.Add(1)
	err := o.Prove(ctx)
	p.doubted.Store(err != nil)
	if other, ok := errors.AsType[*OwnerError](err); ok {
		o.noteOwner(other.Owner)
	}
	if err != nil {
		return fmt.Errorf("checking that the bucket is still this cluster's: %w", err)
	}
	p.proven = number
	return nil
}

// IsLost reports whether err says that an object is gone or broken. It is not lost if the whole
// bucket is another one, or empty.
func (o *Ownership) IsLost(ctx context.Context, err error) bool {
	var object *ObjectError
	if !errors.Is(err, ErrNotFound) && !(errors.As(err, &object) && object.Op == "decode") {
		return false
	}
	owner, err := ReadOwner(ctx, o.bucket)
	return err == nil && owner == o.owner.String()
}
