package txn

import "varve/internal/store/db"

// Store is embedded in postgres.Store, so its exported methods are public API.
type Store struct {
	db           *db.DB
	transactions *Memory
}

// New returns a Store that uses the connections of pg.
func New(pg *db.DB, transactions *Memory) *Store {
	return &Store{db: pg, transactions: transactions}
}
