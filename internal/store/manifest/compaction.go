package manifest

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/bucket/compaction"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/metadata"
)

// raiseCompacted raises the compacted offset of a partition to $3, unless it is there.
const raiseCompacted = `UPDATE partition SET compacted_offset = $3
	WHERE topic_id = $1 AND partition = $2 AND coalesce(compacted_offset, 0) < $3`

// compactedOffsetOf returns to where e raises the compacted offset; 0: it does not. Other edits only pass on the
// CompactedTo of the segments that they replace or share.
func compactedOffsetOf(e metadata.SegmentEdit) (offset int64) {
	if e.Cause != metadata.CauseCompaction && e.Cause != metadata.CauseSnapshot && e.Cause != metadata.CauseRestore {
		return 0
	}
	for i := range e.Add {
		offset = max(offset, e.Add[i].CompactedTo)
	}
	return offset
}

// CommitCompaction applies an edit of metadata.CauseCompaction, and raises the partition's compacted offset with it.
// The errors are those of ReplaceSegments.
func (s *Store) CommitCompaction(ctx context.Context, e metadata.SegmentEdit) error {
	return s.commitEdit(ctx, db.TieringOp("replace compacted segments"), e)
}

// CompactionState returns the state of tp, and the time.
func (s *Store) CompactionState(ctx context.Context, tp metadata.TopicPartition) (state compaction.State, now time.Time,
	err error) {
	err = s.db.Query(ctx, db.TieringOp("read the state of compaction"), func(ctx context.Context, q db.Querier) error {
		state = compaction.State{}
		err := q.QueryRow(ctx, `SELECT generation, clean_offset, pending_offset, pending_at, horizon_offset, horizon_at,
				has_tombstones, budget_bytes, budget_offset, budget_at, overdue_since, waits_for, clock_timestamp()
			FROM compaction WHERE topic_id = $1 AND partition = $2`, tp.TopicID, tp.Partition).Scan(
			&state.Generation, &state.CleanOffset, &state.Pending.Offset, (*zeronull.Timestamptz)(&state.Pending.At),
			&state.Horizon.Offset, (*zeronull.Timestamptz)(&state.Horizon.At), &state.HasTombstones,
			&state.Budget.Bytes, &state.Budget.Offset, (*zeronull.Timestamptz)(&state.Budget.At),
			(*zeronull.Timestamptz)(&state.OverdueSince), &state.WaitsFor, &now)
		if errors.Is(err, pgx.ErrNoRows) {
			return q.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&now)
		}
		return err
	})
	return state, now, err
}

// SaveCompactionState stores state, and raises the compacted offset to its clean offset: no upload may change what
// counts as clean. A pending horizon without a time gets the present one. It fails with FENCED_LEADER_EPOCH if the
// leader epoch is over, and with KAFKA_STORAGE_ERROR if the generation is.
func (s *Store) SaveCompactionState(ctx context.Context, tp metadata.TopicPartition, leader metadata.Fence,
	state compaction.State) error {
	op := db.TieringOp("save the state of compaction")
	return s.db.Change(ctx, op, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// Whoever deletes the topic locks it before its partitions.
		if _, err := tx.Exec(ctx, `SELECT FROM topic WHERE topic_id = $1 FOR KEY SHARE`, tp.TopicID); err != nil {
			return false, err
		}
		if err := cluster.LockLed(ctx, tx, tp, leader.Leader, leader.Epoch, `FOR NO KEY UPDATE`); err != nil {
			return false, err
		}
		if err := saveCompaction(ctx, tx, tp, state); err != nil {
			return false, err
		}

		tag, err := tx.Exec(ctx, raiseCompacted, tp.TopicID, tp.Partition, state.CleanOffset)
		return tag.RowsAffected() > 0, err
	})
}

