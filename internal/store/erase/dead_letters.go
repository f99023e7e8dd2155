package erase

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/config"
	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// NoteDeadLetterCopies records that destination may have copies of records of source. A repeat writes nothing.
func (s *Store) NoteDeadLetterCopies(ctx context.Context, source, destination metadata.TopicID) error {
	return s.db.Update(ctx, db.SegmentOp("note a dead-letter topic"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO dead_letter_copy (source_id, destination_id) VALUES ($1, $2)
			ON CONFLICT DO NOTHING`, source, destination)
		return err
	})
}

// DeadLetterTopics lists the topics, also restorable ones, that may have dead letters with copies of records of
// source, or copies of those. Present settings count too, because a restore may have lost the latest notes.
func (s *Store) DeadLetterTopics(ctx context.Context, source metadata.TopicID) (out []metadata.DeadLetterTopic,
	err error) {
	err = s.db.Query(ctx, db.AdminOp("list dead-letter topics"), func(ctx context.Context, q db.Querier) error {
		out, err = db.CollectByPos[metadata.DeadLetterTopic](ctx, q, `WITH RECURSIVE
			route AS (SELECT source_id, destination_id FROM dead_letter_copy
				UNION SELECT p.topic_id, t.topic_id FROM group_config AS named
					JOIN group_config AS copied USING (group_id) JOIN topic AS t ON t.name = named.value
					JOIN share_partition AS p ON p.group_id = convert_to(named.group_id, 'UTF8')
					WHERE named.name = $2 AND copied.name = $3 AND copied.value = 'true'),
			holder (topic_id) AS (SELECT $1::uuid
				UNION SELECT destination_id FROM route JOIN holder ON source_id = topic_id)
			SELECT topic_id, coalesce(t.name, k.name), t.name IS NULL FROM holder
				LEFT JOIN (SELECT * FROM topic AS t WHERE NOT `+schema.IsHidden+`) AS t USING (topic_id)
				LEFT JOIN kept_topic AS k USING (topic_id)
			WHERE topic_id <> $1 AND coalesce(t.name, k.name) <> '' ORDER BY 2, 3, 1`,
			source, config.DeadLetterTopic, config.DeadLetterCopyRecord)
		return err
	})
	return out, err
}

// SummarizeErasures returns what erasures have done to a partition.
func (s *Store) SummarizeErasures(ctx context.Context, tp metadata.TopicPartition) (out metadata.ErasureSummary,
	err error) {
	err = s.db.Query(ctx, db.AdminOp("summarize erasures"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT count(*), coalesce(bool_or(done_at IS NULL), false),
				greatest(max(end_offset), max(max_end_offset), 0)
			FROM erasure JOIN erasure_partition USING (erasure_id)
			WHERE topic_id = $1 AND partition = $2 AND NOT dry_run`, tp.TopicID, tp.Partition).
			Scan(&out.Count, &out.Running, &out.End)
	})
	return out, err
}
