package manifest

import (
	"cmp"
	"context"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/metadata"
)

// ReplaceSegments puts the segments by in the place of the live segments old, in one transaction
// fenced by the leader epoch: old become doomed with reason, and the intents of by (AddIntent) live
// with the sizes, checksums and largest timestamps that by says. Readers never miss an offset.
//
// Topics that share the objects of old share those of by instead, if they have the same bytes.
//
// With metadata.ReasonNewCopy they keep what they share, and those of old that have removed records
// stay restorable (Removed).
//
// Repeating it is harmless. If the connection breaks at COMMIT, it reads what became of it.
//
// It changes nothing and fails with FENCED_LEADER_EPOCH if self no longer leads in leaderEpoch, and
// with KAFKA_STORAGE_ERROR
//   - if one of old is not live, or not of tp;
//   - if one of by has no intent with these offsets, because it was given up or never announced;
//   - if by does not cover every offset of old from the log start on;
//   - if the reason is metadata.ReasonMerged, and by begins below the log start;
//   - if another live segment covers some of the offsets of by (an *OverlapError).
func (s *Store) ReplaceSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, old []uuid.UUID, by []metadata.RemoteSegment, reason string) error {
	e := metadata.SegmentEdit{Partition: tp, Fence: metadata.Fence{Leader: self, Epoch: leaderEpoch},
		Cause: metadata.CauseRepair, Reason: reason, Remove: old, Add: by}
	switch reason {
	case metadata.ReasonMerged:
		e.Cause = metadata.CauseMerge
	case metadata.ReasonNewCopy:
		e.Cause = metadata.CauseSnapshot
	}
	return s.commitEdit(ctx, db.TieringOp("replace segments"), e)
}

// checkReplacement returns KAFKA_STORAGE_ERROR if a replacement with this effect has lost an offset,
// or if its segments were not all live.
func checkReplacement(e metadata.SegmentEdit, effect editEffect) error {
	if gone := len(e.Remove) - len(effect.removed); gone > 0 {
		return kafkaerr.New(kerr.KafkaStorageError, "%d of the %d segments of %s to replace are not live", gone,
			len(e.Remove), e.Partition)
	}

	// The new segments need not cover offsets below the log start. Nobody can read those, and
	// retention may have deleted them from the disks.
	if offset, missing := FirstUncovered(effect.removed, e.Add, effect.logStart); missing {
		return kafkaerr.New(kerr.KafkaStorageError, "no new segment of %s has offset %d, which an old one has",
			e.Partition, offset)
	}
	if e.Cause == metadata.CauseMerge && len(e.Add) > 0 {
		return checkMerge(e.Add[0], effect.logStart)
	}
	return nil
}

// ReplaceErased puts the segment by, whose intent was added, in the place of old, in one
// transaction fenced by the leader epoch of by. old is live, or retention has removed it and its
// records can be restored. by becomes the same, and counts as created when old was. If by has no
// record left, retention goes by that time. So it is no later than the newest record of old then.
//
// It fails as ReplaceSegments does, and with KAFKA_STORAGE_ERROR if old is in another state by now.
func (s *Store) ReplaceErased(ctx context.Context, old, by metadata.RemoteSegment) error {
	e := metadata.SegmentEdit{Partition: by.TopicPartition, Fence: uploaderOf(by), Cause: metadata.CauseEraseRemoved,
		Remove: []uuid.UUID{old.ID}, Add: []metadata.RemoteSegment{by}}
	if old.State == metadata.SegmentLive {
		e.Cause = metadata.CauseErase
	}
	return s.commitEdit(ctx, db.TieringOp("replace a segment with erased keys"), e)
}

// inheritAge has the segment by count as created when the newest of old was, as ReplaceErased says.
func inheritAge(ctx context.Context, tx pgx.Tx, old []uuid.UUID, by uuid.UUID) error {
	_, err := tx.Exec(ctx, `UPDATE remote_segment AS n SET created_at = CASE
			WHEN n.max_timestamp < 0 AND o.max_timestamp BETWEEN 0 AND extract(epoch FROM o.created_at) * 1000
			THEN to_timestamp(o.max_timestamp / 1000.0) ELSE o.created_at END
		FROM (SELECT max(max_timestamp) AS max_timestamp, max(created_at) AS created_at FROM remote_segment
			WHERE segment_id = ANY ($2)) AS o
		WHERE n.segment_id = $1 AND o.created_at IS NOT NULL`, by, old)
	return err
}

