package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// NotifyChannel carries meta_version, and nothing else.
const NotifyChannel = "varve_meta"

const (
	maxAttempts  = 5
	firstBackoff = 20 * time.Millisecond
)

// ErrRollback ends a transaction that has nothing to commit, because it only validates or because
// there is nothing to do. Transact returns nil for it.
var ErrRollback = errors.New("nothing to commit")

// CommitUnknownError wraps a failure of COMMIT itself: the transaction may or may not have happened.
type CommitUnknownError struct{ error }

func (e CommitUnknownError) Unwrap() error { return e.error }

// MayHaveCommitted reports whether err is of a change that Postgres may have made all the same,
// because the answer to its COMMIT was lost.
func MayHaveCommitted(err error) bool { return errors.As(err, new(CommitUnknownError)) }

// SnapshotTx is for transactions whose reads all belong to one moment.
var SnapshotTx = pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}

// View runs f in one REPEATABLE READ transaction: all that it reads belongs to one moment.
func (d *DB) View(ctx context.Context, o Op, f func(context.Context, pgx.Tx) error) error {
	return d.Transact(ctx, forWork, o, SnapshotTx, f)
}

// Update runs f in one READ COMMITTED transaction. f may run several times.
func (d *DB) Update(ctx context.Context, o Op, f func(context.Context, pgx.Tx) error) error {
	return d.Transact(ctx, forWork, o, pgx.TxOptions{}, f)
}

// Query runs f, a single SELECT or a batch of them, without the round trips of a transaction's
// begin and end. If that fails, perhaps because of a connection that had died, f runs again as in
// Update.
func (d *DB) Query(ctx context.Context, o Op, f func(context.Context, Querier) error) error {
	return d.QueryWithin(ctx, o, beginTimeout, f)
}

// QueryWithin is Query with first as the bound of the first attempt, and of its wait for a
// connection, which is longer when many callers come at once.
func (d *DB) QueryWithin(ctx context.Context, o Op, first time.Duration,
	f func(context.Context, Querier) error) error {
	leave, err := d.awaitTurn(ctx, o)
	if err != nil {
		return err
	}
	defer leave()
	o.Background = false // both attempts have this one turn

	err = withConn(ctx, d.work, first, func(ctx context.Context, conn *pgx.Conn) error { return f(ctx, conn) })
	if err == nil {
		return nil
	}
	return d.Update(ctx, o, func(ctx context.Context, tx pgx.Tx) error { return f(ctx, tx) })
}

// withConn waits up to timeout for a connection of pool, and then gives f as long again.
//
// The wait must not shorten f's time. A statement that times out takes its connection and all prepared statements with
// it. A busy pool would so lose its connections, and become busier by replacing them.
func withConn(ctx context.Context, pool *pgxpool.Pool, timeout time.Duration,
	f func(context.Context, *pgx.Conn) error) error {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := pool.Acquire(waiting)
	if err != nil {
		return err
	}
	defer conn.Release()

	running, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return f(running, conn.Conn())
}

// awaitTurn waits until a background operation may take a connection. Others may at once. The caller
// calls leave when it is done.
func (d *DB) awaitTurn(ctx context.Context, o Op) (leave func(), err error) {
	if !o.Background {
		return func() {}, nil
	}

	ctx, cancel := context.WithTimeout(ctx, maxTimeout)
	defer cancel()
	select {
	case d.background <- struct{}{}:
		return func() { <-d.background }, nil
	case <-ctx.Done():
		return nil, o.Wrap(ctx.Err())
	}
}

// Change is Update for what an Image shows: when f reports a change, meta_version grows and the
// brokers are told.
func (d *DB) Change(ctx context.Context, o Op, f func(context.Context, pgx.Tx) (changed bool, err error)) error {
	return d.Update(ctx, o, func(ctx context.Context, tx pgx.Tx) error {
		changed, err := f(ctx, tx)
		if err != nil || !changed {
			return err
		}

		_, err = NextVersion(ctx, tx)
		return err
	})
}

// RaiseVersion fails while the brokers have yet to agree on the database's history
// (metadata.Hearing), and the transaction fails with it: a decision must not stand on a state that
// lacks commits.
const RaiseVersion = `WITH next AS (UPDATE meta_version SET v = v + 1 WHERE settled_history() RETURNING v)
	SELECT v, CASE current_setting('varve.mute', true) WHEN 'on' THEN '' ELSE pg_notify($1, v::text)::text END FROM next`

// NextVersion increments meta_version and arranges for the notification at COMMIT. Nothing may be
// locked after it.
func NextVersion(ctx context.Context, tx pgx.Tx) (int64, error) {
	var v int64
	var void string
	err := tx.QueryRow(ctx, RaiseVersion, NotifyChannel).Scan(&v, &void)
	return v, err
}

