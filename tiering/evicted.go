package tiering

import (
	"context"
	"errors"
)

// ConfirmOwnership reads the owner of the bucket, and notes and logs a change. It returns true if
// this cluster may write in the bucket, and delete there. It may not once a copy of it was restored
// from the bucket, with another metadata database: that one goes on from what it has found, and
// needs all of it.
//
// A store that does not answer has not changed hands as far as is known.
func (m *Manager) ConfirmOwnership(ctx context.Context) bool {
	if m.cfg.Owner == (Owner{}) {
		return true
	}

	knewOfEviction := m.evicted.Load()
	owner, err := readOwner(ctx, m.cfg.Bucket)
	if err != nil {
		if !errors.Is(err, ErrNotFound) { // somebody has deleted the object: nobody else has the bucket
			return !m.evicted.Load()
		}
		owner = m.cfg.Owner.String()
	}

	evicted := owner != m.cfg.Owner.String()

	// Several loops ask at once. A slow answer may be older than one that has told of a restore.
	if !evicted && !knewOfEviction {
		return !m.evicted.Load()
	}

	switch was := m.evicted.Swap(evicted); {
	case evicted && !was:
		m.log.Error("the bucket belongs to another cluster now", "error", &OwnerError{owner, m.cfg.Owner.String()},
			"owner_before", m.cfg.Owner.String(), "hint", "nothing is uploaded or deleted any more: stop this broker")
	case was && !evicted:
		m.log.Info("the bucket belongs to this cluster again")
	}
	return !evicted
}

// ProveOwnership returns an error unless the store answers now that no other cluster has the
// bucket. A store that fails some requests may refuse this question, and still delete.
func (m *Manager) ProveOwnership(ctx context.Context) error {
	if m.cfg.Owner == (Owner{}) {
		return nil
	}

	owner, err := readOwner(ctx, m.cfg.Bucket)
	switch {
	case errors.Is(err, ErrNotFound):
		return nil
	case err == nil && owner != m.cfg.Owner.String():
		return &OwnerError{owner, m.cfg.Owner.String()}
	}
	return err
}
