package db

import (
	"cmp"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

var errPooler = errors.New("there is a pooler in transaction mode before this database, and brokers need sessions of " +
	"their own: " +
	"use its session mode (PgBouncer: pool_mode=session), or the address of the database itself")

// CheckSessions returns errPooler if connections do not keep what is set in them. Behind them is a
// pooler that gives each transaction to any session, and nobody would hear of changes.
func checkSessions(ctx context.Context, a, b *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, OperationTimeout)
	defer cancel()
	if _, err := queryPlainly(ctx, a, `SELECT set_config('varve.session', 'kept', false)`); err != nil {
		return ConnectOp.Wrap(err)
	}

	// With such a pooler, b gets the session that a had, and keeps it while it is in a transaction.
	// So a gets another one, which does not have the setting.
	if _, err := queryPlainly(ctx, b, `BEGIN`); err != nil {
		return ConnectOp.Wrap(err)
	}
	kept, err := queryPlainly(ctx, a, `SELECT current_setting('varve.session', true)`)
	_, endErr := queryPlainly(ctx, b, `ROLLBACK`)
	if err := cmp.Or(err, endErr); err != nil {
		return ConnectOp.Wrap(err)
	}
	if kept != "kept" {
		return errPooler
	}
	return nil
}

// queryPlainly runs sql without a prepared statement, which a pooler may lose. It returns the first
// value of the first row, empty if there is none.
func queryPlainly(ctx context.Context, conn *pgx.Conn, sql string) (string, error) {
	results, err := conn.PgConn().Exec(ctx, sql).ReadAll()
	if err != nil || len(results) == 0 || len(results[0].Rows) == 0 {
		return "", err
	}
	return string(results[0].Rows[0][0]), nil
}

// CheckSessions calls the function of that name with two new connections.
func (c *Connector) CheckSessions(ctx context.Context) error {
	a, err := c.Connect(ctx)
	if err != nil {
		return ConnectOp.Wrap(err)
	}
	defer func() { _ = a.Close(context.WithoutCancel(ctx)) }()

	b, err := c.Connect(ctx)
	if err != nil {
		return ConnectOp.Wrap(err)
	}
	defer func() { _ = b.Close(context.WithoutCancel(ctx)) }()
	return checkSessions(ctx, a, b)
}
