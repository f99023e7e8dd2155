package restore

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/config/feature"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/deletions"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// EachSegment calls f for every row of the manifest. objects is the id in the keys of the segment's
// objects, which another segment has if both share them. There may be millions of rows, which take
// longer than a broker's statement may.
func (s *Store) EachSegment(ctx context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error {
	conn, tx, err := s.beginScan(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	rows, err := tx.Query(ctx, `SELECT segment_id, coalesce(shares, segment_id), state FROM remote_segment`)
	if err != nil {
		return err
	}

	var id, objects uuid.UUID
	var state metadata.SegmentState
	_, err = pgx.ForEachRow(rows, []any{&id, &objects, &state}, func() error { f(id, objects, state); return nil })
	return err
}

// SegmentsByID returns the rows of those of ids that the manifest has, in any order.
func (s *Store) SegmentsByID(ctx context.Context, ids []uuid.UUID) (out []metadata.RemoteSegment, err error) {
	err = s.db.Update(ctx, db.SegmentOp("find segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+manifest.SegmentColumns+` FROM remote_segment WHERE segment_id = ANY ($1)`,
			ids)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, manifest.ScanSegment)
		return err
	})
	return out, err
}

// Adopt makes a segment live that was uploaded after the copy was made, and states no lineage. Live
// segments make room for it if it has all that they have and more, as one does into which they were
// merged, or if an erasure has made it of one.
//
// It returns false if the partition does not exist, if the log begins behind the segment, if other live
// segments have all of its offsets, or if one of them reaches beyond it or is of a later leader.
func (s *Store) Adopt(ctx context.Context, seg metadata.RemoteSegment) (adopted bool, err error) {
	err = s.db.Update(ctx, db.SegmentOp("adopt a segment"), func(ctx context.Context, tx pgx.Tx) error {
		e := manifest.UnfencedEdit(seg.TopicPartition, metadata.CauseRestore, seg)
		e.Reason = metadata.ReasonMerged
		if e.Remove, adopted, err = mergedInto(ctx, tx, seg); err == nil && adopted {
			adopted, err = s.adopt(ctx, tx, e)
		}
		return err
	})
	return adoption(adopted, err)
}

// adoption returns the outcome of a transaction that has called adopt. A constraint of the table
// refuses live segments that overlap, which is no failure.
func adoption(adopted bool, err error) (bool, error) {
	if _, overlaps := errors.AsType[*manifest.OverlapError](err); overlaps {
		return false, nil
	}
	return adopted && err == nil, err
}

// mergedInto returns the live segments that overlap seg, and whether seg may take their place. It
// may if there are none.
//
// It may not if one of them reaches beyond seg, is of a later leader epoch, or belongs to the copy of
// a compacted log. Nor if they have all offsets of seg from the log start on: then seg adds nothing,
// unless an erasure has made it.
func mergedInto(ctx context.Context, tx pgx.Tx, seg metadata.RemoteSegment) (ids []uuid.UUID, may bool, err error) {
	tp := seg.TopicPartition
	rows, err := tx.Query(ctx, `SELECT `+manifest.SegmentColumns+` FROM remote_segment
		WHERE topic_id = $1 AND partition = $2 AND state = 1 AND end_offset > $3 AND base_offset < $4`,
		tp.TopicID, tp.Partition, seg.BaseOffset, seg.EndOffset)
	if err != nil {
		return nil, false, err
	}
	live, err := pgx.CollectRows(rows, manifest.ScanSegment)
	if err != nil || len(live) == 0 {
		return nil, err == nil, err
	}

	logStart, _, err := logStartOf(ctx, tx, tp)
	ids, may = TakesPlaceOf(seg, live, logStart)
	return ids, may, err
}

// TakesPlaceOf is the rule of Adopt. live are the segments that overlap seg, and ids theirs.
func TakesPlaceOf(seg metadata.RemoteSegment, live []metadata.RemoteSegment, logStart int64) (ids []uuid.UUID,
	may bool) {
	if len(live) == 0 {
		return nil, true
	}
	ids = make([]uuid.UUID, len(live))
	for i, was := range live {
		if was.BaseOffset < seg.BaseOffset || was.EndOffset > seg.EndOffset || was.LeaderEpoch > seg.LeaderEpoch ||
			was.Reason == metadata.CopyOfCompacted {
			return nil, false
		}
		ids[i] = was.ID
	}

	_, adds := manifest.FirstUncovered([]metadata.RemoteSegment{seg}, live, logStart)
	return ids, adds || isErasureOf(&seg, &live[0])
}

