package reconcile

import (
	"varve/metadata/postgres/internal/db"
	"varve/metadata/postgres/internal/schemas"
	"varve/metadata/postgres/internal/shares"
	"varve/metadata/postgres/internal/txn"
)

// Store is embedded in postgres.Store, so its exported methods are public API.
type Store struct {
	db           *db.DB
	transactions *txn.Memory
	shares       *shares.Memory
	schemas      *schemas.Memory
}

// New returns a Store that uses the connections of pg.
func New(pg *db.DB, transactions *txn.Memory, shares *shares.Memory, schemas *schemas.Memory) *Store {
	return &Store{db: pg, transactions: transactions, shares: shares, schemas: schemas}
}
