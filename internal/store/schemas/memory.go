package schemas

import (
	"context"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"

	"varve/internal/registry/changelog/logstore"
)

// maxRemembered is how many entries a broker can report. They share their bytes with the registry's state.
const maxRemembered = 10_000

// Memory has the newest entries that this broker has served, which a standby that takes over may lack. Without a
// bucket they are the only other copy. It is safe for concurrent use.
type Memory struct {
	mu struct {
		sync.Mutex
		rows []logstore.Row
	}
}

// Remember implements logstore.Store.
func (m *Memory) Remember(rows []logstore.Row) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.rows = newest(append(m.mu.rows, newest(rows)...))
}

func newest(rows []logstore.Row) []logstore.Row { return rows[max(len(rows)-maxRemembered, 0):] }

// Remembered implements logstore.Store.
func (m *Memory) Remembered() []logstore.Row {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.mu.rows)
}

// Replay inserts the entries that the database has lost.
func (m *Memory) Replay(ctx context.Context, tx pgx.Tx) error {
	return insertMissing(ctx, tx, m.Remembered())
}