// replaceRemoved is ReplaceErased for a segment that retention has removed. The time of undelete
// begins anew, because a backup reads only the rows that have changed lately.
func replaceRemoved(ctx context.Context, pg *db.DB, tx pgx.Tx, old uuid.UUID, by metadata.RemoteSegment,
	self metadata.BrokerID) error {
	tag, err := tx.Exec(ctx, `WITH was AS (SELECT reason, doomed_by FROM remote_segment
			WHERE segment_id = $1 AND state = 2 AND reason = ANY ($2) FOR UPDATE)
		UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(), reason = was.reason,
			doomed_by = was.doomed_by, claimed_until = date_trunc('second', clock_timestamp() + $3::interval),
			max_timestamp = $5, log_bytes = $6, idx_bytes = $7, log_crc32c = $8, has_txn_index = $9,
			stored_bytes = nullif($10::bigint, 0), storage_class = nullif($11, ''),
			compacted_to = nullif($12::bigint, 0)
		FROM was WHERE segment_id = $4 AND state = 0`, old, metadata.RetentionReasons(), pg.Undelete(),
		by.ID, by.MaxTimestamp, by.LogBytes, by.IdxBytes, int64(by.LogCRC32C), by.HasTxnIndex, by.StoredBytes,
		by.StorageClass, by.CompactedTo)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 {
		return kafkaerr.New(kerr.KafkaStorageError, "segment %s of %s cannot be restored any more", old,
			by.TopicPartition)
	}
	if err := DeleteErased(ctx, tx, old, self); err != nil {
		return err
	}
	if err := postponeHorizon(ctx, tx, by.TopicPartition); err != nil {
		return err
	}
	return inheritAge(ctx, tx, []uuid.UUID{old}, by.ID)
}

// ShareInstead has those who share the objects of old, which are doomed, share live ones with the
// same bytes. The rows count as changed, for a backup reads only those that have.
func ShareInstead(ctx context.Context, tx pgx.Tx, old []uuid.UUID) error {
	_, err := tx.Exec(ctx, `UPDATE remote_segment AS f SET shares = n.segment_id, idx_bytes = n.idx_bytes,
			has_txn_index = n.has_txn_index, changed_at = clock_timestamp()
		FROM remote_segment AS o JOIN remote_segment AS n USING (topic_id, partition, base_offset, end_offset, log_bytes, log_crc32c)
		WHERE f.shares = o.segment_id AND o.segment_id = ANY ($1) AND n.state = 1`, old)
	return err
}

// FirstUncovered returns the lowest offset from logStart on that one of old covers and none of by.
func FirstUncovered(old, by []metadata.RemoteSegment, logStart int64) (offset int64, missing bool) {
	byOffset := func(a, b metadata.RemoteSegment) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) }
	old = slices.SortedFunc(slices.Values(old), byOffset)
	by = slices.SortedFunc(slices.Values(by), byOffset)

	for _, was := range old {
		next := max(was.BaseOffset, logStart)
		for _, is := range by {
			if is.BaseOffset <= next {
				next = max(next, is.EndOffset)
			}
		}
		if next < was.EndOffset {
			return next, true
		}
	}
	return 0, false
}

// DeleteErased takes the hold from a segment that is not live, and dooms it as of now. The trigger of
// migration 25 passes over a doomed one that is shared.
func DeleteErased(ctx context.Context, tx pgx.Tx, id uuid.UUID, self metadata.BrokerID) error {
	_, err := tx.Exec(ctx, `UPDATE remote_segment
		SET state = 2, changed_at = clock_timestamp(), reason = $2, doomed_by = $3, claimed_until = NULL
		WHERE segment_id = $1 AND state IN (0, 2) AND reason <> $2`, id, metadata.ReasonErased, self)
	return err
}
