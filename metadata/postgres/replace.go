package postgres

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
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
	o := tieringOp("replace segments")
	err := s.update(ctx, o, func(ctx context.Context, tx pgx.Tx) error {
		if err := lockLed(ctx, tx, tp, self, leaderEpoch, `FOR SHARE`); err != nil {
			return err
		}
		err := s.replaceSegments(ctx, tx, tp, self, old, by, reason)
		if err == nil && reason == metadata.ReasonNewCopy {
			err = s.endRemovedCopy(ctx, tx, tp, "", metadata.OfCompacted)
		}
		return err
	})

	// All of them became live or none, so the first tells what became of the rest.
	var unknown errCommitUnknown
	if len(by) > 0 && errors.As(err, &unknown) && !retriable(unknown.error) {
		return s.resolveCommit(ctx, o, by[0], err)
	}
	return err
}

// replaceSegments is the transaction of ReplaceSegments, once the leader's row is locked.
func (s *Store) replaceSegments(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition, self metadata.BrokerID,
	old []uuid.UUID, by []metadata.RemoteSegment, reason string) error {
	removed, err := s.removedAmong(ctx, tx, tp, old, reason)
	if err != nil {
		return err
	}

	// The old ones go first: the database lets no two live segments cover one offset. For the
	// reasons in reasonsToStay, claimed_until holds their objects in the bucket for the time of
	// Config.Undelete. The whole second tells that hold from a claim (see claim).
	rows, err := tx.Query(ctx, `UPDATE remote_segment
		SET state = 2, changed_at = clock_timestamp(), doomed_by = $5,
			reason = CASE WHEN segment_id = ANY ($8) THEN $9::text ELSE $4::text END,
			claimed_until = CASE WHEN $6 OR segment_id = ANY ($8)
				THEN date_trunc('second', clock_timestamp() + $7::interval) END
		WHERE segment_id = ANY ($1) AND topic_id = $2 AND partition = $3 AND state = 1
		RETURNING `+segmentColumns, old, tp.TopicID, tp.Partition, reason, self,
		slices.Contains(reasonsToStay(), reason), s.cfg.Undelete(), removed,
		metadata.ReasonLogStart+metadata.OfCompacted)
	if err != nil {
		return err
	}
	doomed, err := pgx.CollectRows(rows, scanSegment)
	if err != nil {
		return err
	}

	if len(doomed) == 0 && len(by) > 0 && checkCommitted(ctx, tx, by[0]) == nil {
		return errRollback // an earlier call has done it
	}
	if len(doomed) < len(old) {
		return kafkaerr.New(kerr.KafkaStorageError, "%d of the %d segments of %s to replace are not live",
			len(old)-len(doomed), len(old), tp)
	}

	// The new segments need not cover offsets below the log start. Nobody can read those, and
	// retention may have deleted them from the disks.
	var logStart int64
	err = tx.QueryRow(ctx, `SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2`,
		tp.TopicID, tp.Partition).Scan(&logStart)
	if err != nil {
		return err
	}
	if offset, missing := firstUncovered(doomed, by, logStart); missing {
		return kafkaerr.New(kerr.KafkaStorageError, "no new segment of %s has offset %d, which an old one has", tp,
			offset)
	}

	if reason == metadata.ReasonMerged && len(by) > 0 {
		if err := checkMerge(by[0], logStart); err != nil {
			return err
		}
	}

	for _, seg := range by {
		seg.TopicPartition = tp
		live, err := makeLive(ctx, tx, seg)
		if sqlState(err) == exclusionViolation {
			return kafkaerr.New(kerr.KafkaStorageError, "%w", &OverlapError{Segment: seg})
		}
		if err != nil {
			return err
		}
		if !live {
			return kafkaerr.New(kerr.KafkaStorageError, "segment %s of %s [%d,%d) has no intent", seg.ID, tp,
				seg.BaseOffset, seg.EndOffset)
		}
	}

	// A segment of a new copy may have the same bytes and another index. That need not list the
	// aborts of records which the new copy lacks, and which a fork still has.
	if reason == metadata.ReasonNewCopy {
		return nil
	}
	return shareInstead(ctx, tx, old)
}

// shareInstead has those who share the objects of old, which are doomed, share live ones with the
// same bytes. The rows count as changed, for a backup reads only those that have.
func shareInstead(ctx context.Context, tx pgx.Tx, old []uuid.UUID) error {
	_, err := tx.Exec(ctx, `UPDATE remote_segment AS f SET shares = n.segment_id, idx_bytes = n.idx_bytes,
			has_txn_index = n.has_txn_index, changed_at = clock_timestamp()
		FROM remote_segment AS o JOIN remote_segment AS n USING (topic_id, partition, base_offset, end_offset, log_bytes, log_crc32c)
		WHERE f.shares = o.segment_id AND o.segment_id = ANY ($1) AND n.state = 1`, old)
	return err
}

// firstUncovered returns the lowest offset from logStart on that one of old covers and none of by.
func firstUncovered(old, by []metadata.RemoteSegment, logStart int64) (offset int64, missing bool) {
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