// Transact runs f in a transaction on a connection for u, again if Postgres asks for it, and
// without notifications if there is no room for them.
func (d *DB) Transact(caller context.Context, u Purpose, o Op, opts pgx.TxOptions,
	f func(context.Context, pgx.Tx) error) error {
	ctx, cancel := context.WithTimeout(caller, maxTimeout)
	defer cancel()

	leave, err := d.awaitTurn(ctx, o)
	if err != nil {
		return err
	}
	defer leave()

	err = retry(ctx, func() error { return d.once(ctx, u, opts, f) })
	if SQLState(err) == limitExceeded {
		err = retry(ctx, func() error { return d.once(ctx, u, opts, muted(f)) })
	}
	if errors.Is(err, ErrRollback) {
		err = nil
	}

	// A caller that gives up early tells nothing about Postgres. Work is for clients, which may
	// have little patience. Leases and images have as much time as they take, so when that is over,
	// Postgres was too slow.
	if caller.Err() == nil || u != forWork && !errors.Is(caller.Err(), context.Canceled) {
		d.health.note(u, err)
	}
	return o.Wrap(err)
}

func (d *DB) pool(u Purpose) *pgxpool.Pool {
	switch u {
	case ForLeases:
		return d.leases
	case ForImages:
		return d.images
	}
	return d.work
}

// muted is f without the notification. Its queue belongs to the whole server, and any application
// can fill it; brokers find the change when they poll.
func muted(f func(context.Context, pgx.Tx) error) func(context.Context, pgx.Tx) error {
	return func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL varve.mute = 'on'`); err != nil {
			return err
		}
		return f(ctx, tx)
	}
}

// once runs f in one transaction, and does not try again.
func (d *DB) once(ctx context.Context, u Purpose, opts pgx.TxOptions, f func(context.Context, pgx.Tx) error) error {
	conn, tx, err := d.begin(ctx, d.pool(u), opts)
	if err != nil {
		return err
	}
	defer conn.Release()
	defer func() { // no effect after Commit
		parting, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseResponseTimeout)
		defer cancel()
		_ = tx.Rollback(parting)
	}()

	if err := f(ctx, tx); err != nil {
		return err
	}
	return d.commit(ctx, conn.Conn(), tx)
}

// begin starts a transaction. A pool may hand out connections that died with an earlier Postgres,
// or that are half open. Nothing has happened on them yet, so begin takes the next one, until the
// pool has to make a new one. If BEGIN is not answered at all, the other connections are as old,
// and are given up with this one.
func (d *DB) begin(ctx context.Context, pool *pgxpool.Pool, opts pgx.TxOptions) (*pgxpool.Conn, pgx.Tx, error) {
	ctx, cancel := context.WithTimeout(ctx, OperationTimeout)
	defer cancel()
	for stale := int32(0); ; stale++ {
		conn, err := d.acquire(ctx, pool)
		if err != nil {
			return nil, nil, err
		}

		// BEGIN waits for nobody. A connection that does not answer it soon is half open.
		soon, cancel := context.WithTimeout(ctx, beginTimeout)
		tx, err := conn.BeginTx(soon, opts)
		silent := soon.Err() != nil
		cancel()
		if err == nil {
			return conn, tx, nil
		}

		conn.Release()
		if stale >= pool.Config().MaxConns || !isConnectionLost(err) || ctx.Err() != nil {
			return nil, nil, err
		}
		if silent {
			pool.Reset()
		}
	}
}

// retry repeats f while Postgres asks for it, with jittered pauses, and begins no more after
// OperationTimeout.
func retry(ctx context.Context, f func() error) error {
	patience, cancel := context.WithTimeout(ctx, OperationTimeout)
	defer cancel()
	for attempt, pause := 1, firstBackoff; ; attempt, pause = attempt+1, pause*2 {
		err := f()
		if err == nil || !Retriable(err) || attempt == maxAttempts {
			return err
		}

		// After equal pauses, transactions that collided would do so again.
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-patience.Done():
			return fmt.Errorf("%w, giving up after %d attempts: %w", patience.Err(), attempt, err)
		}
	}
}

// isConnectionLost reports that a connection which once worked broke.
func isConnectionLost(err error) bool {
	var netErr net.Error
	state := SQLState(err)

	// SQLSTATE 08 is a broken connection, and 57P a session that the server has ended.
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.As(err, &netErr) || strings.HasPrefix(state, "57P") || strings.HasPrefix(state, "08") ||
		state == "" && strings.Contains(err.Error(), "conn closed")
}

// Querier is a transaction, a pool or a connection.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
}
