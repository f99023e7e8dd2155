package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/inventory"
	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// dumpIdleTimeout is how long a dump may take from one row to the next, with what its reader does meanwhile.
const dumpIdleTimeout = 10 * time.Minute

// An idleWriter restarts a timer with each write.
type idleWriter struct {
	io.Writer
	idle *time.Timer
}

func (w idleWriter) Write(p []byte) (int, error) {
	w.idle.Reset(dumpIdleTimeout)
	return w.Writer.Write(p)
}

// segmentTable is the one table that may have millions of rows, few of which change.
const segmentTable = "remote_segment"

const (
	// objectTable has a row of some kilobytes for each file of an Iceberg table.
	objectTable = "iceberg_object"
	// deletionsKept is for how long iceberg_deletion surely has a row: an hour less than its trigger says.
	deletionsKept = 47 * time.Hour
)

// A changeWriter has an earlier copy of a table, and takes only the changes. A line with nothing but the first
// column stands for a deleted row.
type changeWriter interface {
	// Resume returns the time from which on it needs changes, which is not before oldest. Zero: it needs all rows.
	Resume(oldest time.Time) time.Time
}

// Dump reads the database as of one moment. It calls table for each table, those that others refer
// to first. rows writes the table's rows to w, in the text format of COPY, a line a row; it may be
// called once, before table returns.
//
// Of remote_segment it reads only the rows that have changed since segmentsSince, by Postgres's
// clock. The zero time stands for all. It fails while the brokers have yet to agree on the
// database's history: what is lost of it may come back.
func (s *Store) Dump(ctx context.Context, segmentsSince time.Time,
	table func(name string, columns []string, rows func(w io.Writer) error) error) (m metadata.Moment, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	idle := time.AfterFunc(dumpIdleTimeout, cancel)
	defer func() {
		if !idle.Stop() && err != nil {
			err = fmt.Errorf("no row for %v: %w", dumpIdleTimeout, err)
		}
	}()

	conn, tx, err := s.beginScan(ctx)
	if err != nil {
		return m, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	if m, err = readMoment(ctx, tx); err != nil {
		return m, err
	}

	tables, err := readTables(ctx, tx)
	if err != nil {
		return m, err
	}

	// Changes are few, whatever the statistics say. The COPY of a whole table has no plan.
	if _, err := tx.Exec(ctx, `SET LOCAL enable_seqscan = off`); err != nil {
		return m, err
	}

	// COPY runs on the connection of the transaction, so all tables are as of one moment.
	for _, t := range tables {
		err := table(t.Name, t.Columns, func(w io.Writer) error {
			var since time.Time
			if t.Name == segmentTable {
				since = segmentsSince
			} else if changes, ok := w.(changeWriter); ok && t.Name == objectTable {
				since = changes.Resume(m.TakenAt.Add(-deletionsKept))
			}
			for _, statement := range t.copyStatements(since) {
				if _, err := conn.PgConn().CopyTo(ctx, idleWriter{w, idle}, statement); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return m, fmt.Errorf("reading table %s: %w", t.Name, err)
		}
	}
	return m, tx.Rollback(ctx)
}

// beginScan begins a snapshot whose reader may pause for dumpIdleTimeout. After that Postgres ends it, so that a
// frozen process does not hold back vacuum. The caller closes the connection.
func (s *Store) beginScan(ctx context.Context) (*pgx.Conn, pgx.Tx, error) {
	conn, tx, err := s.db.BeginLong(ctx, db.SnapshotTx)
	if err != nil {
		return nil, nil, err
	}
	_, err = tx.Exec(ctx, `SELECT set_config('tcp_user_timeout', $1, true),
		set_config('idle_in_transaction_session_timeout', $1, true)`, fmt.Sprint(dumpIdleTimeout.Milliseconds()))
	if err != nil {
		_ = conn.Close(context.WithoutCancel(ctx))
		return nil, nil, err
	}
	return conn, tx, nil
}

func readMoment(ctx context.Context, tx pgx.Tx) (m metadata.Moment, err error) {
	err = tx.QueryRow(ctx, `SELECT cluster_id, history_id, (SELECT max(version) FROM schema_applied), v,
			transaction_timestamp(), `+schema.SelectPendingRestore+`, `+selectClonedFrom+`
		FROM cluster, history, meta_version WHERE settled_history()`).
		Scan(&m.ClusterID, &m.History, &m.Schema, &m.Version, &m.TakenAt, &m.PendingRestore, &m.ClonedFrom)
	// The table cluster is empty until the first broker makes its row.
	if errors.Is(err, pgx.ErrNoRows) {
		err = errors.New("no broker has used this database yet")
	}
	return m, err
}

// A dumpedTable is what a copy has of one table.
type dumpedTable struct {
	Name    string
	Columns []string
}

// readTables returns Varve's tables. All foreign keys lead to tables that have none themselves, and
// so these come first; or to the same table, whose rows are written by one statement. Column
// changed has numbers of transactions, which mean nothing elsewhere. Triggers fill segment_total
// as segments are loaded, so a restore must not empty it.
func readTables(ctx context.Context, tx pgx.Tx) ([]dumpedTable, error) {
	names := slices.Sorted(maps.Keys(schema.Privileges))
	rows, err := tx.Query(ctx, `SELECT c.relname::text, array_agg(a.attname::text ORDER BY a.attnum)
		FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
		WHERE c.relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = to_regclass('schema_applied'))
			AND c.relkind = 'r' AND c.relname = ANY ($1) AND c.relname NOT IN ('schema_applied', 'segment_total')
			AND a.attnum > 0 AND NOT a.attisdropped AND a.attname <> 'changed'
		GROUP BY c.oid, c.relname
		ORDER BY EXISTS (SELECT FROM pg_constraint f WHERE f.conrelid = c.oid AND f.contype = 'f'), c.relname`, names)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[dumpedTable])
}

// copyStatements returns the statements that read what has changed in t since a time, or all if that is zero.
func (t dumpedTable) copyStatements(since time.Time) []string {
	columns, stamp := quoteAll(t.Columns), `'`+since.UTC().Format(time.RFC3339Nano)+`'`
	where := func(condition string) string {
		return fmt.Sprintf(`COPY (SELECT %s FROM %s WHERE %s) TO STDOUT`, columns, t.Name, condition)
	}
	switch {
	case !inventory.IsBackedUp(t.Name):
		return []string{where(`false`)}
	case since.IsZero():
		return []string{fmt.Sprintf(`COPY %s (%s) TO STDOUT`, pgx.Identifier{t.Name}.Sanitize(), columns)}
	case t.Name == segmentTable: // its rows are deleted long after they have ceased to count
		return []string{where(`changed_at >= ` + stamp)}
	}

	// A key may have been inserted again. NOT EXISTS could become a join that reads all keys.
	return []string{where(`coalesce(updated_at, changed_at) >= ` + stamp),
		`COPY (SELECT key FROM iceberg_deletion AS d WHERE deleted_at >= ` + stamp + `
			AND (SELECT true FROM iceberg_object AS o WHERE o.key = d.key) IS NULL) TO STDOUT`}
}

func quoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = pgx.Identifier{name}.Sanitize()
	}
	return strings.Join(quoted, ", ")
}
