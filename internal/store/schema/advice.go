package schema

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"varve/internal/store/db"
)

// advise returns what an operator can do about the error of a migration; empty: trying again may
// help, or nothing is known.
func advise(ctx context.Context, c *db.Connector, err error) string {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		return ""
	}

	switch {
	case pg.Code == db.InsufficientPrivilege && pg.Hint != "":
		return pg.Hint
	case pg.Code == db.InsufficientPrivilege:
		return adviseOnPrivileges(ctx, c)
	case pg.Code == db.UniqueViolation:
		return pg.Detail + " The order of text has changed under this database, and a second row was let in: " +
			"docs/postgres.md says how to remove it"
	}
	return ""
}

// adviseOnPrivileges returns which role has to run which statement, so that a role without enough
// rights for a migration can run a broker.
func adviseOnPrivileges(ctx context.Context, c *db.Connector) string {
	const unknown = "the role lacks a right"
	conn, err := c.Connect(ctx) // those of the migration are in a transaction that has failed
	if err != nil {
		return unknown
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	var role, schema, owner string
	var readable bool
	err = conn.QueryRow(ctx, `SELECT quote_ident(current_user), quote_ident(current_schema()),
		coalesce((SELECT quote_ident(tableowner) FROM pg_tables
			WHERE schemaname = current_schema() AND tablename = 'schema_applied'), ''),
		coalesce(has_table_privilege(to_regclass('schema_applied'), 'SELECT'), false)`).
		Scan(&role, &schema, &owner, &readable)
	switch {
	case err != nil:
		return unknown
	case owner == "":
		return "let the owner of the schema run GRANT CREATE ON SCHEMA " + schema + " TO " + role
	case !readable:
		return "let " + owner + " run " + grantTables(schema, role)
	}
	return "the tables are older than this program. Let " + owner + ", who owns them, run `varve migrate up`"
}
