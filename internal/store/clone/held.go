package clone

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// The inputs of compaction and of merges stay in the bucket for a while. A fork may share them in the place of live
// segments, which lack records in favour of later ones.

// isHeld holds for such an input, unless a broker has begun to delete its objects. A row that shares has none.
const isHeld = `state = 2 AND reason IN ('` + metadata.ReasonCompacted + `', '` + metadata.ReasonMerged + `')
	AND (shares IS NOT NULL OR ` + manifest.Claim + ` IS NULL)`

// afterHorizon holds for a doomed segment s whose values still have their tombstones. Compaction does not wait for the
// deletion of objects that a fork shares.
const afterHorizon = `NOT EXISTS (SELECT FROM compaction AS c
	WHERE c.topic_id = s.topic_id AND c.partition = s.partition AND s.changed_at <= c.horizon_at)`

// LiveAndHeld lists the live segments of tp, and the held inputs of compaction and merges, as of one moment. Both are
// by base offset. Any gapless mixture of them is right if it reaches their greatest CompactedTo.
//
// A held segment whose objects a fork shares may have erased keys. Only its tombstone in the bucket tells.
func (s *Store) LiveAndHeld(ctx context.Context, tp metadata.TopicPartition) (live, held []metadata.RemoteSegment,
	err error) {
	// For other reasons a successor may have been given up, as after an unclean election. Its inputs then have other
	// records than the log.
	sameHistory := append(metadata.RetentionReasons(), metadata.ReasonCompacted, metadata.ReasonErased,
		metadata.CauseRepair.Reason(), manifest.ReasonGivenUp)

	var all []metadata.RemoteSegment
	err = s.db.ViewLong(ctx, db.TieringOp("list held segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `WITH dropped AS MATERIALIZED (SELECT base_offset, end_offset, created_at
				FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND `+manifest.IsRemoval+`
					AND reason <> ALL ($3))
			SELECT `+manifest.SegmentColumns+` FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 1
			UNION ALL SELECT `+manifest.SegmentColumns+` FROM remote_segment AS s
			WHERE topic_id = $1 AND partition = $2 AND `+isHeld+` AND `+afterHorizon+`
				AND NOT EXISTS (SELECT FROM dropped AS d WHERE d.created_at >= s.created_at
					AND d.base_offset < s.end_offset AND s.base_offset < d.end_offset)
			ORDER BY base_offset`, tp.TopicID, tp.Partition, sameHistory)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, manifest.ScanSegment)
		return err
	})

	for i := range all {
		if all[i].State == metadata.SegmentLive {
			live = append(live, all[i])
		} else {
			held = append(held, all[i])
		}
	}
	return live, held, err
}

// keepHeld has the objects of held segments stay for as long as somebody shares them. It has to come before the rows
// that do: from then on, the trigger of migration 25 lets nobody change the segments.
func keepHeld(ctx context.Context, tx pgx.Tx, c copyColumns) error {
	_, err := tx.Exec(ctx, `UPDATE remote_segment SET claimed_until = 'infinity'
		FROM unnest($1::uuid[], $2::boolean[]) AS c (original, shared)
		WHERE segment_id = original AND shared AND shares IS NULL AND `+isHeld, c.from, c.shared)
	return err
}

// setCompactedOffsets gives the partitions of a new topic the greatest CompactedTo of their copies.
func setCompactedOffsets(ctx context.Context, tx pgx.Tx, copies []metadata.SegmentCopy) error {
	var partitions []int32
	var offsets []int64
	for i := range copies {
		if to := &copies[i].To; to.CompactedTo > 0 {
			partitions = append(partitions, to.TopicPartition.Partition)
			offsets = append(offsets, to.CompactedTo)
		}
	}
	if len(offsets) == 0 {
		return nil
	}

	_, err := tx.Exec(ctx, `UPDATE partition AS p SET compacted_offset = c.off
		FROM (SELECT part, max(off) AS off FROM unnest($2::int[], $3::bigint[]) AS u (part, off) GROUP BY part) AS c
		WHERE p.topic_id = $1 AND p.partition = c.part`, copies[0].To.TopicPartition.TopicID, partitions, offsets)
	return err
}
