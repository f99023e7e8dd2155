package tables

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/semaphore"

	"varve/internal/store/db"
	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// currentFence depends on the history, so a failover or restore ends all work, whichever release settles it.
const currentFence = `left(encode(sha256(uuid_send(fence) || uuid_send((SELECT h.history_id FROM history AS h))),
	'hex'), 32)::uuid`

var readOp = db.TieringOp("read tables")

// Store implements table.Store, which documents the methods.
type Store struct {
	shared, own *db.DB
	schemas     atomic.Pointer[map[int64]iceberg.Schema] // of the last List, by hash
	long        *semaphore.Weighted                      // held by updateLong, which opens a connection
}

// New returns a Store that owns own. It uses shared while it knows of no tables.
func New(shared, own *db.DB) *Store {
	s := &Store{shared: shared, own: own, long: semaphore.NewWeighted(1)}
	s.schemas.Store(&map[int64]iceberg.Schema{})
	return s
}

// Close closes the Store's connection.
func (s *Store) Close() { s.own.Close() }

// conn returns the Store's own connection only if the last List found tables. A cluster without any must still fit
// the limits of its server or pooler.
func (s *Store) conn() *db.DB {
	if len(*s.schemas.Load()) == 0 {
		return s.shared
	}
	return s.own
}

// exec runs one statement, if the history is settled.
func (s *Store) exec(ctx context.Context, op, sql string, args ...any) error {
	return s.conn().UpdateBatch(ctx, db.TieringOp(op), func() *pgx.Batch {
		var b pgx.Batch
		b.Queue(`SELECT settled_history()`)
		b.Queue(sql, args...)
		return &b
	})
}

// A locked is a transaction that holds the row of a table.
type locked struct {
	pgx.Tx
	id             uuid.UUID
	schemaSums     []int64
	metadataKey    string
	sequence       int64
	stale, latest  bool
	successor      bool
	pinnedKey      string
	pinnedSequence int64
	writes         pgx.Batch // sent at the end
}

// update runs f with t locked and its Fence checked.
func (s *Store) update(ctx context.Context, op string, t table.Table, f func(*locked) error) error {
	return s.conn().Update(ctx, db.TieringOp(op),
		func(ctx context.Context, tx pgx.Tx) error { return withLock(ctx, tx, t, f) })
}

// updateLong is update for statements that may touch every object of t.
func (s *Store) updateLong(ctx context.Context, op string, t table.Table, f func(*locked) error) error {
	if err := s.long.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.long.Release(1)
	return s.conn().UpdateLong(ctx, db.TieringOp(op), func(tx pgx.Tx) error {
		// A paused broker must not keep the lock.
		if _, err := tx.Exec(ctx, `SET LOCAL idle_in_transaction_session_timeout = '30s'`); err != nil {
			return err
		}
		return withLock(ctx, tx, t, f)
	})
}

func withLock(ctx context.Context, tx pgx.Tx, t table.Table, f func(*locked) error) error {
	l := &locked{Tx: tx, id: t.ID}
	var fence uuid.UUID
	err := tx.QueryRow(ctx, `SELECT `+currentFence+`, schema_sums, metadata_key, sequence, stale, latest,
			successor, pinned_key, pinned_sequence
		FROM iceberg_table WHERE table_id = $1 AND (SELECT settled_history()) FOR UPDATE`, t.ID).
		Scan(&fence, &l.schemaSums, &l.metadataKey, &l.sequence, &l.stale, &l.latest, &l.successor,
			&l.pinnedKey, &l.pinnedSequence)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return table.ErrNotFound
	case err != nil:
		return err
	case fence != t.Fence:
		return table.ErrFenced
	}

	if err := f(l); err != nil || l.writes.Len() == 0 {
		return err
	}
	return tx.SendBatch(ctx, &l.writes).Close()
}

// queue adds a write, in which $1 is the table's id.
func (l *locked) queue(sql string, args ...any) {
	l.writes.Queue(sql, append([]any{l.id}, args...)...)
}

// revise queues a new revision of the table, and further assignments, each after a comma.
func (l *locked) revise(assignments string, args ...any) {
	l.queue(`UPDATE iceberg_table SET revision = gen_random_uuid()`+assignments+` WHERE table_id = $1`, args...)
}

// Secret implements table.Store.
func (s *Store) Secret(ctx context.Context) (secret []byte, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT (SELECT secret FROM iceberg_secret)`).Scan(&secret)
	})
	return secret, err
}

// SwapSecret implements table.Store.
func (s *Store) SwapSecret(ctx context.Context, old, next []byte) error {
	return s.exec(ctx, "store the catalog's secret", `INSERT INTO iceberg_secret AS s VALUES (1, $2)
		ON CONFLICT (id) DO UPDATE SET secret = $2 WHERE s.secret = $1`, old, next)
}
