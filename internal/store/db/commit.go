package db

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A canceller keeps COMMITs of one connection from being cancelled. While a COMMIT waits for a
// synchronous standby, cancelling it would make it valid without the standby.
//
// pgx cancels a statement through a second connection. So after the first one is made, dial is
// called for nothing else.
type canceller struct {
	dial       pgconn.DialFunc
	committing atomic.Bool
}

// cancellerKey is where a connection has its canceller.
const cancellerKey = "varve canceller"

var errNoCancel = errors.New("a COMMIT is not cancelled")

// spareCommits gives a canceller to the connection that is made with cc.
func spareCommits(cc *pgx.ConnConfig) {
	c := &canceller{dial: cc.DialFunc}
	cc.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if c.committing.Load() {
			return nil, errNoCancel
		}
		return c.dial(ctx, network, addr)
	}

	begin := cc.AfterConnect
	cc.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		conn.CustomData()[cancellerKey] = c
		return begin(ctx, conn)
	}
}

// errStandby is why nothing can be committed although Postgres answers.
var errStandby = errors.New("commits wait for a synchronous standby that does not answer")

// commit ends tx. If ctx ends before Postgres has answered, the COMMIT goes on there, and is valid
// once the standby has it.
//
// Further commits would wait in the same way, each in a session of its own that nobody can use
// meanwhile. So commit begins none for a transaction that has written, and returns errStandby,
// until the first ones are through.
func (d *DB) commit(ctx context.Context, conn *pgx.Conn, tx pgx.Tx) error {
	if d.unanswered.Load() {
		if err := d.checkStandby(ctx, tx); err != nil {
			return err
		}
	}

	if err := d.committing(conn, func() error { return tx.Commit(ctx) }); err != nil {
		return CommitUnknownError{err}
	}
	return nil
}

// committing runs commit, in which conn commits. Nothing cancels that.
func (d *DB) committing(conn *pgx.Conn, commit func() error) error {
	c, _ := conn.PgConn().CustomData()[cancellerKey].(*canceller)
	c.committing.Store(true)
	err := commit()
	if err == nil || SQLState(err) != "" {
		c.committing.Store(false)
	} else {
		// Without an answer the COMMIT may still be under way, and must not be cancelled.
		d.SuspectStandby()
	}
	return err
}

// SuspectStandby has the next commit find out whether earlier ones still wait for a synchronous
// standby.
func (d *DB) SuspectStandby() { d.unanswered.Store(true) }

// checkStandby returns errStandby if tx has written and earlier commits still wait for a
// synchronous standby. If none waits any more, it has later commits go unchecked. Every commit
// waits for a healthy standby, too, if only for moments: those of other brokers do not count.
func (d *DB) checkStandby(ctx context.Context, tx pgx.Tx) error {
	var writes bool
	var waiting int
	err := tx.QueryRow(ctx,
		`SELECT pg_current_xact_id_if_assigned() IS NOT NULL, (SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND usename = current_user AND wait_event = 'SyncRep'
			AND query_start < clock_timestamp() - interval '1 s')`).
		Scan(&writes, &waiting)
	switch {
	case err != nil:
		return err
	case waiting == 0:
		d.unanswered.Store(false)
	case writes:
		return errStandby
	}
	return nil
}
