package manifest

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// KeptLogStarts returns where the logs of a deleted topic began, by partition. It returns none if
// the topic is not kept any more.
func (s *Store) KeptLogStarts(ctx context.Context, topic metadata.TopicID) (starts []int64, err error) {
	err = s.db.Query(ctx, db.AdminOp("read the partitions of a deleted topic"),
		func(ctx context.Context, q db.Querier) error {
			rows, err := q.Query(ctx, `SELECT p.log_start_offset
			FROM kept_topic, jsonb_to_recordset(partitions) AS p (partition int, log_start_offset bigint)
			WHERE topic_id = $1 ORDER BY p.partition`, topic)
			if err != nil {
				return err
			}
			starts, err = pgx.CollectRows(rows, pgx.RowTo[int64])
			return err
		})
	return starts, err
}

// IsRestorable reports whether the objects of a segment still have to be in the bucket: it is live
// in a topic that exists or can be restored, or retention has taken it out within the last time of
// within. It is false for a segment that has other objects by now, or that a broker is deleting.
func (s *Store) IsRestorable(ctx context.Context, segment *metadata.RemoteSegment,
	within time.Duration) (is bool, err error) {
	err = s.db.Query(ctx, db.SegmentOp("ask for a restorable segment"), func(ctx context.Context, q db.Querier) error {
		// A claim that lasts longer than a deleter's is that of a restore (KeepCopying).
		rows, err := q.Query(ctx, `SELECT EXISTS (SELECT FROM remote_segment AS s
			WHERE segment_id = $1 AND coalesce(shares, segment_id) = $2
				AND (EXISTS (SELECT FROM topic AS t WHERE t.topic_id = s.topic_id AND NOT `+schema.IsHidden+`)
					OR EXISTS (SELECT FROM kept_topic AS k WHERE k.topic_id = s.topic_id AND `+schema.IsKept+`))
				AND (state = 1 OR state = 2 AND reason = ANY ($3) AND changed_at > clock_timestamp() - $4::interval
					AND (`+Claim+` IS NULL OR claimed_until > clock_timestamp() + $5::interval)))`,
			segment.ID, segment.Objects().ID, metadata.RetentionReasons(), within, claimTime)
		if err != nil {
			return err
		}
		is, err = pgx.CollectExactlyOneRow(rows, pgx.RowTo[bool])
		return err
	})
	return is, err
}
