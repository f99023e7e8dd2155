package deletions

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/base/blame"
	"varve/internal/store/db"
	"varve/metadata"
)

// The rows of doomed segments tell what retention has removed from the bucket. The table removal
// tells the rest: what clients have deleted, and what retention has removed from disks alone.

const (
	// EntriesKept is how long the deletion log keeps an entry, unless Config.Undelete is longer.
	EntriesKept = 7 * 24 * time.Hour
	// entriesPruned is how many old entries a transaction that adds some removes at most. It is
	// above the 200 that a transaction of retention may add, so the table does not grow for ever.
	entriesPruned = 1000
	// WholeTopic is the Partition of an entry that tells of the deletion of a topic.
	WholeTopic = -1
)

// A LedgerEntry says who has removed the offsets [BaseOffset, EndOffset) of a partition, or a whole
// topic. It stands for several removals if LastAt is later than FirstAt.
type LedgerEntry struct {
	metadata.TopicPartition
	BaseOffset, EndOffset int64
	blame.Cause
	FirstAt, LastAt time.Time
}

// InsertRemoval writes into the deletion log that the log start of a locked partition is about to rise. It
// does nothing if the log start is there. RemovalArgs are its arguments.
//
// Kafka Streams deletes records twice a minute, and every backup reads the whole table. So a
// removal extends the entry before it if that has the same cause, and is recent.
const InsertRemoval = `WITH rising AS (SELECT name, log_start_offset AS base
		FROM partition JOIN topic USING (topic_id) WHERE topic_id = $1 AND partition = $2 AND log_start_offset < $3),
	extended AS (UPDATE removal SET end_offset = $3, last_at = statement_timestamp() FROM rising
		WHERE topic_id = $1 AND partition = $2 AND end_offset = base AND who = $4 AND why = $5
			AND last_at > statement_timestamp() - $6::interval
			AND first_at > statement_timestamp() - interval '1 day' RETURNING 1)
	INSERT INTO removal (topic_id, topic, partition, base_offset, end_offset, who, why)
	SELECT $1, name, $2, base, $3, $4, $5 FROM rising WHERE NOT EXISTS (SELECT FROM extended)`

// RemovalArgs returns the arguments of InsertRemoval.
func RemovalArgs(tp metadata.TopicPartition, logStart int64, cause blame.Cause) []any {
	return []any{tp.TopicID, tp.Partition, logStart, storableText(cause.Who), cause.Why, longestPause(cause)}
}

// RecordRemoval runs InsertRemoval for a log start that is about to rise to offset. It does nothing
// if ctx has no cause (blame.WithCause).
func RecordRemoval(ctx context.Context, pg *db.DB, tx pgx.Tx, tp metadata.TopicPartition, offset int64) error {
	cause, found := blame.CauseOf(ctx)
	if !found {
		return nil
	}

	tag, err := tx.Exec(ctx, InsertRemoval, RemovalArgs(tp, offset, cause)...)
	if err != nil || tag.RowsAffected() == 0 {
		return err
	}
	return Prune(ctx, pg, tx)
}

// longestPause returns how long after its last removal an entry may still grow. Retention works in
// all partitions for ever, so each of them gets one entry a day.
func longestPause(cause blame.Cause) time.Duration {
	if strings.HasPrefix(cause.Why, metadata.ReasonAge) || strings.HasPrefix(cause.Why, metadata.ReasonSize) {
		return 24 * time.Hour
	}
	return time.Hour
}

// RecordTopics writes into the deletion log that topics are about to be deleted. It does nothing if ctx
// has no cause.
func RecordTopics(ctx context.Context, pg *db.DB, tx pgx.Tx, ids []metadata.TopicID) error {
	cause, found := blame.CauseOf(ctx)
	if !found {
		return nil
	}

	_, err := tx.Exec(ctx, `INSERT INTO removal (topic_id, topic, partition, base_offset, end_offset, who, why)
		SELECT topic_id, name, $2, 0, 0, $3, $4 FROM topic WHERE topic_id = ANY ($1)`,
		ids, WholeTopic, storableText(cause.Who), cause.Why)
	if err != nil {
		return err
	}
	return Prune(ctx, pg, tx)
}

// storableText replaces what Postgres refuses in a text. A certificate may have such a name, and
// its owner must still be able to delete.
func storableText(text string) string {
	return strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "\uFFFD")
}

// Prune removes some old entries, and waits for nobody. An entry grows for a day at most.
func Prune(ctx context.Context, pg *db.DB, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `DELETE FROM removal WHERE removal_id IN (SELECT removal_id FROM removal
		WHERE first_at < statement_timestamp() - $1::interval - interval '1 day' LIMIT $2 FOR UPDATE SKIP LOCKED)`,
		max(EntriesKept, pg.Undelete()), entriesPruned)
	return err
}

// LedgerOf lists the entries of the topic that has a name now, and of those that had it when
// something of them was removed. The newest entry comes first.
func (s *Store) LedgerOf(ctx context.Context, name string) ([]LedgerEntry, error) {
	return s.readLog(ctx, `topic = $1 OR topic_id = (SELECT topic_id FROM topic WHERE name = $1)`,
		storableText(name))
}

// TopicDeletions lists the entries that tell of deleted topics. The newest entry comes first.
func (s *Store) TopicDeletions(ctx context.Context) ([]LedgerEntry, error) {
	return s.readLog(ctx, `partition = $1`, WholeTopic)
}

func (s *Store) readLog(ctx context.Context, condition string, arg any) (out []LedgerEntry, err error) {
	err = s.db.Update(ctx, db.TieringOp("read the ledger"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT topic_id, partition, base_offset, end_offset, who, why, first_at, last_at
			FROM removal WHERE `+condition+` ORDER BY last_at DESC`, arg)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[LedgerEntry])
		return err
	})
	return out, err
}

// RemovedBefore returns for partitions an offset below which all records were removed more than
// age ago. An entry grows for a day, so later records may be as old. Partitions without such an
// entry are left out.
func (s *Store) RemovedBefore(ctx context.Context, age time.Duration) (map[metadata.TopicPartition]int64, error) {
	ends := map[metadata.TopicPartition]int64{}
	err := s.db.Query(ctx, db.TieringOp("find old removals"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, partition, max(end_offset) FROM removal
			WHERE partition <> $1 AND last_at < statement_timestamp() - $2::interval GROUP BY topic_id, partition`,
			WholeTopic, age)
		if err != nil {
			return err
		}

		var tp metadata.TopicPartition
		var end int64
		_, err = pgx.ForEachRow(rows, []any{&tp.TopicID, &tp.Partition, &end}, func() error {
			ends[tp] = end
			return nil
		})
		return err
	})
	return ends, err
}

// UploadedEnd returns where the segments of tp end that are live, or that retention has removed and
// the bucket still has. It is 0 if there are none.
func (s *Store) UploadedEnd(ctx context.Context, tp metadata.TopicPartition) (end int64, err error) {
	err = s.db.Query(ctx, db.SegmentOp("find the end of uploads"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT greatest(0,
			(SELECT max(end_offset) FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 1),
			(SELECT max(end_offset) FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 2
				AND reason = ANY ($3)))`, tp.TopicID, tp.Partition, metadata.RetentionReasons()).Scan(&end)
	})
	return end, err
}
