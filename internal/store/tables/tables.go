package tables

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"varve/internal/store/db"
	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/metadata"
)

// selectTables leaves out the schemas whose hashes are in $1.
const selectTables = `SELECT table_id, topic_id, coalesce(k.name, topic.name, ''),
		` + currentFence + `, infer, metadata_key, sequence,
		committed_at, revision, stale, table_id IN (SELECT table_id FROM iceberg_object WHERE state = 1),
		k.topic_id IS NOT NULL, k.topic_id IS NULL AND topic.topic_id IS NULL,
		(history_id = (SELECT h.history_id FROM history AS h WHERE server_history() IN ('', h.server))) IS NOT TRUE,
		schema_sums[1], CASE WHEN schema_sums[1] = ANY ($1) THEN NULL ELSE schema END,
		latest, successor, coalesce(iceberg_uuid, table_id), subject, message, legacy, building,
		rewrite_after IS NOT NULL, widening, coalesce(rewrite_after, ''), lacking_rows, may_lack, pinned_key,
		pinned_sequence, oldest_snapshot, snapshot_gap, overtakes IS NOT NULL, overtakes IS TRUE
	FROM iceberg_table AS t LEFT JOIN topic USING (topic_id) LEFT JOIN kept_topic AS k USING (topic_id)
		LEFT JOIN (SELECT topic_id, latest, false AS successor,
				NOT building AND NOT widening AND lacking_rows <= may_lack AS overtakes
			FROM iceberg_table WHERE successor) AS s USING (topic_id, latest, successor) `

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
		err = row.Scan(&t.ID, &t.Topic, &t.TopicName, &t.Fence, &t.Infer, &t.MetadataKey, &t.Sequence,
			(*zeronull.Timestamptz)(&t.CommittedAt), &t.Revision, &t.Stale, &t.HasStaged,
			&t.Deleted, &t.Purged, &t.Unchecked, &sum, &schema,
			&t.Latest, &t.Successor, &t.UUID, &t.Subject, &t.Message, &t.Legacy, &t.Building,
			&t.Rewriting, &t.Widening, &t.RewriteAfter, &t.LackingRows, &t.MayLack, &t.PinnedKey, &t.PinnedSequence,
			(*zeronull.Timestamptz)(&t.Snapshots.Oldest), &t.Snapshots.MaxGap, &t.HasSuccessor, &t.Paused)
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
		if all, schemas, err = s.readTables(ctx, q, `ORDER BY topic_id, latest, successor`); err == nil {
			s.schemas.Store(&schemas)
		}
		return err
	})
	return all, err
}

// OfTopic implements table.Store.
func (s *Store) OfTopic(ctx context.Context, topic metadata.TopicID) (all []table.Table, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) (err error) {
		all, _, err = s.readTables(ctx, q, `WHERE topic_id = $2 ORDER BY latest, successor`, topic)
		return err
	})
	return all, err
}

// Get implements table.Store.
func (s *Store) Get(ctx context.Context, like table.Table) (t table.Table, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) (err error) {
		t, err = s.get(ctx, q, like)
		return err
	})
	return t, err
}

func (s *Store) get(ctx context.Context, q db.Querier, like table.Table) (table.Table, error) {
	found, _, err := s.readTables(ctx, q,
		`WHERE topic_id = $2 AND (table_id = $3 OR $4 AND latest = $5 AND successor = $6)`,
		like.Topic, like.ID, like.ID == uuid.Nil, like.Latest, like.Successor)
	if err != nil {
		return table.Table{}, err
	}
	if len(found) == 0 {
		return table.Table{}, table.ErrNotFound
	}
	return found[0], nil
}

// Create implements table.Store.
func (s *Store) Create(ctx context.Context, like table.Table) (table.Table, error) {
	base := table.BaseSchema()
	var inherited *uuid.UUID
	if like.ID = uuid.Nil; like.Successor {
		served, err := s.Get(ctx, table.Table{Topic: like.Topic, Latest: like.Latest})
		if err != nil {
			return served, err
		}
		base, inherited = baseAfter(served.Schema), &served.UUID
	}
	schema, sum := encodeSchema(base)
	// The sequence numbers of a successor stay above those of its table: see MarkChecked.
	err := s.exec(ctx, "create a table", `INSERT INTO iceberg_table (table_id, topic_id, history_id, schema,
			schema_sums, latest, successor, iceberg_uuid, infer, subject, message, legacy, may_lack, building, sequence)
		SELECT gen_random_uuid(), topic_id, history_id, $2, $3, $4::bool, $5::bool, $6, $7, $8, $9, $10, $11, $4 OR $5,
			CASE WHEN $5 THEN extract(epoch FROM clock_timestamp()) * 1000 ELSE 0 END
		FROM topic, history WHERE topic_id = $1 ON CONFLICT DO NOTHING`, like.Topic, schema, []int64{sum},
		like.Latest, like.Successor, inherited, like.Infer, like.Subject, like.Message, like.Legacy, like.MayLack)
	if err != nil {
		return table.Table{}, err
	}
	return s.Get(ctx, like)
}

// baseAfter returns the base columns, with ids that engines cannot remember from an earlier schema.
func baseAfter(earlier iceberg.Schema) iceberg.Schema {
	base := table.BaseSchema()
	base.ID, base.LastFieldID = earlier.ID+1, earlier.LastFieldID
	return base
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
			if !next.HasAll(maps.Keys(t.Schema.IDs())) {
				l.queue(`UPDATE iceberg_table SET pinned_key = metadata_key, pinned_sequence = sequence, widening = true
					WHERE table_id = $1 AND NOT widening`)
				l.revise(`, fence = gen_random_uuid(), rewrite_after = '', schema_sums = '{}'`)
			}
			l.revise(`, schema = $2, schema_sums = $3::bigint || schema_sums`, schema, sum)
		} else if !slices.Contains(l.schemaSums, sum) {
			return table.ErrConflict
		}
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
