package manifest

import (
	"varve/internal/store/db"
	"varve/internal/store/topics"
)

// Store is embedded in postgres.Store, so its exported methods are public API.
type Store struct {
	db     *db.DB
	topics *topics.Store
}

// New returns a Store that uses the connections of pg.
func New(pg *db.DB) *Store {
	return &Store{db: pg, topics: topics.New(pg)}
}
