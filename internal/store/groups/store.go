package groups

import (
	"varve/internal/store/db"
	"varve/internal/store/shares"
)

// Store is embedded in postgres.Store, so its exported methods are public API.
type Store struct {
	db     *db.DB
	shares *shares.Memory
}

// New returns a Store that uses the connections of pg.
func New(pg *db.DB, shares *shares.Memory) *Store {
	return &Store{db: pg, shares: shares}
}
