package restore

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/internal/store/schema"
	"varve/metadata"
)

// A Hole is a range of offsets [From, To) behind the log start that no live segment has.
type Hole struct {
	Topic     string
	Partition int32
	From, To  int64
	Groups    [][]byte // whose committed offsets lie before To
	InCopy    bool     // the partition has the copy of a compacted log
}

// Holes lists the holes of all partitions, in the order of topics, partitions and offsets. A log
// counts up to its last live segment, or to the last one of the segments lost or its compacted offset if
// these are further. An accepted loss is no hole.
func (s *Store) Holes(ctx context.Context, lost []uuid.UUID) (holes []Hole, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("find what is missing"), func(tx pgx.Tx) error {
		// An empty range marks the end of what is lost, so that the hole before it is found, too.
		rows, err := tx.Query(ctx, `WITH ranges AS (
				SELECT topic_id, partition, base_offset, end_offset FROM remote_segment AS o
					WHERE state = 1 OR `+manifest.IsAcceptedLoss+`
				UNION ALL SELECT topic_id, partition, max(end_offset), max(end_offset) FROM remote_segment
					WHERE segment_id = ANY ($1) GROUP BY topic_id, partition
				UNION ALL SELECT topic_id, partition, compacted_offset, compacted_offset FROM partition AS p
					WHERE compacted_offset > 0 AND NOT EXISTS (SELECT FROM remote_segment AS s WHERE state = 1
						AND s.topic_id = p.topic_id AND s.partition = p.partition AND end_offset >= compacted_offset)),
			between_ranges AS (SELECT topic_id, partition, base_offset AS ends,
					greatest(log_start_offset, max(end_offset) OVER (PARTITION BY topic_id, partition
						ORDER BY base_offset, end_offset ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING)) AS begins
				FROM ranges JOIN partition USING (topic_id, partition))
			SELECT `+schema.ShownName+`, partition, begins, ends,
				ARRAY(SELECT group_id FROM `+schema.GroupOffsets+` AS o
					WHERE o.topic_id = b.topic_id AND o.partition = b.partition AND off < ends ORDER BY group_id),
				EXISTS (SELECT FROM remote_segment AS s
					WHERE s.topic_id = b.topic_id AND s.partition = b.partition AND state = 1 AND reason = $2)
			FROM between_ranges AS b JOIN topic AS t USING (topic_id) WHERE begins < ends ORDER BY 1, 2, 3`, lost,
			metadata.CopyOfCompacted)
		if err != nil {
			return err
		}
		holes, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Hole])
		return err
	})
	return holes, err
}

// A Remnant is what the bucket has of a partition: offsets from Start on and below End.
type Remnant struct {
	Topic      string
	Partition  int32
	Start, End int64
	Newest     int64 // the greatest timestamp in the last segment, ms; -1: there is none
}

// Remnants lists all partitions, by topic and number.
func (s *Store) Remnants(ctx context.Context) (all []Remnant, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("find what is left"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+schema.ShownName+`, partition, log_start_offset,
				greatest(log_start_offset, end_offset), coalesce(max_timestamp, -1)
			FROM partition AS p JOIN topic AS t USING (topic_id)
				LEFT JOIN LATERAL (SELECT end_offset, max_timestamp FROM remote_segment AS s
					WHERE s.topic_id = p.topic_id AND s.partition = p.partition AND state = 1
					ORDER BY end_offset DESC LIMIT 1) AS last ON true
			ORDER BY 1, 2`)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Remnant])
		return err
	})
	return all, err
}
