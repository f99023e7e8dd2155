package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// What is removed from the copy of a compacted log can be restored, too. But segments of two copies
// must not come back together: the later one may lack the tombstones and the markers that the
// records of the earlier one need (tiering/internal/upload). So the transaction that makes another
// copy live marks the last removed segment with metadata.EndOfCopy.

// LogStartOfSegment selects the log start of the partition of a segment s.
const LogStartOfSegment = `(SELECT log_start_offset FROM partition AS p
	WHERE p.topic_id = s.topic_id AND p.partition = s.partition)`

// LostRecords holds for a live segment s that begins below the log start, if it also ends there, or
// if the log start has risen into it within the last time of $3. If s was uploaded after that, no
// removed segment may have the last removed record. Else each new copy of a log that begins within
// a segment would count as a removal.
const LostRecords = `(s.end_offset <= ` + LogStartOfSegment + ` OR EXISTS (SELECT FROM removal AS r
	WHERE r.topic_id = s.topic_id AND r.partition = s.partition AND r.end_offset > s.base_offset
		AND r.last_at > clock_timestamp() - $3::interval AND (r.last_at > s.created_at OR NOT ` + keptBefore + `)))`

// keptBefore holds if a segment that was removed from a copy has the record before the log start of
// the partition of a segment s.
const keptBefore = `EXISTS (SELECT FROM remote_segment AS d
	WHERE d.topic_id = s.topic_id AND d.partition = s.partition AND d.state = 2
		AND (d.reason LIKE '%` + metadata.OfCompacted + `' OR d.reason LIKE '%` + metadata.EndOfCopy + `')
		AND ` + LogStartOfSegment + ` BETWEEN d.base_offset + 1 AND d.end_offset)`

// removedAmong returns those of the live segments e.Remove that stay restorable when they are
// replaced. A new copy need not have the records below the log start.
func removedAmong(ctx context.Context, pg *db.DB, tx pgx.Tx, e metadata.SegmentEdit) ([]uuid.UUID, error) {
	if e.Cause != metadata.CauseSnapshot {
		return nil, nil
	}
	rows, err := tx.Query(ctx, `SELECT segment_id FROM remote_segment AS s WHERE segment_id = ANY ($1) AND topic_id = $2
		AND base_offset < `+LogStartOfSegment+` AND `+LostRecords, e.Remove, e.Partition.TopicID, pg.Undelete())
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[uuid.UUID])
}

// beginAgain ends the removed copy before seg, which was added to no live segment. Its uploader
// could not check that it knows the transactions which are open where seg begins.
func beginAgain(ctx context.Context, pg *db.DB, tx pgx.Tx, seg metadata.RemoteSegment) error {
	if seg.IsOfCopy() {
		return EndRemovedCopy(ctx, pg, tx, seg.TopicPartition, "", metadata.OfCompacted)
	}
	return EndRemovedCopy(ctx, pg, tx, seg.TopicPartition, metadata.OfCompacted)
}

// EndRemovedCopy marks the removed segments of tp that no other one follows, if their reasons have
// one of the suffixes. Their time of undelete begins anew unless it is over, because a backup reads
// only the rows that have changed lately.
func EndRemovedCopy(ctx context.Context, pg *db.DB, tx pgx.Tx, tp metadata.TopicPartition, suffixes ...string) error {
	// An erasure may be putting another row in the place of one. The lock is a statement of its
	// own, so that the next one sees that row.
	locked, err := tx.Exec(ctx, `SELECT FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 2
		AND reason = ANY ($3) FOR NO KEY UPDATE`, tp.TopicID, tp.Partition, metadata.ReasonsWith(suffixes...))
	if err != nil || locked.RowsAffected() == 0 {
		return err
	}

	// The trigger of migration 25 lets nobody change a doomed segment that a fork shares. So the
	// rows are intents between the two statements, which no other transaction sees.
	//
	// Postgres hashes the list of NOT IN. With stale statistics, a join might be a nested loop.
	rows, err := tx.Query(ctx, `WITH removed AS MATERIALIZED (SELECT segment_id, base_offset, end_offset, reason
			FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 2 AND reason = ANY ($3))
		UPDATE remote_segment SET state = 0 WHERE state = 2 AND reason = ANY ($4) AND segment_id IN (
			SELECT segment_id FROM removed WHERE end_offset NOT IN (SELECT base_offset FROM removed))
		RETURNING segment_id`, tp.TopicID, tp.Partition, metadata.RetentionReasons(), metadata.ReasonsWith(suffixes...))
	if err != nil {
		return err
	}
	last, err := pgx.CollectRows(rows, pgx.RowTo[uuid.UUID])
	if err != nil || len(last) == 0 {
		return err
	}

	_, err = tx.Exec(ctx, `UPDATE remote_segment SET state = 2, reason = replace(reason, $2, '') || $3,
			changed_at = CASE WHEN changed_at > statement_timestamp() - $4::interval
				THEN clock_timestamp() ELSE changed_at END,
			claimed_until = greatest(claimed_until, CASE WHEN changed_at > statement_timestamp() - $4::interval
				THEN date_trunc('second', clock_timestamp() + $4::interval) END)
		WHERE segment_id = ANY ($1)`, last, metadata.OfCompacted, metadata.EndOfCopy, pg.Undelete())
	return err
}
