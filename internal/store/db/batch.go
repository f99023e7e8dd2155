package db

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// atOnceTimeout bounds the first attempt of UpdateAtOnce. It is longer than Postgres takes to
// commit on a busy disk.
const atOnceTimeout = 2 * time.Second

// UpdateBatch is Update for a batch of statements. It may call statements several times.
func (d *DB) UpdateBatch(ctx context.Context, o Op, statements func() *pgx.Batch) error {
	return d.Update(ctx, o, func(ctx context.Context, tx pgx.Tx) error {
		return tx.SendBatch(ctx, statements()).Close()
	})
}

// UpdateAtOnce is UpdateBatch in one round trip instead of three: Postgres commits by itself what
// is sent together. If that fails, the statements go through UpdateBatch.
//
// The statements must do no harm if they run twice, or late. An attempt that got no answer may
// still wait for a lock in Postgres, and commit after the next attempt.
func (d *DB) UpdateAtOnce(ctx context.Context, o Op, statements func() *pgx.Batch) error {
	// While commits wait for a synchronous standby, UpdateBatch finds out whether more may begin.
	if !d.unanswered.Load() && d.sendAtOnce(ctx, statements()) == nil {
		return nil
	}
	return d.UpdateBatch(ctx, o, statements)
}

// sendAtOnce runs batch in a transaction that ends with it.
func (d *DB) sendAtOnce(ctx context.Context, batch *pgx.Batch) error {
	return withConn(ctx, d.work, atOnceTimeout, func(ctx context.Context, conn *pgx.Conn) error {
		return d.committing(conn, func() error { return conn.SendBatch(ctx, batch).Close() })
	})
}
