// Package postgres is the released API of the metadata store. It forwards to internal/store, which
// Varve itself uses, and gains no names.
package postgres

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/store/postgres"
)

// Store is the cluster's state in Postgres. All methods are safe for concurrent use. Client-visible
// failures are *kerr.Error wrapped.
type Store postgres.Opaque

func (s *Store) store() *postgres.Store { return (*postgres.Opaque)(s).Unwrap() }

// Open connects. It does not migrate (see Migrate), and refuses a schema that is older than this
// program needs. When Postgres cannot be reached it fails at once, with an UnavailableError.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	store, err := postgres.Open(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return (*Store)(postgres.Wrap(store)), nil
}

// NewClock asks Postgres for its time and returns a Clock that goes on from there. Without an
// answer the clock knows nothing until Run has one. log is not nil; reg may be.
func NewClock(ctx context.Context, store *Store, log *slog.Logger, reg prometheus.Registerer) *Clock {
	return postgres.NewClock(ctx, store.store(), log, reg)
}
