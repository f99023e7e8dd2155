package losses

import "varve/internal/store/db"

// Store is embedded in postgres.Store. It is safe for concurrent use.
type Store struct {
	db *db.DB
}

// New returns a Store that uses the connections of pg.
func New(pg *db.DB) *Store {
	return &Store{db: pg}
}
