package schema

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/golang-migrate/migrate/v4/database"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/migrations"
)

// A SchemaError says that the database lacks tables that this program needs. Migrate makes them.
type SchemaError struct{ reason string }

func (e *SchemaError) Error() string { return e.reason }

// Check refuses a schema that is older than this program needs. A newer one suits it (see
// package migrations).
func Check(ctx context.Context, conn *pgx.Conn) error {
	var found bool
	var path string
	err := conn.QueryRow(ctx, `SELECT to_regclass('schema_applied') IS NOT NULL, current_setting('search_path')`).
		Scan(&found, &path)
	if err != nil {
		return db.ConnectOp.Wrap(err)
	}
	if !found {
		return &SchemaError{fmt.Sprintf("no schema of search_path (%s) that this role may use has Varve's tables: run "+
			"`varve migrate up`, or GRANT USAGE ON SCHEMA if they are there", path)}
	}

	var version int
	err = conn.QueryRow(ctx, `SELECT coalesce(max(version), 0) FROM schema_applied`).Scan(&version)

	// CheckPrivileges names the GRANT that the role needs.
	if db.SQLState(err) == db.InsufficientPrivilege {
		err = CheckPrivileges(ctx, conn)
	}
	if err != nil {
		return db.ConnectOp.Wrap(err)
	}

	if version < migrations.Version {
		return &SchemaError{fmt.Sprintf("the schema in this database has version %d, and this program needs %d: run "+
			"`varve migrate up` of this program, or start a broker without --migrate=false", version,
			migrations.Version)}
	}
	return nil
}

// A place is where a migration would make its tables.
type place struct {
	schema     *string // nil: nowhere
	path       string  // search_path
	ofRole     bool    // the schema has the name of the role
	ours       bool    // Varve's tables are there
	elsewhere  *string // the schema of search_path in which Varve's tables are found, nil: none
	migrations bool    // some application's schema_migrations is there
}

func findPlace(ctx context.Context, db *sql.DB) (p place, err error) {
	err = db.QueryRowContext(ctx, `SELECT current_schema(), current_setting('search_path'),
		coalesce(current_schema() = current_user, false),
		to_regclass(quote_ident(current_schema()) || '.schema_applied') IS NOT NULL,
		(SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('schema_applied')),
		to_regclass(quote_ident(current_schema()) || '.schema_migrations') IS NOT NULL`).
		Scan(&p.schema, &p.path, &p.ofRole, &p.ours, &p.elsewhere, &p.migrations)
	return p, err
}

// overtaken returns true if the schema is one with the role's name that came after Varve's tables.
// Postgres puts it first in the default search_path as soon as there is one, but finds the tables
// all the same. The administrator who made it did not ask for a new, empty cluster.
func (p place) overtaken() bool {
	return !p.ours && p.elsewhere != nil && p.ofRole && strings.Contains(p.path, "$user")
}

// appliedVersion returns the number of the newest migration as the migrations themselves recorded
// it, database.NilVersion if there is none.
func (p place) appliedVersion(ctx context.Context, db *sql.DB) (version int, err error) {
	if !p.ours && !p.overtaken() {
		return database.NilVersion, nil
	}
	err = db.QueryRowContext(ctx, `SELECT coalesce(max(version), -1) FROM schema_applied`).Scan(&version)
	return version, err
}

// check refuses to make tables where nobody can have meant them to be, and where another
// application keeps its schema_migrations: many have a table of that name.
func (p place) check(ctx context.Context, db *sql.DB) error {
	switch {
	case p.schema == nil:
		return fmt.Errorf("none of the schemas in search_path (%s) exists, or this role may not use them: CREATE "+
			"SCHEMA, or GRANT USAGE ON SCHEMA", p.path)
	case p.overtaken():
		return fmt.Errorf("the tables of this cluster are in schema %s, and schema %s, which has the role's name, "+
			"comes before it: add search_path=%[1]s to the URL, or search_path=%[2]s for another cluster",
			*p.elsewhere, *p.schema)
	case p.migrations && !p.ours:
		return checkMigrations(ctx, db, *p.schema)
	}
	return nil
}

// checkMigrations refuses a schema whose schema_migrations is not what Varve's first migration
// leaves behind when it is interrupted.
func checkMigrations(ctx context.Context, db *sql.DB, schema string) error {
	rows, err := db.QueryContext(ctx, `SELECT m::text FROM schema_migrations m LIMIT 2`)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()

	var found []string
	for rows.Next() {
		var row string
		if err := rows.Scan(&row); err != nil {
			return err
		}
		found = append(found, row)
	}

	// golang-migrate marks version 1 as dirty before it runs the first migration.
	if len(found) == 0 || slices.Equal(found, []string{"(1,t)"}) {
		return rows.Err()
	}
	return fmt.Errorf("schema %s has another application's table schema_migrations: give Varve a database of its own, "+
		"or a schema (CREATE SCHEMA varve, and search_path=varve in the URL)", schema)
}
