package erase

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// A ScanSize is what one leader has to read in one storage class.
type ScanSize struct {
	Leader                          metadata.BrokerID
	Class                           string // empty: the bucket's default
	Segments, LogBytes, StoredBytes int64
}

// ScanSizes sums the objects of a topic's live and doomed segments. Only for those that a fork shares does it read
// rows of segments.
func (s *Store) ScanSizes(ctx context.Context, topic metadata.TopicID) (sizes []ScanSize, err error) {
	err = s.db.ViewLong(ctx, db.AdminOp("estimate an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		sizes, err = db.CollectByPos[ScanSize](ctx, tx, `WITH
			total AS (SELECT * FROM segment_total WHERE topic_id = $1 AND partition >= 0),
			object AS (SELECT partition, storage_class COLLATE "C" AS class, segments, log_bytes, stored_bytes
				FROM total WHERE NOT shared
				UNION ALL SELECT f.partition, coalesce(o.storage_class, ''), 1, o.log_bytes,
					coalesce(o.stored_bytes, o.log_bytes)
				FROM remote_segment AS f JOIN remote_segment AS o ON o.segment_id = f.shares
				WHERE f.topic_id = $1 AND (f.state = 1 OR f.state = 2)
					AND (SELECT sum(segments) > 0 FROM total WHERE shared))
			SELECT coalesce(leader, -1), class, sum(segments)::bigint, sum(log_bytes)::bigint, sum(stored_bytes)::bigint
			FROM object AS o LEFT JOIN partition AS p ON p.topic_id = $1 AND p.partition = o.partition
			GROUP BY 1, 2 HAVING sum(segments) > 0`, topic)
		return err
	})
	return sizes, err
}
