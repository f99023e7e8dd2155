package tables

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/table"
)

// Report implements table.Store.
func (s *Store) Report(ctx context.Context, t table.Table, reports []table.Report) error {
	if len(reports) == 0 {
		return nil
	}
	return s.exec(ctx, "report the lag of a table", `INSERT INTO iceberg_partition AS o
			(table_id, partition, report, reported_at)
		SELECT table_id, (r ->> 'partition')::int, r - 'epochs', now()
		FROM (SELECT table_id FROM iceberg_table WHERE table_id = $1 FOR UPDATE) AS t, jsonb_array_elements($2) AS r
		ON CONFLICT (table_id, partition) DO UPDATE SET report = excluded.report, reported_at = now()
			WHERE o.report IS NULL OR o.report -> 'leader_epoch' <= excluded.report -> 'leader_epoch'`, t.ID, reports)
}

// ReportError implements table.Store.
func (s *Store) ReportError(ctx context.Context, t table.Table, job, message string) error {
	message = fmt.Sprintf("%.1000s", strings.ReplaceAll(strings.ToValidUTF8(message, "?"), "\x00", "?"))
	return s.exec(ctx, "report an error of a table", `UPDATE iceberg_table
		SET errors = CASE $3::text WHEN '' THEN errors - $2::text
			ELSE errors || jsonb_build_object($2, jsonb_build_object('message', $3, 'at', now())) END
		WHERE table_id = $1 AND coalesce(errors -> $2::text ->> 'message', '') <> $3::text`, t.ID, job, message)
}

// Status implements table.Store.
func (s *Store) Status(ctx context.Context, like table.Table) (st table.Status, err error) {
	err = s.conn().View(ctx, readOp, func(ctx context.Context, tx pgx.Tx) (err error) {
		if st, err = s.lag(ctx, tx, like); err != nil {
			return err
		}
		// The objects with rows but no ranges are delete files.
		err = tx.QueryRow(ctx, `SELECT files, row_count - (SELECT coalesce(sum(row_count), 0) FROM iceberg_object
					WHERE $2 AND table_id = $1 AND state = 2 AND partitions IS NULL), bad_rows, bytes, stored_bytes,
				(SELECT coalesce(sum(rest_rows), 0) FROM iceberg_object
					WHERE table_id = $1 AND state = 2 AND rest_rows > 0)
			FROM iceberg_count WHERE table_id = $1`, st.ID, st.Latest).
			Scan(&st.Files, &st.Rows, &st.BadRows, &st.Bytes, &st.StoredBytes, &st.RestRows)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) { // a table without objects has no row
			return err
		}
		st.SetAside, err = readerOf(ctx, tx).read(false,
			`iceberg_object WHERE table_id = $1 AND state = 5 AND retired IS DISTINCT FROM 0 ORDER BY key`, st.ID)
		if err != nil {
			return err
		}
		st.Errors, err = db.CollectByPos[table.JobError](ctx, tx, `SELECT key, value ->> 'message',
			(value ->> 'at')::timestamptz FROM iceberg_table, jsonb_each(errors) WHERE table_id = $1 ORDER BY 3 DESC`,
			st.ID)
		return err
	})
	return st, err
}

// StoredBytes implements table.Store.
func (s *Store) StoredBytes(ctx context.Context) (bytes int64, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(sum(stored_bytes), 0) FROM iceberg_count`).Scan(&bytes)
	})
	return bytes, err
}

// Lag implements table.Store.
func (s *Store) Lag(ctx context.Context, like table.Table) (st table.Status, err error) {
	err = s.conn().View(ctx, readOp, func(ctx context.Context, tx pgx.Tx) (err error) {
		st, err = s.lag(ctx, tx, like)
		return err
	})
	return st, err
}

func (s *Store) lag(ctx context.Context, tx pgx.Tx, like table.Table) (st table.Status, err error) {
	if st.Table, err = s.get(ctx, tx, like); err == nil {
		err = readLag(ctx, tx, &st)
	}
	return st, err
}

func readLag(ctx context.Context, tx pgx.Tx, st *table.Status) error {
	rows, err := tx.Query(ctx, `SELECT coalesce(report, jsonb_build_object('partition', p.partition)),
			(leader >= 0 AND leader_epoch = (report ->> 'leader_epoch')::int) IS TRUE,
			greatest(now() - reported_at, '0'), log_start_offset, leader < 0
		FROM partition AS p LEFT JOIN iceberg_partition AS i ON table_id = $1 AND i.partition = p.partition
		WHERE topic_id = $2 ORDER BY p.partition`, st.ID, st.Topic)
	if err != nil {
		return err
	}
	partitions, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (p table.PartitionState, err error) {
		err = row.Scan(&p.Report, &p.Current, &p.Age, &p.LogStart, &p.Leaderless)
		return p, err
	})
	if err != nil {
		return err
	}

	claimed, err := readClaims(ctx, tx, st.ID)
	if err != nil {
		return err
	}
	staged, err := db.CollectByPos[table.Range](ctx, tx, `SELECT r.*
		FROM iceberg_object, unnest(partitions, starts, ends) AS r WHERE table_id = $1 AND state = 1`, st.ID)
	st.SetLag(partitions, claimed, table.Normalize(staged))
	return err
}
