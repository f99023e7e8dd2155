package restore

import (
	"context"
	"io"
	"slices"

	"github.com/jackc/pgx/v5"

	"varve/internal/base/progress"
)

// An indexing has the statements that drop an index or a constraint, and that make it again.
type indexing struct{ Drop, Make string }

// indexingsOf lists the indexes of table $1, the constraints that have one, and its foreign keys,
// in the order in which they can be made. It lists none unless the role owns the table.
const indexingsOf = `SELECT drop, make FROM (
		SELECT contype = 'f' AS late, format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname) AS drop,
			format('ALTER TABLE %s ADD CONSTRAINT %I %s', conrelid::regclass, conname, pg_get_constraintdef(oid)) AS make
		FROM pg_constraint WHERE conrelid = $1::text::regclass AND contype IN ('p', 'u', 'x', 'f')
		UNION ALL SELECT false, format('DROP INDEX %s', indexrelid::regclass), pg_get_indexdef(indexrelid)
		FROM pg_index WHERE indrelid = $1::text::regclass
			AND NOT EXISTS (SELECT FROM pg_constraint WHERE conindid = indexrelid)) AS i
	WHERE (SELECT pg_has_role(relowner, 'USAGE') FROM pg_class WHERE oid = $1::text::regclass)
	ORDER BY late, drop`

// copyInBulk is copyRows for an empty database, in a transaction. Postgres builds an index of a
// million rows much faster than it adds them one by one. So the segment table gets its indexes
// after its rows. A row that breaks a constraint gives the same SQLSTATE as in copyRows.
func copyInBulk(ctx context.Context, conn *pgx.Conn, t dumpedTable, rows io.Reader) error {
	if t.Name != segmentTable {
		return copyRows(ctx, conn, t, rows)
	}
	listed, err := conn.Query(ctx, indexingsOf, t.Name)
	if err != nil {
		return err
	}
	indexings, err := pgx.CollectRows(listed, pgx.RowToStructByPos[indexing])
	if err != nil {
		return err
	}

	for _, i := range slices.Backward(indexings) {
		if _, err := conn.Exec(ctx, i.Drop); err != nil {
			return err
		}
	}
	if err := copyRows(ctx, conn, t, rows); err != nil {
		return err
	}
	step := progress.Begin(ctx, "building the indexes of "+t.Name, len(indexings))
	defer step.End()
	for _, i := range indexings {
		if _, err := conn.Exec(ctx, i.Make); err != nil {
			return err
		}
		step.Add(1)
	}

	// Brokers ask at once, and autovacuum may not come for a minute. Without statistics, Postgres
	// plans their queries as for a small table.
	_, err = conn.Exec(ctx, `ANALYZE `+segmentTable)
	return err
}
