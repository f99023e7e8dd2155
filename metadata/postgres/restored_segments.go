package postgres

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// EachSegment calls f for every row of the manifest. objects is the id in the keys of the segment's
// objects, which another segment has if both share them. There may be millions of rows, which take
// longer than a broker's statement may.
func (s *Store) EachSegment(ctx context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error {
	conn, tx, err := s.beginLong(ctx, oneMoment)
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
	err = s.update(ctx, segmentOp("find segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+segmentColumns+` FROM remote_segment WHERE segment_id = ANY ($1)`, ids)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, scanSegment)
		return err
	})
	return out, err
}

// Adopt makes a segment live that was uploaded after the copy was made. Live segments make room for
// it if it has all that they have and more, as one does into which they were merged.
//
// It returns false if the partition does not exist, if the log begins behind the segment, if live
// segments have all of its offsets, or if one of them reaches beyond it or is of a later leader.
func (s *Store) Adopt(ctx context.Context, seg metadata.RemoteSegment) (adopted bool, err error) {
	err = s.update(ctx, segmentOp("adopt a segment"), func(ctx context.Context, tx pgx.Tx) error {
		adopted = false
		room, err := makeRoom(ctx, tx, seg)
		if err != nil || !room {
			return err
		}
		if adopted, err = adopt(ctx, tx, seg); err == nil && !adopted {
			return errRollback
		}
		return err
	})

	// A constraint of the table refuses live segments that overlap.
	if sqlState(err) == exclusionViolation {
		return false, nil
	}
	return adopted, err
}

// makeRoom dooms the live segments that overlap seg. It returns true if none is in seg's way any
// more, also if there was none.
//
// It changes nothing and returns false if one of them has to stay. Such a segment reaches beyond
// seg, is of a later leader epoch, or belongs to the copy of a compacted log. It does the same if
// those segments have all offsets of seg from the log start on: then seg adds nothing.
func makeRoom(ctx context.Context, tx pgx.Tx, seg metadata.RemoteSegment) (bool, error) {
	tp := seg.TopicPartition
	rows, err := tx.Query(ctx, `SELECT `+segmentColumns+` FROM remote_segment
		WHERE topic_id = $1 AND partition = $2 AND state = 1 AND end_offset > $3 AND base_offset < $4`,
		tp.TopicID, tp.Partition, seg.BaseOffset, seg.EndOffset)
	if err != nil {
		return false, err
	}
	live, err := pgx.CollectRows(rows, scanSegment)
	if err != nil || len(live) == 0 {
		return err == nil, err
	}

	ids := make([]uuid.UUID, len(live))
	for i, was := range live {
		if was.BaseOffset < seg.BaseOffset || was.EndOffset > seg.EndOffset || was.LeaderEpoch > seg.LeaderEpoch ||
			was.Reason == metadata.CopyOfCompacted {
			return false, nil
		}
		ids[i] = was.ID
	}

	var logStart int64
	err = tx.QueryRow(ctx, `SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2`,
		tp.TopicID, tp.Partition).Scan(&logStart)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if _, missing := firstUncovered([]metadata.RemoteSegment{seg}, live, logStart); !missing {
		return false, nil
	}

	_, err = tx.Exec(ctx, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(), reason = $2
		WHERE segment_id = ANY ($1)`, ids, metadata.ReasonMerged)
	return err == nil, err
}

// adopt is the statement of Adopt.
func adopt(ctx context.Context, tx pgx.Tx, seg metadata.RemoteSegment) (adopted bool, err error) {
	tp := seg.TopicPartition
	tag, err := tx.Exec(ctx, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
			leader_epoch, state, max_timestamp, log_bytes, idx_bytes, log_crc32c, has_txn_index, uploader, reason)
		SELECT $1, topic_id, partition, $4, $5, $6, 1, $7, $8, $9, $10, $11, -1, $12
		FROM partition WHERE topic_id = $2 AND partition = $3 AND log_start_offset < $5
		ON CONFLICT (segment_id) DO UPDATE SET state = 1, changed_at = clock_timestamp(), max_timestamp = $7,
			log_bytes = $8, idx_bytes = $9, log_crc32c = $10, has_txn_index = $11
			WHERE remote_segment.state = 0`,
		seg.ID, tp.TopicID, tp.Partition, seg.BaseOffset, seg.EndOffset, seg.LeaderEpoch, seg.MaxTimestamp,
		seg.LogBytes, seg.IdxBytes, int64(seg.LogCRC32C), seg.HasTxnIndex, seg.Reason)
	return tag.RowsAffected() > 0, err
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

	err = s.update(ctx, segmentOp("adopt the copy of a compacted log"), func(ctx context.Context, tx pgx.Tx) error {
		adopted = false
		var further bool
		err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM remote_segment WHERE topic_id = $1 AND partition = $2
			AND state = 1 AND end_offset > $3 AND segment_id <> ALL ($4))`,
			tp.TopicID, tp.Partition, end, all).Scan(&further)
		if err != nil || further {
			return err
		}

		_, err = tx.Exec(ctx, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(), reason = $5
			WHERE topic_id = $1 AND partition = $2 AND state = 1 AND base_offset < $3 AND segment_id <> ALL ($4)`,
			tp.TopicID, tp.Partition, end, all, metadata.ReasonNewCopy)
		if err == nil {
			err = s.endRemovedCopy(ctx, tx, tp, "", metadata.OfCompacted)
		}
		if err != nil {
			return err
		}

		// Those that end below the log start are not needed.
		for i := range segs {
			live, err := adopt(ctx, tx, segs[i])
			if err != nil {
				return err
			}
			adopted = adopted || live
		}
		if !adopted {
			return errRollback
		}
		return nil
	})
	if sqlState(err) == exclusionViolation {
		return false, nil
	}
	return adopted && err == nil, err
}
