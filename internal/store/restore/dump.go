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

	conn, tx, err := s.db.BeginLong(ctx, db.SnapshotTx)
	if err != nil {
		return m, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	// The session's value would end the connection when the reader pauses for a few seconds.
	_, err = tx.Exec(ctx, `SELECT set_config('tcp_user_timeout', $1, true)`, fmt.Sprint(dumpIdleTimeout.Milliseconds()))
	if err != nil {
		return m, err
	}
	if m, err = readMoment(ctx, tx); err != nil {
		return m, err
	}

	tables, err := readTables(ctx, tx)
	if err != nil {
		return m, err
	}

	// COPY runs on the connection of the transaction, so all tables are as of one moment.
	for _, t := range tables {
		read := t.copyStatement(segmentsSince)
		err := table(t.Name, t.Columns, func(w io.Writer) error {
			_, err := conn.PgConn().CopyTo(ctx, idleWriter{w, idle}, read)
			return err
		})
		if err != nil {
			return m, fmt.Errorf("reading table %s: %w", t.Name, err)
		}
	}
	return m, tx.Rollback(ctx)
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

// copyStatement returns the statement that reads t.
func (t dumpedTable) copyStatement(segmentsSince time.Time) string {
	columns := quoteAll(t.Columns)
	if !inventory.IsBackedUp(t.Name) {
		return fmt.Sprintf(`COPY (SELECT %s FROM %s WHERE false) TO STDOUT`, columns, t.Name)
	}
	if t.Name != segmentTable || segmentsSince.IsZero() {
		return fmt.Sprintf(`COPY %s (%s) TO STDOUT`, pgx.Identifier{t.Name}.Sanitize(), columns)
	}
	return fmt.Sprintf(`COPY (SELECT %s FROM %s WHERE changed_at >= '%s') TO STDOUT`, columns, segmentTable,
		segmentsSince.UTC().Format(time.RFC3339Nano))
}

func quoteAll(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = pgx.Identifier{name}.Sanitize()
	}
	return strings.Join(quoted, ", ")
}
