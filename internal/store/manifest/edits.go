package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/blame"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/deletions"
	"varve/metadata"
)

// commitEdit applies an edit that raises no log start, in a transaction of its own. If the
// connection breaks at COMMIT, it reads what became of it.
func (s *Store) commitEdit(ctx context.Context, o db.Op, e metadata.SegmentEdit) error {
	err := s.db.Change(ctx, o, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		return ApplyEdits(ctx, s.db, tx, e)
	})

	// All of them became live or none, so the first tells what became of the rest.
	var unknown db.CommitUnknownError
	if len(e.Add) > 0 && errors.As(err, &unknown) && !db.Retriable(unknown.Unwrap()) {
		return s.resolveCommit(ctx, o, e.Add[0], err)
	}
	return err
}

// ApplyEdits makes segments live, and takes them out of the history, for every operation. raised is
// true if a log start or a compacted offset has risen. After an error tx must not commit. That is db.ErrRollback if an
// earlier transaction has applied the edits.
//
// It fails with FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION unless every fence holds, with an
// *OverlapError if two live segments would have one offset, and as checkEdit says.
func ApplyEdits(ctx context.Context, pg *db.DB, tx pgx.Tx, edits ...metadata.SegmentEdit) (raised bool, err error) {
	if err := lockFences(ctx, tx, edits); err != nil {
		return false, err
	}

	// One round trip changes all rows, so the locks last no longer where Postgres is far away.
	var batch pgx.Batch
	effects := make([]editEffect, len(edits))
	for i, e := range edits {
		if err := queueEdit(ctx, pg, tx, &batch, e, &effects[i]); err != nil {
			return false, err
		}
	}
	if err := tx.SendBatch(ctx, &batch).Close(); err != nil {
		return false, err
	}

	for i, e := range edits {
		if err := checkEdit(ctx, tx, e, effects[i]); err != nil {
			return false, err
		}
		if err := finishEdit(ctx, pg, tx, e, effects[i]); err != nil {
			return false, err
		}
		raised = raised || effects[i].raised
	}
	return raised, nil
}

// lockFences keeps the leaders of the edits' partitions as they are until the transaction ends.
func lockFences(ctx context.Context, tx pgx.Tx, edits []metadata.SegmentEdit) error {
	if slices.ContainsFunc(edits, func(e metadata.SegmentEdit) bool { return e.Cause == metadata.CauseRetention }) {
		return lockExpiring(ctx, tx, edits)
	}
	for _, e := range edits {
		if e.Fence == metadata.Unfenced() {
			continue
		}
		lock := `FOR SHARE`
		if compactedOffsetOf(e) > 0 {
			lock = `FOR NO KEY UPDATE`
		}
		if err := cluster.LockLed(ctx, tx, e.Partition, e.Fence.Leader, e.Fence.Epoch, lock); err != nil {
			return err
		}
	}
	return nil
}

// An editEffect is what the statements of an edit have found and done.
type editEffect struct {
	raised   bool
	logStart int64                    // in force; 0 for a topic under construction
	liveEnd  int64                    // where the live segments ended before the edit
	foreign  int                      // live segments of Remove that are of another partition
	removed  []metadata.RemoteSegment // only their offsets
	added    int

	compactedOffset int64 // in force
}

// queueEdit adds the statements of e to batch. They fill in effect.
func queueEdit(ctx context.Context, pg *db.DB, tx pgx.Tx, batch *pgx.Batch, e metadata.SegmentEdit,
	effect *editEffect) error {
	tp := e.Partition
	if e.NeedsEntry {
		cause := blame.Cause{Who: fmt.Sprintf("broker %d", e.Fence.Leader), Why: e.Reason}
		batch.Queue(deletions.InsertRemoval, deletions.RemovalArgs(tp, e.LogStart, cause)...)
	}
	noteRaise := func(tag pgconn.CommandTag) error {
		effect.raised = effect.raised || tag.RowsAffected() > 0
		return nil
	}
	if e.LogStart > 0 {
		batch.Queue(cluster.RaiseStart, tp.TopicID, tp.Partition, e.LogStart).Exec(noteRaise)
	}
	if offset := compactedOffsetOf(e); offset > 0 {
		batch.Queue(raiseCompacted, tp.TopicID, tp.Partition, offset).Exec(noteRaise)
	}
	if len(e.Add)+len(e.Remove) == 0 || e.Cause == metadata.CauseEraseRemoved { // no live segment changes
		return nil
	}

	batch.Queue(`SELECT coalesce((SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2), 0),
		coalesce((SELECT compacted_offset FROM partition WHERE topic_id = $1 AND partition = $2), 0),
		coalesce((SELECT max(end_offset) FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 1), 0),
		(SELECT count(*) FROM remote_segment WHERE segment_id = ANY ($3) AND state = 1
			AND (topic_id, partition) <> ($1, $2))`, tp.TopicID, tp.Partition, e.Remove).
		QueryRow(func(row pgx.Row) error {
			return row.Scan(&effect.logStart, &effect.compactedOffset, &effect.liveEnd, &effect.foreign)
		})

	// The old ones go first: the database lets no two live segments cover one offset.
	if len(e.Remove) > 0 {
		restorable, err := removedAmong(ctx, pg, tx, e)
		if err != nil {
			return err
		}
		queueRemove(pg, batch, e, restorable, effect)
	}
	if len(e.Add) > 0 {
		queueAdd(batch, e, effect)
	}
	return nil
}

