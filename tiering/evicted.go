package tiering

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// ConfirmOwnership reads the owner of the bucket, and notes and logs a change. It returns true if
// this cluster may write in the bucket, and delete there. It may not once a copy of it was restored
// from the bucket, with another metadata database: that one goes on from what it has found, and
// needs all of it.
//
// A store that does not answer has not changed hands as far as is known. Uploads then need a proof
// before they begin.
func (m *Manager) ConfirmOwnership(ctx context.Context) bool {
	if m.cfg.Owner == (Owner{}) {
		return true
	}

	knewOfEviction := m.evicted.Load()
	owner, err := readOwner(ctx, m.cfg.Bucket)
	if err != nil {
		if !errors.Is(err, ErrNotFound) { // somebody has deleted the object: nobody else has the bucket
			m.proofs.doubted.Store(true)
			return !m.evicted.Load()
		}
		owner = m.cfg.Owner.String()
	}

	evicted := owner != m.cfg.Owner.String()

	// Several loops ask at once. A slow answer may be older than one that has told of a restore.
	if !evicted && !knewOfEviction {
		return !m.evicted.Load()
	}

	m.noteOwner(owner)
	return !evicted
}

// noteOwner notes whose the bucket is, and logs a change.
func (m *Manager) noteOwner(owner string) {
	evicted := owner != m.cfg.Owner.String()
	switch was := m.evicted.Swap(evicted); {
	case evicted && !was:
		m.log.Error("the bucket belongs to another cluster now", "error", &OwnerError{owner, m.cfg.Owner.String()},
			"owner_before", m.cfg.Owner.String(), "hint", "nothing is uploaded or deleted any more: stop this broker")
	case was && !evicted:
		m.log.Info("the bucket belongs to this cluster again")
	}
}

// ProveOwnership returns an error unless the store answers now that no other cluster has the
// bucket. A store that fails some requests may refuse this question, and still delete.
func (m *Manager) ProveOwnership(ctx context.Context) error {
	if m.cfg.Owner == (Owner{}) {
		return nil
	}
	return proveOwner(ctx, m.cfg.Bucket, m.cfg.Owner)
}

// proveOwner is ProveOwnership for the cluster self.
func proveOwner(ctx context.Context, b Bucket, self Owner) error {
	owner, err := readOwner(ctx, b)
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

// proveForUpload is ProveOwnership for uploads, and notes an eviction. Callers that wait together
// share one question, but only one that began after their calls. A restore takes the bucket over
// before it lists it. So any restore finds what was stored before a call that returns nil.
func (m *Manager) proveForUpload(ctx context.Context) error {
	p := &m.proofs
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
	err := m.ProveOwnership(ctx)
	p.doubted.Store(err != nil)
	if other, ok := errors.AsType[*OwnerError](err); ok {
		m.noteOwner(other.Owner)
	}
	if err != nil {
		return fmt.Errorf("checking that the bucket is still this cluster's: %w", err)
	}
	p.proven = number
	return nil
}
