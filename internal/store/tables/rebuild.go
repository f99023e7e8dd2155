package tables

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// DropColumns implements table.Store.
func (s *Store) DropColumns(ctx context.Context, t table.Table, next iceberg.Schema) error {
	schema, sum := encodeSchema(next)
	return s.update(ctx, "drop columns of a table", t, func(l *locked) error {
		if current, err := s.get(ctx, l, t); err != nil || current.Revision != t.Revision {
			return cmp.Or(err, table.ErrConflict)
		}
		l.revise(`, fence = gen_random_uuid(), stale = true, rewrite_after = '', schema = $2, schema_sums = $3`,
			schema, []int64{sum})
		return nil
	})
}

// Reset implements table.Store.
func (s *Store) Reset(ctx context.Context, t table.Table, grace time.Duration) error {
	return s.updateLong(ctx, "reset a table", t, func(l *locked) error {
		current, err := s.get(ctx, l, t)
		schema, sum := encodeSchema(baseAfter(current.Schema))
		l.clear(grace)
		l.queue(`DELETE FROM iceberg_partition WHERE table_id = $1`)
		l.revise(`, errors = '{}', infer = $2, subject = $3, message = $4, may_lack = $5, schema = $6,
			schema_sums = $7, lacking_rows = 0`, t.Infer, t.Subject, t.Message, t.MayLack, schema, []int64{sum})
		return err
	})
}

// clear has all records converted again. The positions stay, since set-aside files rely on them.
func (l *locked) clear(grace time.Duration) {
	l.doom(grace, `state IN (1, 2, 3)`)
	l.queue(`DELETE FROM iceberg_bound WHERE table_id = $1`)
	l.queue(`DELETE FROM iceberg_group WHERE table_id = $1`)
	l.queue(`DELETE FROM iceberg_claim WHERE table_id = $1`)
	l.queue(`UPDATE iceberg_partition SET report = NULL, reported_at = NULL WHERE table_id = $1`)
	l.revise(`, fence = gen_random_uuid(), stale = true, building = true`)
}

// SaveMaintenance implements table.Store.
func (s *Store) SaveMaintenance(ctx context.Context, t table.Table) error {
	return s.update(ctx, "save the progress of a table", t, func(l *locked) error {
		if l.latest && !t.Building { // it has inherited their tombstones: see restart
			l.queue(`UPDATE iceberg_object SET partitions = '{}', starts = '{}', ends = '{}'
				WHERE table_id = $1 AND state = 5 AND partitions <> '{}'`)
		}
		// Under one fence work only ends, whatever a former committer still says.
		l.revise(`, building = building AND $2, widening = widening AND $3,
			pinned_key = CASE WHEN $3 THEN pinned_key ELSE '' END,
			rewrite_after = CASE WHEN $4 AND rewrite_after IS NOT NULL THEN $5 END,
			lacking_rows = $6, may_lack = greatest(may_lack, $7)`,
			t.Building, t.Widening, t.Rewriting, t.RewriteAfter, t.LackingRows, t.MayLack)
		return nil
	})
}

// Promote implements table.Store.
func (s *Store) Promote(ctx context.Context, t table.Table, grace time.Duration) error {
	return s.updateLong(ctx, "replace a table by its successor", t, func(l *locked) error {
		former := locked{Tx: l.Tx}
		var lacking int64
		err := l.QueryRow(ctx, `DELETE FROM iceberg_table
			WHERE topic_id = $1 AND latest = $2 AND NOT successor AND table_id <> $3 RETURNING table_id, lacking_rows`,
			t.Topic, t.Latest, t.ID).Scan(&former.id, &lacking)
		if err != nil && !errors.Is(err, pgx.ErrNoRows) {
			return err
		}
		former.doom(grace, `state IN (1, 2, 3)`)
		l.revise(`, successor = false, may_lack = 0,
			lacking_rows = CASE WHEN $2 > may_lack THEN $2 ELSE 0 END`, lacking)
		return l.SendBatch(ctx, &former.writes).Close()
	})
}
