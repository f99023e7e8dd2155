package tables

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"varve/internal/store/db"
	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/metadata"
)

// selectTables leaves out the schemas whose hashes are in $1.
const selectTables = `SELECT table_id, topic_id, ` + currentFence + `, infer, metadata_key, sequence,
		committed_at, revision, stale, table_id IN (SELECT table_id FROM iceberg_object WHERE state = 1),
		k.topic_id IS NOT NULL, k.topic_id IS NULL AND topic.topic_id IS NULL,
		(history_id = (SELECT h.history_id FROM history AS h WHERE server_history() IN ('', h.server))) IS NOT TRUE,
		schema_sums[1], CASE WHEN schema_sums[1] = ANY ($1) THEN NULL ELSE schema END
	FROM iceberg_table AS t LEFT JOIN topic USING (topic_id) LEFT JOIN kept_topic AS k USING (topic_id) `

// readTables returns the tables that clause selects, and their schemas by hash. args begin at $2.
func (s *Store) readTables(ctx context.Context, q db.Querier, clause string, args ...any) ([]table.Table,
	map[int64]iceberg.Schema, error) {
	cached, schemas := *s.schemas.Load(), map[int64]iceberg.Schema{}
	rows, err := q.Query(ctx, selectTables+clause, append([]any{slices.Collect(maps.Keys(cached))}, args...)...)
	if err != nil {
		return nil, nil, err
	}
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (t table.Table, err error) {
		var sum int64
		var schema []byte
		err = row.Scan(&t.ID, &t.Topic, &t.Fence, &t.Infer, &t.MetadataKey, &t.Sequence,
			(*zeronull.Timestamptz)(&t.CommittedAt), &t.Revision, &t.Stale, &t.HasStaged,
			&t.Deleted, &t.Purged, &t.Unchecked, &sum, &schema)
		if t.Schema = cached[sum]; err == nil && schema != nil {
			err = json.Unmarshal(schema, &t.Schema)
		}
		schemas[sum] = t.Schema
		return t, err
	})
	return all, schemas, err
}

// encodeSchema returns a schema as it is stored, and a hash that is the same once it has been read back.
func encodeSchema(schema iceberg.Schema) (data []byte, sum int64) {
	var decoded iceberg.Schema     // with invalid UTF-8 replaced
	data, _ = json.Marshal(schema) // plain values cannot fail
	_ = json.Unmarshal(data, &decoded)
	data, _ = json.Marshal(decoded)
	hash := sha256.Sum256(data)
	return data, int64(binary.BigEndian.Uint64(hash[:]))
}

// List implements table.Store.
func (s *Store) List(ctx context.Context) (all []table.Table, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) (err error) {
		var schemas map[int64]iceberg.Schema
		if all, schemas, err = s.readTables(ctx, q, `ORDER BY topic_id`); err == nil {
			s.schemas.Store(&schemas)
		}
		return err
	})
	return all, err
}

// Get implements table.Store.
func (s *Store) Get(ctx context.Context, topic metadata.TopicID) (t table.Table, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) (err error) {
		t, err = s.get(ctx, q, topic)
		return err
	})
	return t, err
}

func (s *Store) get(ctx context.Context, q db.Querier, topic metadata.TopicID) (table.Table, error) {
	found, _, err := s.readTables(ctx, q, `WHERE topic_id = $2`, topic)
	if err != nil {
		return table.Table{}, err
	}
	if len(found) == 0 {
		return table.Table{}, table.ErrNotFound
	}
	return found[0], nil
}

// Create implements table.Store.
func (s *Store) Create(ctx context.Context, topic metadata.TopicID, infer bool) (table.Table, error) {
	schema, sum := encodeSchema(table.BaseSchema())
	err := s.exec(ctx, "create a table", `INSERT INTO iceberg_table
			(table_id, topic_id, infer, history_id, schema, schema_sums)
		SELECT gen_random_uuid(), topic_id, $2, history_id, $3, $4 FROM topic, history
		WHERE topic_id = $1 ON CONFLICT DO NOTHING`, topic, infer, schema, []int64{sum})
	if err != nil {
		return table.Table{}, err
	}
	return s.Get(ctx, topic)
}

// Drop implements table.Store.
func (s *Store) Drop(ctx context.Context, t table.Table) error {
	err := s.updateLong(ctx, "drop a table", t, func(l *locked) error {
		l.doom(0, `state IN (1, 2, 3)`)
		l.queue(`DELETE FROM iceberg_table WHERE table_id = $1`)
		return nil
	})
	if errors.Is(err, table.ErrNotFound) {
		return nil
	}
	return err
}

// Evolve implements table.Store.
func (s *Store) Evolve(ctx context.Context, t table.Table, next iceberg.Schema) error {
	if next.ID <= t.Schema.ID || next.LastFieldID < t.Schema.LastFieldID {
		return errors.New("the next schema of a table reuses ids")
	}
	_, before := encodeSchema(t.Schema)
	schema, sum := encodeSchema(next)
	return s.update(ctx, "change the columns of a table", t, func(l *locked) error {
		if l.schemaSums[0] == before {
			l.revise(`, schema = $2, schema_sums = $3::bigint || schema_sums`, schema, sum)
		} else if !slices.Contains(l.schemaSums, sum) {
			return table.ErrConflict
		}
		return nil
	})
}

// Rebuild implements table.Store.
func (s *Store) Rebuild(ctx context.Context, t table.Table, infer bool, grace time.Duration) error {
	return s.updateLong(ctx, "rebuild a table", t, func(l *locked) error {
		current, err := s.get(ctx, l, t.Topic)
		if err != nil {
			return err
		}
		base := table.BaseSchema()
		base.ID, base.LastFieldID = current.Schema.ID+1, current.Schema.LastFieldID
		schema, sum := encodeSchema(base)

		l.doom(grace, `state IN (1, 2, 3)`)
		l.queue(`DELETE FROM iceberg_bound WHERE table_id = $1`)
		l.queue(`DELETE FROM iceberg_group WHERE table_id = $1`)
		l.queue(`DELETE FROM iceberg_claim WHERE table_id = $1`)
		l.queue(`DELETE FROM iceberg_partition WHERE table_id = $1`)
		l.revise(`, fence = gen_random_uuid(), stale = true, errors = '{}',
			infer = $2, schema = $3, schema_sums = $4`, infer, schema, []int64{sum})
		return nil
	})
}

// MarkChecked implements table.Store.
func (s *Store) MarkChecked(ctx context.Context, t table.Table) error {
	return s.update(ctx, "mark a table as checked", t, func(l *locked) error {
		// A commit takes more than a millisecond, so the clock is ahead of every number that was used.
		l.queue(`UPDATE iceberg_table AS t SET history_id = h.history_id, revision = gen_random_uuid(),
				sequence = greatest(sequence, (extract(epoch FROM clock_timestamp()) * 1000)::bigint)
			FROM history AS h WHERE table_id = $1 AND t.history_id IS DISTINCT FROM h.history_id`)
		return nil
	})
}