// queueRemove dooms the live segments of e.Remove. Those in restorable count as removed records.
//
// For the reasons in ReasonsToStay, claimed_until holds their objects in the bucket for the time of
// Config.Undelete, and the inputs of compaction for e.Hold. The whole second tells that hold from a claim (see Claim).
//
// The segments of a copy lose that reason. So they get the CompactedTo of the pass that replaces them, or a fork would
// take them for uploads with all their records.
func queueRemove(pg *db.DB, batch *pgx.Batch, e metadata.SegmentEdit, restorable []uuid.UUID, effect *editEffect) {
	reason := cmp.Or(e.Reason, e.Cause.Reason())
	held, hold := slices.Contains(ReasonsToStay(), reason), pg.Undelete()
	if e.Hold > 0 {
		held, hold = true, min(hold, e.Hold)
	}
	doom := batch.Queue(`UPDATE remote_segment
		SET state = 2, changed_at = clock_timestamp(), doomed_by = nullif($5::int, -1),
			reason = CASE WHEN segment_id = ANY ($8) THEN $9::text ELSE $4::text END,
			compacted_to = CASE WHEN reason = '`+metadata.CopyOfCompacted+`' AND $4 = '`+metadata.ReasonCompacted+`'
				THEN $10::bigint ELSE compacted_to END,
			claimed_until = CASE WHEN $6 OR segment_id = ANY ($8)
				THEN date_trunc('second', clock_timestamp() + $7::interval) END
		WHERE segment_id = ANY ($1) AND topic_id = $2 AND partition = $3 AND state = 1
		RETURNING base_offset, end_offset`, e.Remove, e.Partition.TopicID, e.Partition.Partition, reason,
		e.Fence.Leader, held, hold, restorable, metadata.ReasonLogStart+metadata.OfCompacted, compactedOffsetOf(e))
	doom.Query(func(rows pgx.Rows) error {
		var was metadata.RemoteSegment
		_, err := pgx.ForEachRow(rows, []any{&was.BaseOffset, &was.EndOffset}, func() error {
			effect.removed = append(effect.removed, was)
			return nil
		})
		return err
	})
}

// queueAdd makes the intents of e.Add live, with their sizes, checksums and largest timestamps.
func queueAdd(batch *pgx.Batch, e metadata.SegmentEdit, effect *editEffect) {
	for _, seg := range e.Add {
		add := batch.Queue(`UPDATE remote_segment SET state = 1, changed_at = clock_timestamp(), max_timestamp = $6,
			log_bytes = $7, idx_bytes = $8, log_crc32c = $9, has_txn_index = $10,
			stored_bytes = nullif($11::bigint, 0), storage_class = nullif($12, ''),
			compacted_to = nullif($13::bigint, 0)
			WHERE segment_id = $1 AND topic_id = $2 AND partition = $3 AND base_offset = $4 AND end_offset = $5
				AND state = 0`, seg.ID, e.Partition.TopicID, e.Partition.Partition, seg.BaseOffset, seg.EndOffset,
			seg.MaxTimestamp, seg.LogBytes, seg.IdxBytes, int64(seg.LogCRC32C), seg.HasTxnIndex, seg.StoredBytes,
			seg.StorageClass, seg.CompactedTo)
		add.Fn = func(results pgx.BatchResults) error {
			tag, err := results.Exec()
			if db.SQLState(err) == db.ExclusionViolation {
				return kafkaerr.New(kerr.KafkaStorageError, "%w", &OverlapError{Segment: seg})
			}
			effect.added += int(tag.RowsAffected())
			return err
		}
	}
}