// isErasureOf reports whether seg looks like was without some records. Release 86d9cafb does not say
// what an erasure replaces, and a fork may hold the old object. What a restored cluster has written at
// the same offsets has a much later leader epoch.
func isErasureOf(seg, was *metadata.RemoteSegment) bool {
	return seg.BaseOffset == was.BaseOffset && seg.EndOffset == was.EndOffset && seg.LogBytes < was.LogBytes &&
		seg.LeaderEpoch-was.LeaderEpoch < metadata.EpochGap
}

// logStartOf returns the log start of a partition, if that exists.
func logStartOf(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition) (offset int64, exists bool, err error) {
	err = tx.QueryRow(ctx, `SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2`,
		tp.TopicID, tp.Partition).Scan(&offset)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, false, nil
	}
	return offset, err == nil, err
}

// LowerLogStart has a log begin at offset, if it begins later. No broker may use the database yet.
func (s *Store) LowerLogStart(ctx context.Context, tp metadata.TopicPartition, offset int64) error {
	return s.db.Update(ctx, db.AdminOp("lower a log start"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE partition SET log_start_offset = $3
			WHERE topic_id = $1 AND partition = $2 AND log_start_offset > $3`, tp.TopicID, tp.Partition, offset)
		return err
	})
}

// adopt applies an edit whose segments may have no intents yet. Those that end below the log start
// are not needed. It changes nothing and returns false if that leaves none, or if the partition does
// not exist.
func (s *Store) adopt(ctx context.Context, tx pgx.Tx, e metadata.SegmentEdit) (adopted bool, err error) {
	logStart, exists, err := logStartOf(ctx, tx, e.Partition)
	wanted := len(e.Add)
	removed := func(s metadata.RemoteSegment) bool { return s.EndOffset <= logStart }
	e.Add = slices.DeleteFunc(slices.Clone(e.Add), removed)
	if !exists || wanted > 0 && len(e.Add) == 0 {
		return false, err
	}

	for _, seg := range e.Add {
		if err := manifest.InsertIntent(ctx, tx, seg, metadata.NoBroker); err != nil {
			return false, err
		}
	}

	// The cluster has reached that level since the backup. Brokers below it would take such a segment for a part of a
	// whole log. No broker follows the metadata version yet, so neither this nor a compacted offset raises it.
	if slices.ContainsFunc(e.Add, func(seg metadata.RemoteSegment) bool { return seg.CompactedTo > 0 }) {
		if err := cluster.SaveLevel(ctx, tx, feature.BucketCompaction); err != nil {
			return false, err
		}
	}
	_, err = manifest.ApplyEdits(ctx, s.db, tx, e)
	return err == nil, err
}

// AdoptRemoved puts the segment by in the place of old, which retention had removed, and which was
// rewritten after the copy was made.
func (s *Store) AdoptRemoved(ctx context.Context, old, by metadata.RemoteSegment) error {
	e := manifest.UnfencedEdit(old.TopicPartition, metadata.CauseEraseRemoved, by)
	e.Remove = []uuid.UUID{old.ID}
	return s.db.Update(ctx, db.SegmentOp("adopt a removed segment"), func(ctx context.Context, tx pgx.Tx) error {
		err := manifest.InsertIntent(ctx, tx, by, metadata.NoBroker)
		if err == nil {
			_, err = manifest.ApplyEdits(ctx, s.db, tx, e)
		}
		return err
	})
}

// AdoptCopy makes the copy of a compacted log live that was made after the copy of the database, in
// one transaction: the segments segs, of one partition, which the database does not know. all are
// the ids of all segments that belong to the copy. Other live segments make room for them.
//
// It changes nothing and returns false if the partition does not exist, if the log begins behind
// the copy, or if another live segment reaches further than the copy does.
func (s *Store) AdoptCopy(ctx context.Context, all []uuid.UUID, segs []metadata.RemoteSegment) (adopted bool,
	err error) {
	tp := segs[0].TopicPartition
	end := int64(0)
	for i := range segs {
		end = max(end, segs[i].EndOffset)
	}

	err = s.db.Update(ctx, db.SegmentOp("adopt the copy of a compacted log"),
		func(ctx context.Context, tx pgx.Tx) error {
			adopted = false
			var further bool
			err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM remote_segment WHERE topic_id = $1 AND partition = $2
			AND state = 1 AND end_offset > $3 AND segment_id <> ALL ($4))`,
				tp.TopicID, tp.Partition, end, all).Scan(&further)
			if err != nil || further {
				return err
			}

			e := manifest.UnfencedEdit(tp, metadata.CauseRestore, segs...)
			e.Reason = metadata.ReasonNewCopy
			if e.Remove, err = manifest.LiveIDs(ctx, tx, tp, `base_offset < $3 AND segment_id <> ALL ($4)`, end,
				all); err != nil {
				return err
			}
			if adopted, err = s.adopt(ctx, tx, e); !adopted {
				return err
			}
			return manifest.EndRemovedCopy(ctx, s.db, tx, tp, "", metadata.OfCompacted)
		})
	return adoption(adopted, err)
}

