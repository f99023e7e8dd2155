package restore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/migrations"
)

// A Refill puts the copy of a database (see Store.Dump) into an empty one.
type Refill struct {
	URL    string       // of the empty database, as varve.metadata.url
	Logger *slog.Logger // may be nil
	// Unfinished has brokers refuse the copy until Store.EndRestore. Until then another Fill takes
	// the database for an empty one, so the caller has to hold LockRestore.
	Unfinished bool
}

// Fill fills the database, in one transaction, and then brings its schema up to date. schema is the
// number of the newest migration in the copy. tables has to call load for each table of the copy,
// in the order of Dump; rows are in the text format of COPY. Fill may call tables twice. After an
// error Fill may be called again: the database has nothing of the copy, but may have the tables.
func (r Refill) Fill(ctx context.Context, version int,
	tables func(load func(name string, columns []string, rows io.Reader) error) error) error {
	dialer, err := r.makeTables(ctx, version)
	if err != nil {
		return err
	}

	err = r.load(ctx, dialer, tables, copyInBulk)

	// A copy that was made while Postgres' clock was wrong may lack that a segment was replaced,
	// and has both as live ones. It may also lack the segment whose objects another one shares.
	if state := db.SQLState(err); state == db.ExclusionViolation || state == db.ForeignKeyViolation {
		err = r.load(ctx, dialer, tables, copyLatest)
	}
	if err != nil {
		return err
	}
	_, err = schema.MigrateUntilDone(ctx, schema.Migration{Dialer: dialer, Direction: "up"}, r.Logger)
	return err
}

// Check returns the error with which Prepare would refuse a database that has a cluster, or a copy
// with that schema. It changes nothing.
func (r Refill) Check(ctx context.Context, schema int) error {
	if err := CheckCopy(schema); err != nil {
		return err
	}
	var refusal error // its text needs no name of an operation
	err := inLongTransaction(ctx, r.URL, db.AdminOp("read the database"), func(tx pgx.Tx) error {
		_, refusal = checkUnused(ctx, tx)
		return nil
	})
	return cmp.Or(refusal, err)
}

// Prepare does the steps of Fill that need no rows, and tries the rights that the others need. So
// it returns the error with which Fill would refuse the database. Fill does not depend on it.
func (r Refill) Prepare(ctx context.Context, schema int) error {
	if _, err := r.makeTables(ctx, schema); err != nil {
		return err
	}
	return tryWrites(ctx, r.URL)
}

// makeTables gives an unused database the empty tables of a copy with that schema.
func (r Refill) makeTables(ctx context.Context, version int) (*db.Connector, error) {
	if err := CheckCopy(version); err != nil {
		return nil, err
	}
	dialer, err := db.NewConnector(r.URL, db.ApplicationName, schema.MigrationSettings)
	if err != nil {
		return nil, err
	}
	if err := makeUnused(ctx, dialer); err != nil {
		return nil, err
	}

	// The rows fit the tables that they come from. Later migrations change them as they would have
	// changed them there.
	_, err = schema.MigrateUntilDone(ctx, schema.Migration{Dialer: dialer, Direction: "to", Target: version}, r.Logger)
	return dialer, err
}

// CheckCopy returns an error if this program cannot fill a database from a copy with that schema.
func CheckCopy(schema int) error {
	if schema > migrations.Version {
		return fmt.Errorf("the copy has schema version %d, and this program knows %d: use the version of Varve that "+
			"the brokers had, or a later one", schema, migrations.Version)
	}
	return nil
}

// load replaces the rows that the migrations have made by those of the copy, which fill writes. A
// table that the copy lacks keeps its rows: a broker of an earlier version has made the copy, and
// does not know that table.
func (r Refill) load(ctx context.Context, dialer *db.Connector,
	tables func(load func(name string, columns []string, rows io.Reader) error) error,
	fill func(ctx context.Context, conn *pgx.Conn, t dumpedTable, rows io.Reader) error) error {
	conn, err := dialer.Connect(ctx)
	if err != nil {
		return db.ConnectOp.Wrap(err)
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	tx, err := conn.Begin(ctx)
	if err != nil {
		return db.ConnectOp.Wrap(err)
	}
	defer func() { _ = tx.Rollback(context.WithoutCancel(ctx)) }() // no effect after Commit

	// The text of the rows has to be read with the settings with which it was written.
	if _, err := tx.Exec(ctx, db.DumpSettings, pgx.QueryExecModeSimpleProtocol); err != nil {
		return err
	}

	// makeUnused has left the mark of an earlier restore.
	if _, err := tx.Exec(ctx, `DELETE FROM cluster`); err != nil {
		return err
	}

	err = tables(func(name string, columns []string, rows io.Reader) error {
		_, err := tx.Exec(ctx, `DELETE FROM `+pgx.Identifier{name}.Sanitize())
		if err == nil {
			err = fill(ctx, conn, dumpedTable{name, columns}, rows)
		}
		if err != nil {
			return fmt.Errorf("filling table %s: %w", name, err)
		}
		return nil
	})
	if err == nil && r.Unfinished {
		err = beginRestore(ctx, tx, unfinishedRestore)
	}
	if err != nil {
		return err
	}
	return tx.Commit(ctx)
}

// copyRows adds rows to t.
func copyRows(ctx context.Context, conn *pgx.Conn, t dumpedTable, rows io.Reader) error {
	write := fmt.Sprintf(`COPY %s (%s) FROM STDIN`, pgx.Identifier{t.Name}.Sanitize(), quoteAll(t.Columns))
	_, err := conn.PgConn().CopyFrom(ctx, rows, write)
	return err
}

// copyLatest is copyRows, but of live segments with the same offsets it takes only the one that has
// changed last. The objects of the others stay in the bucket, and may be shared there.
func copyLatest(ctx context.Context, conn *pgx.Conn, t dumpedTable, rows io.Reader) error {
	if t.Name != segmentTable {
		return copyRows(ctx, conn, t, rows)
	}

	all := dumpedTable{"all_" + segmentTable, t.Columns}
	_, err := conn.Exec(ctx, fmt.Sprintf(`CREATE TABLE %s (LIKE %s INCLUDING DEFAULTS)`, all.Name, segmentTable))
	if err != nil {
		return err
	}
	if err := copyRows(ctx, conn, all, rows); err != nil {
		return err
	}

	insert := func(which string) string {
		return fmt.Sprintf(`INSERT INTO %s (%s) SELECT %[2]s FROM %[3]s %s ORDER BY changed_at DESC
			ON CONFLICT DO NOTHING`, segmentTable, quoteAll(t.Columns), all.Name, which)
	}
	statements := []string{insert(``)}
	if slices.Contains(t.Columns, "shares") {
		// What is shared comes first, as a doomed segment if another one has taken its place.
		// A fork may also have begun to share a doomed one, which then counts as unchanged.
		statements = []string{`UPDATE ` + all.Name + ` SET claimed_until = 'infinity'
				WHERE state = 2 AND segment_id IN (SELECT shares FROM ` + all.Name + `)`,
			insert(`WHERE shares IS NULL`),
			`UPDATE ` + all.Name + ` AS o SET state = 2, claimed_until = 'infinity'
				WHERE segment_id IN (SELECT shares FROM ` + all.Name + `)
					AND NOT EXISTS (SELECT FROM ` + segmentTable + ` AS s WHERE s.segment_id = o.segment_id)`,
			insert(`WHERE shares IS NULL`),
			insert(`WHERE shares IN (SELECT segment_id FROM ` + segmentTable + `)`)}
	}
	for _, statement := range append(statements, `DROP TABLE `+all.Name) {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}
