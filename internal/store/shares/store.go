package shares

import "varve/internal/store/db"

// Store is embedded in postgres.Store, so its exported methods are public API.
type Store struct {
	db     *db.DB
	memory *Memory
}

// New returns a Store that uses the connections of pg, and notes its writes in memory.
func New(pg *db.DB, memory *Memory) *Store {
	return &Store{db: pg, memory: memory}
}