// PartitionSegments returns what the database has of a partition. Its live segments are those that
// end above offset from, and always the last one.
func (s *Store) PartitionSegments(ctx context.Context, tp metadata.TopicPartition,
	from int64) (p metadata.PartitionSegments, err error) {
	var end int64
	err = s.db.Query(ctx, db.SegmentOp("describe a partition"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(name, ''), log_start_offset IS NOT NULL, coalesce(log_start_offset, 0),
				CASE WHEN name IS NULL THEN EXISTS (SELECT FROM deleted_topic WHERE topic_id = $1)
					OR EXISTS (SELECT FROM removal WHERE topic_id = $1 AND partition = $3)
						AND NOT EXISTS (SELECT FROM kept_topic WHERE topic_id = $1) ELSE false END,
				coalesce((SELECT max(end_offset) FROM remote_segment
					WHERE topic_id = $1 AND partition = $2 AND state = 1), 0), coalesce(p.leader_epoch, 0)
			FROM (SELECT) AS one LEFT JOIN topic AS t ON t.topic_id = $1
				LEFT JOIN partition AS p ON p.topic_id = $1 AND p.partition = $2`,
			tp.TopicID, tp.Partition, deletions.WholeTopic).
			Scan(&p.Topic, &p.Exists, &p.LogStart, &p.Deleted, &end, &p.LeaderEpoch)
	})
	if err == nil && p.Topic == "" && !p.Deleted {
		p.Deleted, err = s.hasLeftSegments(ctx, tp.TopicID, "topic deleted")
	}

	const page = 1000
	for from = min(from, end-1); err == nil && end > 0 && from < end; {
		var rows []metadata.RemoteSegment
		if rows, err = s.manifest.LiveSegments(ctx, tp, from, page); len(rows) == 0 {
			break
		}
		p.Live = append(p.Live, rows...)
		from = rows[len(rows)-1].EndOffset
	}
	return p, err
}

// hasLeftSegments reports whether a topic does not exist, but has rows of segments. Unless reason is empty, only
// those with that reason count. No index has deleted segments by topic, so the search has no timeout.
func (s *Store) hasLeftSegments(ctx context.Context, topic metadata.TopicID, reason string) (has bool, err error) {
	op := db.SegmentOp("find the segments of a deleted topic")
	var exists bool
	err = s.db.Query(ctx, op, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM topic WHERE topic_id = $1)`, topic).Scan(&exists)
	})
	if err != nil || exists {
		return false, err
	}
	err = s.db.UpdateLong(ctx, op, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL enable_seqscan = off`); err != nil {
			return err
		}
		// Each state has its own partial index.
		const in = `EXISTS (SELECT FROM remote_segment WHERE topic_id = $1 AND $2::text IN ('', reason) AND state = `
		return tx.QueryRow(ctx, `SELECT `+in+`0) OR `+in+`1) OR `+in+`2) OR `+in+`3)`, topic, reason).Scan(&has)
	})
	return has, err
}

// StartOfLastSegments returns an offset above which the last n live segments of a partition end, and no others.
func (s *Store) StartOfLastSegments(ctx context.Context, tp metadata.TopicPartition, n int) (from int64, err error) {
	err = s.db.Query(ctx, db.SegmentOp("find the last segments"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce((SELECT end_offset FROM remote_segment
			WHERE topic_id = $1 AND partition = $2 AND state = 1 ORDER BY end_offset DESC OFFSET $3 LIMIT 1), 0)`,
			tp.TopicID, tp.Partition, n).Scan(&from)
	})
	return from, err
}

