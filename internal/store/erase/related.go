package erase

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// Postgres does not record the source of a fork or of restored records, so both queries go by segments. The rows of
// deleted segments stay for a week.

// knownTopics selects the topics that exist or can be restored.
const knownTopics = `SELECT topic_id FROM topic UNION ALL SELECT topic_id FROM kept_topic`

// topicsWithSegments selects the topics that remote_segment names, without reading live segments.
const topicsWithSegments = `SELECT topic_id FROM segment_total WHERE partition >= 0 GROUP BY 1 HAVING sum(segments) > 0
	UNION SELECT topic_id FROM remote_segment WHERE state = 0 UNION SELECT topic_id FROM remote_segment WHERE state = 3`

// RelatedTopics lists the other topics that may have records of a topic: those that share objects with it, and those
// that exist and have had a segment with the same content. Deleted ones have "(deleted)" behind their names.
// It compares all segments, without a timeout, unless no other topic has any.
func (s *Store) RelatedTopics(ctx context.Context, topic metadata.TopicID) (names []string, err error) {
	const content = `partition, base_offset, max_timestamp, log_bytes, log_crc32c`
	err = s.db.ViewLong(ctx, db.AdminOp("list forks"), func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, `WITH pair AS (SELECT DISTINCT f.topic_id AS fork, o.topic_id AS origin
				FROM remote_segment AS f JOIN remote_segment AS o ON o.segment_id = f.shares
				WHERE f.shares IS NOT NULL),
			used AS (SELECT `+content+` FROM remote_segment WHERE topic_id = $1 AND shares IS NULL
				UNION ALL SELECT `+content+` FROM remote_segment WHERE segment_id IN (
					SELECT shares FROM remote_segment WHERE topic_id = $1 AND shares IS NOT NULL UNION ALL
					SELECT segment_id FROM erasure_finding JOIN erasure USING (erasure_id) WHERE topic_id = $1))
			SELECT ARRAY(SELECT `+topicName+` FROM (SELECT fork AS topic_id FROM pair WHERE origin = $1
				UNION SELECT origin FROM pair WHERE fork = $1
				UNION SELECT topic_id FROM used JOIN remote_segment USING (`+content+`)
					WHERE log_bytes > 0 AND topic_id <> $1 AND topic_id IN (`+knownTopics+`)
				) AS r WHERE $1 <> ANY (`+topicsWithSegments+`) ORDER BY 1)`, topic).Scan(&names)
	})
	return names, err
}

// PurgedSources lists the permanently deleted topics from which a topic may have inherited records: all that had
// segments, or none if only producers have ever filled the topic. A topic that Postgres merely does not know, as after
// a restore to an earlier time, is not among them. It fails until brokers have reconciled a failover.
func (s *Store) PurgedSources(ctx context.Context, topic metadata.TopicID) (ids []metadata.TopicID, err error) {
	err = s.db.ViewLong(ctx, db.TieringOp("list purged topics"), func(ctx context.Context, tx pgx.Tx) error {
		// A fork that a restore has adopted from the bucket may have no first epochs.
		return tx.QueryRow(ctx, `SELECT ARRAY(SELECT topic_id FROM (`+topicsWithSegments+`) AS s
			WHERE EXISTS (SELECT FROM topic WHERE topic_id = $1 AND first_epochs IS NOT NULL)
				OR EXISTS (SELECT FROM cluster WHERE restore_id IS NOT NULL)
			EXCEPT (`+knownTopics+`)) WHERE settled_history()`, topic).Scan(&ids)
	})
	return ids, err
}