// checkEdit returns why an edit that has had this effect must be rolled back:
//   - KAFKA_STORAGE_ERROR if a segment to add has no intent with its offsets, because that was given
//     up or never announced. It has to be uploaded again under a new id.
//   - KAFKA_STORAGE_ERROR if neither live segments nor the log start reach e.Tiered.
//   - KAFKA_STORAGE_ERROR if an upload fills a gap below the compacted offset. Its values may have lost their
//     tombstones.
//   - INVALID_REQUEST if retention removes a segment that reaches beyond the log start.
//   - the errors of checkReplacement.
func checkEdit(ctx context.Context, tx pgx.Tx, e metadata.SegmentEdit, effect editEffect) error {
	if reached := max(effect.logStart, effect.liveEnd); reached < e.Tiered {
		return kafkaerr.New(kerr.KafkaStorageError, "live segments of %s reach offset %d, not %d: the metadata "+
			"database lost commits", e.Partition, reached, e.Tiered)
	}
	if e.Cause == metadata.CauseEraseRemoved {
		return nil
	}

	// The segments of a clone were given up if they are no intents, for only a new topic commits them.
	if len(e.Add) > 0 && effect.added+len(effect.removed) == 0 && e.Cause != metadata.CauseClone {
		return cmp.Or(CheckCommitted(ctx, tx, e.Add[0]), db.ErrRollback)
	}
	if missing := len(e.Add) - effect.added; missing > 0 {
		return kafkaerr.New(kerr.KafkaStorageError, "%d of the %d new segments of %s were given up, or have no intent",
			missing, len(e.Add), e.Partition)
	}

	switch e.Cause {
	case metadata.CauseUpload:
		if seg := e.Add[0]; seg.BaseOffset < min(effect.liveEnd, effect.compactedOffset) {
			return kafkaerr.New(kerr.KafkaStorageError, "%s is compacted up to offset %d, and takes no upload at %d",
				e.Partition, effect.compactedOffset, seg.BaseOffset)
		}
	case metadata.CauseRetention:
		readable := effect.foreign
		for _, was := range effect.removed {
			if was.EndOffset > effect.logStart {
				readable++
			}
		}
		if readable > 0 {
			return kafkaerr.New(kerr.InvalidRequest, "%d of the segments to doom reach beyond the log start of %s",
				readable, e.Partition)
		}
	case metadata.CauseMerge, metadata.CauseRepair, metadata.CauseSnapshot, metadata.CauseErase,
		metadata.CauseCompaction:
		return checkReplacement(e, effect)
	default:
	}
	return nil
}

// finishEdit changes the other rows that an edit concerns.
func finishEdit(ctx context.Context, pg *db.DB, tx pgx.Tx, e metadata.SegmentEdit, effect editEffect) error {
	switch e.Cause {
	case metadata.CauseUpload:
		if e.Add[0].BaseOffset < effect.compactedOffset { // the bucket had lost its last segments
			if err := ResetCompaction(ctx, tx, e.Partition); err != nil {
				return err
			}
		}
		if e.Tiered == 0 {
			return beginAgain(ctx, pg, tx, e.Add[0])
		}
	case metadata.CauseMerge:
		return ShareInstead(ctx, tx, e.Remove)
	case metadata.CauseRepair:
		if err := ShareInstead(ctx, tx, e.Remove); err != nil {
			return err
		}
		return reportSharers(ctx, tx, e.Remove)
	case metadata.CauseCompaction:
		return inheritAge(ctx, tx, e.Remove, e.Add[0].ID)
	case metadata.CauseSnapshot:
		if compactedOffsetOf(e) > 0 {
			if err := ResetCompaction(ctx, tx, e.Partition); err != nil {
				return err
			}
		}

		// Forks keep what they share. A segment of a new copy may have the same bytes and another
		// index, which need not list the aborts of records that only the fork still has.
		return EndRemovedCopy(ctx, pg, tx, e.Partition, "", metadata.OfCompacted)
	case metadata.CauseErase:
		if err := ShareInstead(ctx, tx, e.Remove); err != nil {
			return err
		}
		return inheritAge(ctx, tx, e.Remove, e.Add[0].ID)
	case metadata.CauseEraseRemoved:
		return replaceRemoved(ctx, pg, tx, e.Remove[0], e.Add[0], e.Fence.Leader)
	default:
	}
	return nil
}

// InsertIntent announces the objects of seg. It does nothing if seg has a row.
func InsertIntent(ctx context.Context, tx pgx.Tx, seg metadata.RemoteSegment, uploader metadata.BrokerID) error {
	_, err := tx.Exec(ctx, `INSERT INTO remote_segment
		(segment_id, topic_id, partition, base_offset, end_offset, leader_epoch, state, uploader, reason)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9) ON CONFLICT (segment_id) DO NOTHING`,
		seg.ID, seg.TopicPartition.TopicID, seg.TopicPartition.Partition, seg.BaseOffset, seg.EndOffset,
		seg.LeaderEpoch, metadata.SegmentIntent, uploader, seg.Reason)
	return err
}

// UnfencedEdit returns an edit of tp that no leader makes.
func UnfencedEdit(tp metadata.TopicPartition, cause metadata.Cause,
	add ...metadata.RemoteSegment) metadata.SegmentEdit {
	return metadata.SegmentEdit{Partition: tp, Fence: metadata.Unfenced(), Cause: cause, Add: add}
}

// LiveIDs returns the live segments of tp for which condition holds. Its arguments begin with $3.
func LiveIDs(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition, condition string,
	args ...any) ([]uuid.UUID, error) {
	rows, err := tx.Query(ctx, `SELECT segment_id FROM remote_segment
		WHERE topic_id = $1 AND partition = $2 AND state = 1 AND `+condition,
		append([]any{tp.TopicID, tp.Partition}, args...)...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[uuid.UUID])
}