// SharedSegments returns the segments whose objects other segments share. It has no timeout.
func (s *Store) SharedSegments(ctx context.Context) (ids []uuid.UUID, err error) {
	err = s.db.UpdateLong(ctx, db.SegmentOp("list shared segments"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT DISTINCT shares FROM remote_segment WHERE shares IS NOT NULL`)
		if err == nil {
			ids, err = pgx.CollectRows(rows, pgx.RowTo[uuid.UUID])
		}
		return err
	})
	return ids, err
}

// AdoptEdit applies an edit that was made after the copy of the database. Its segments need no
// intents. Topics that share what it removes share the same bytes in what it adds, unless it
// gives up the copy of a compacted log (metadata.ReasonNewCopy).
//
// It changes nothing and returns false if the partition does not exist, if the log begins behind
// all that e adds, or if a live segment that stays has some of these offsets.
func (s *Store) AdoptEdit(ctx context.Context, e metadata.SegmentEdit) (adopted bool, err error) {
	err = s.db.Update(ctx, db.SegmentOp("adopt a segment"), func(ctx context.Context, tx pgx.Tx) error {
		if adopted, err = s.adopt(ctx, tx, e); !adopted {
			return err
		}
		switch {
		case e.Reason == metadata.ReasonNewCopy:
			return manifest.EndRemovedCopy(ctx, s.db, tx, e.Partition, "", metadata.OfCompacted)
		case len(e.Remove) > 0:
			return manifest.ShareInstead(ctx, tx, e.Remove)
		}
		return nil
	})
	return adoption(adopted, err)
}

// AdoptDoomed gives rows to segments that were uploaded after the copy was made, and replaced or
// removed since. They are doomed for their Reason, so that brokers delete their objects.
func (s *Store) AdoptDoomed(ctx context.Context, segs []metadata.RemoteSegment) error {
	for some := range slices.Chunk(segs, 500) {
		err := s.db.Update(ctx, db.SegmentOp("adopt replaced segments"), func(ctx context.Context, tx pgx.Tx) error {
			var batch pgx.Batch
			for _, seg := range some {
				batch.Queue(insertDoomed, seg.ID, seg.TopicPartition.TopicID, seg.TopicPartition.Partition,
					seg.BaseOffset, seg.EndOffset, seg.LeaderEpoch, seg.MaxTimestamp, seg.LogBytes, seg.IdxBytes,
					int64(seg.LogCRC32C), seg.HasTxnIndex, seg.Reason, seg.StoredBytes, seg.StorageClass,
					seg.CompactedTo)
			}
			return tx.SendBatch(ctx, &batch).Close()
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// insertDoomed is the statement of AdoptDoomed. The copy may have the intent of the segment.
const insertDoomed = `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
		leader_epoch, state, max_timestamp, log_bytes, idx_bytes, log_crc32c, has_txn_index, uploader, reason,
		stored_bytes, storage_class, compacted_to)
	VALUES ($1, $2, $3, $4, $5, $6, 2, $7, $8, $9, $10, $11, -1, $12, nullif($13::bigint, 0), nullif($14, ''),
		nullif($15::bigint, 0))
	ON CONFLICT (segment_id) DO UPDATE SET state = 2, changed_at = clock_timestamp(), max_timestamp = $7,
		log_bytes = $8, idx_bytes = $9, log_crc32c = $10, has_txn_index = $11, reason = $12,
		stored_bytes = excluded.stored_bytes, storage_class = excluded.storage_class,
		compacted_to = excluded.compacted_to
		WHERE remote_segment.state = 0`
