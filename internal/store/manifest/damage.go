package manifest

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// refusalHolds is how long it counts that a damaged segment cannot be uploaded again. Then another
// report has it tried again: a replica may have come back meanwhile.
const refusalHolds = time.Hour

// ReportDamage notes that the objects of a live segment in the bucket are damaged or missing, and
// how. The partition's leader finds it by DamagedSegments, and uploads the segment again. refused
// is why that was not possible a short while ago, empty if nothing is known against it. A segment
// that is not live is left alone. If the segment shares its objects, and the one that they were
// uploaded as is live in a topic that exists, the report is about that one: its leader may still
// have the records.
func (s *Store) ReportDamage(ctx context.Context, id uuid.UUID, problem string) (refused string, err error) {
	err = s.db.Update(ctx, db.TieringOp("report a damaged segment"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `INSERT INTO damaged_segment AS d (segment_id, problem)
			SELECT segment_id, $2 FROM remote_segment WHERE state = 1 AND segment_id =
				coalesce((SELECT o.segment_id FROM remote_segment f JOIN remote_segment o ON o.segment_id = f.shares
					WHERE f.segment_id = $1 AND f.state = 1 AND o.state = 1
						AND EXISTS (SELECT FROM topic AS t WHERE t.topic_id = o.topic_id)), $1)
			ON CONFLICT (segment_id) DO UPDATE SET problem = $2,
				refused = CASE WHEN d.refused_at > clock_timestamp() - $3::interval THEN d.refused ELSE '' END
			RETURNING refused`, id, problem, refusalHolds)
		if err != nil {
			return err
		}
		_, err = pgx.ForEachRow(rows, []any{&refused}, func() error { return nil })
		return err
	})
	return refused, err
}

// pruneReports deletes the reports about segments that are not live any more, which every query passes over. The
// subquery is a lookup for each report, whereas Postgres would scan all segments for NOT EXISTS.
func pruneReports(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `DELETE FROM damaged_segment WHERE segment_id IN (
		SELECT segment_id FROM damaged_segment AS d
		WHERE (SELECT state FROM remote_segment AS s WHERE s.segment_id = d.segment_id) IS DISTINCT FROM 1
		FOR UPDATE SKIP LOCKED)`)
	return err
}

// DamagedSegments lists live segments that were reported and may be uploaded again, of all
// partitions, by offset: at most limit of those that come after the segment after. The zero value
// comes before all. One whose index is withdrawn is always listed: nobody else notices its return.
func (s *Store) DamagedSegments(ctx context.Context, after metadata.RemoteSegment,
	limit int) ([]metadata.RemoteSegment, error) {
	var out []metadata.RemoteSegment
	err := s.db.Query(ctx, db.TieringOp("list damaged segments"), func(ctx context.Context, q db.Querier) error {
		// OFFSET 0 makes Postgres look up the segment of each report. For a join it may scan all segments.
		rows, err := q.Query(ctx, `SELECT `+SegmentColumns+` FROM (
				SELECT s.* FROM damaged_segment AS d,
					LATERAL (SELECT * FROM remote_segment WHERE segment_id = d.segment_id OFFSET 0) AS s
				WHERE (d.refused = '' OR d.at_restore) AND (d.refused = '' OR s.idx_bytes = 0)) AS remote_segment
			WHERE state = 1 AND (topic_id, partition, base_offset) > ($2, $3, $4)
			ORDER BY topic_id, partition, base_offset LIMIT $1`,
			limit, after.TopicPartition.TopicID, after.TopicPartition.Partition, after.BaseOffset)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, ScanSegment)
		return err
	})
	return out, err
}

// SettleDamage ends the report about a segment that stays as it is: refused says why it cannot be
// uploaded again; empty: it is not damaged.
func (s *Store) SettleDamage(ctx context.Context, id uuid.UUID, refused string) error {
	return s.db.Update(ctx, db.TieringOp("settle a damaged segment"), func(ctx context.Context, tx pgx.Tx) error {
		if refused == "" {
			_, err := tx.Exec(ctx, `DELETE FROM damaged_segment WHERE segment_id = $1`, id)
			return err
		}
		_, err := tx.Exec(ctx, `UPDATE damaged_segment SET refused = $2, refused_at = clock_timestamp()
			WHERE segment_id = $1`, id, refused)
		return err
	})
}

// DamageOf says what is wrong with the live segments of tp that were reported, by base offset.
func (s *Store) DamageOf(ctx context.Context, tp metadata.TopicPartition) (map[int64]string, error) {
	problems := map[int64]string{}
	err := s.db.Query(ctx, db.SegmentOp("list the damage of a partition"),
		func(ctx context.Context, q db.Querier) error {
			rows, err := q.Query(ctx, `SELECT base_offset, problem
			FROM damaged_segment JOIN remote_segment USING (segment_id)
			WHERE topic_id = $1 AND partition = $2 AND state = 1`, tp.TopicID, tp.Partition)
			if err != nil {
				return err
			}

			var base int64
			var problem string
			_, err = pgx.ForEachRow(rows, []any{&base, &problem}, func() error {
				problems[base] = problem
				return nil
			})
			return err
		})
	return problems, err
}
