package losses

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"varve/internal/store/db"
	"varve/metadata"
)

// isInternal holds for a row t of topic that is the mirror of the groups' offsets, and not a user's topic of that name.
const isInternal = `(t.name = '` + metadata.OffsetsTopic + `' AND (SELECT jsonb_object_agg(c.name, c.value)
	FROM topic_config AS c WHERE c.topic_id = t.topic_id) @> $1::jsonb) IS TRUE`

// Record stores losses in one round trip, and reports whether any was new. A zero FoundAt means now. A loss that is
// stored already can only get its end.
func Record(ctx context.Context, tx pgx.Tx, losses ...Loss) (changed bool, err error) {
	if len(losses) == 0 {
		return false, nil
	}
	var b pgx.Batch
	for _, l := range losses {
		b.Queue(`INSERT INTO partition_loss AS l
				(topic_id, partition, leader_epoch, first_offset, end_offset, cause, found_at)
			SELECT topic_id, $3, $4, $5, $6, $7, coalesce($8, clock_timestamp()) FROM topic AS t
			WHERE topic_id = $2 AND NOT `+isInternal+`
			ON CONFLICT (topic_id, partition, leader_epoch, first_offset) DO UPDATE
			SET end_offset = excluded.end_offset WHERE l.end_offset IS NULL AND excluded.end_offset IS NOT NULL`,
			metadata.OffsetsTopicConfigs(), l.TopicID, l.Partition, l.LeaderEpoch, l.First, l.End, string(l.Cause),
			zeronull.Timestamptz(l.FoundAt)).Exec(func(tag pgconn.CommandTag) error {
			changed = changed || tag.RowsAffected() > 0
			return nil
		})
	}
	err = tx.SendBatch(ctx, &b).Close()
	return changed, err
}

// RecordLosses is Record in a transaction of its own.
func (s *Store) RecordLosses(ctx context.Context, losses ...Loss) error {
	return s.db.Change(ctx, db.BrokerOp("record a loss"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		return Record(ctx, tx, losses...)
	})
}

// WithdrawLosses accepts a topic's losses of one cause, because the records have turned up. Brokers would write a
// deleted row back.
func (s *Store) WithdrawLosses(ctx context.Context, topic metadata.TopicID, cause Cause) error {
	return s.db.Change(ctx, db.BrokerOp("withdraw losses"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `UPDATE partition_loss SET accepted_at = clock_timestamp()
			WHERE (topic_id, cause) = ($1, $2) AND accepted_at IS NULL`, topic, string(cause))
		return tag.RowsAffected() > 0, err
	})
}

// Purge deletes the losses of topics that are gone for good, and the plans of rebuilds that are over: a broker of an
// earlier version has done them, or the logs have turned up.
func Purge(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `WITH gone AS (DELETE FROM partition_loss AS l
			WHERE NOT EXISTS (SELECT FROM topic AS t WHERE t.topic_id = l.topic_id)
				AND NOT EXISTS (SELECT FROM kept_topic AS k WHERE k.topic_id = l.topic_id))
		DELETE FROM planned_rebuild AS r WHERE NOT EXISTS (SELECT FROM partition AS p
			WHERE p.topic_id = r.topic_id AND p.partition = r.partition AND p.recovery = $1)`, metadata.Recovering)
	return err
}