func saveCompaction(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition, state compaction.State) error {
	tag, err := tx.Exec(ctx, `INSERT INTO compaction AS c (topic_id, partition, generation, clean_offset,
			pending_offset, pending_at, horizon_offset, horizon_at, has_tombstones, budget_bytes, budget_offset,
			budget_at, overdue_since, waits_for)
		VALUES ($1, $2, $3, $4, $5::bigint, CASE WHEN $5 > 0 THEN coalesce($6, clock_timestamp()) END, $7, $8, $9,
			$10, $11, $12, $13, $14)
		ON CONFLICT (topic_id, partition) DO UPDATE SET clean_offset = $4, pending_offset = $5,
			pending_at = excluded.pending_at, horizon_offset = $7, horizon_at = $8, has_tombstones = $9,
			budget_bytes = $10, budget_offset = $11, budget_at = $12, overdue_since = $13, waits_for = $14
		WHERE c.generation = $3`, tp.TopicID, tp.Partition, state.Generation, state.CleanOffset,
		state.Pending.Offset, zeronull.Timestamptz(state.Pending.At), state.Horizon.Offset,
		zeronull.Timestamptz(state.Horizon.At), state.HasTombstones, state.Budget.Bytes, state.Budget.Offset,
		zeronull.Timestamptz(state.Budget.At), zeronull.Timestamptz(state.OverdueSince), state.WaitsFor)
	if err == nil && tag.RowsAffected() == 0 {
		return kafkaerr.New(kerr.KafkaStorageError, "older segments of %s have come back during its compaction", tp)
	}
	return err
}

// postponeHorizon has the pending horizon of tp wait for an object that is written now, with removed records.
func postponeHorizon(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition) error {
	_, err := tx.Exec(ctx, `UPDATE compaction SET pending_at = clock_timestamp()
		WHERE topic_id = $1 AND partition = $2 AND pending_offset > 0`, tp.TopicID, tp.Partition)
	return err
}

// ResetCompaction has tp compacted anew, and its tombstones kept, because tx makes segments live that may have
// deleted values. A running pass cannot finish.
func ResetCompaction(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition) error {
	_, err := tx.Exec(ctx, `INSERT INTO compaction AS c (topic_id, partition, generation)
		SELECT topic_id, $2, 1 FROM topic WHERE topic_id = $1
		ON CONFLICT (topic_id, partition) DO UPDATE SET generation = c.generation + 1, clean_offset = 0,
			pending_offset = 0, pending_at = NULL, horizon_offset = 0, horizon_at = NULL`, tp.TopicID, tp.Partition)
	return err
}

// CompactionLeftovers looks at the intents and the doomed segments of tp that were so at the time upTo. Of the shared
// ones it returns those that were doomed since the time after.
func (s *Store) CompactionLeftovers(ctx context.Context, tp metadata.TopicPartition, after,
	upTo time.Time) (l compaction.Leftovers, err error) {
	err = s.db.View(ctx, db.TieringOp("look for replaced segments"), func(ctx context.Context, tx pgx.Tx) error {
		// What was still live at upTo does not count. But an abandoned upload, or a segment that an erasure has doomed
		// anew, has a later changed_at too.
		const old = `topic_id = $1 AND partition = $2 AND state IN (0, 2) AND created_at <= $3
			AND (changed_at <= $3 OR state = 0 OR reason <> ALL ($4))`
		replacedLive := append(metadata.ReasonsWith(""), metadata.ReasonCompacted, metadata.ReasonMerged)

		l = compaction.Leftovers{}
		err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM remote_segment WHERE `+old+`
			AND claimed_until IS DISTINCT FROM 'infinity')`, tp.TopicID, tp.Partition, upTo, replacedLive).
			Scan(&l.Undeleted)
		if err != nil || l.Undeleted {
			return err
		}

		rows, err := tx.Query(ctx, `SELECT `+SegmentColumns+` FROM remote_segment WHERE `+old+`
			AND changed_at > $5`, tp.TopicID, tp.Partition, upTo, replacedLive, after)
		if err != nil {
			return err
		}
		l.Shared, err = pgx.CollectRows(rows, ScanSegment)
		return err
	})
	return l, err
}
