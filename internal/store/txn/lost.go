package txn

import (
	"context"
	"log/slog"
	"slices"

	"github.com/jackc/pgx/v5"

	"varve/internal/replication/txnrow"
	"varve/internal/store/schema"
	"varve/metadata"
)

// Affected are the transactional ids that the loss of a partition's records concerns.
type Affected struct {
	partition metadata.TopicPartition
	topic     string
	aborted   []metadata.Transaction // as they are now
	committed []metadata.Transaction // whose last commit may have had records there
}

// AbortAfterLoss aborts every undecided transaction that may have written to tp, drops its offsets, and fences its
// producer. Call it in the SQL transaction that records the loss, which must raise the metadata's version.
//
// It raises the epochs of the shards whose rows it changes. So a decision that is under way either comes first or is
// refused, and the coordinators load the rows again and send the markers. They need not be up meanwhile.
func AbortAfterLoss(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition) (Affected, error) {
	rows, err := lockIncluding(ctx, tx, tp)
	if err != nil || len(rows) == 0 {
		return Affected{}, err
	}

	a := Affected{partition: tp}
	for _, row := range rows {
		isParticipant := slices.Contains(row.Participants, tp)
		isDue := func(d metadata.Decision) bool { return d.Commit && slices.Contains(d.Left, tp) }
		if isParticipant && row.Outcome == metadata.Committed || slices.ContainsFunc(row.Decisions, isDue) {
			a.committed = append(a.committed, row)
		}
		if isParticipant && txnrow.MayRun(&row) {
			a.aborted = append(a.aborted, txnrow.AbortEverywhere(row))
		}
	}

	err = tx.QueryRow(ctx, `SELECT `+schema.ShownName+` FROM topic AS t WHERE topic_id = $1`, tp.TopicID).Scan(&a.topic)
	if err != nil {
		return Affected{}, err
	}
	return a, saveAborted(ctx, tx, a.aborted)
}

// lockIncluding returns the rows that name tp as a participant or in a decision, and keeps their coordinators from
// writing. An id that gains tp meanwhile may be left out: it has no records there yet.
func lockIncluding(ctx context.Context, tx pgx.Tx, tp metadata.TopicPartition) ([]metadata.Transaction, error) {
	const includes = `(participants @> $1::jsonb
		OR decisions @> jsonb_build_array(jsonb_build_object('Left', $1::jsonb)))`
	partitions := []metadata.TopicPartition{tp}

	locked, err := tx.Query(ctx, `SELECT shard FROM coordinator_shard
		WHERE kind = 'group' AND shard IN (SELECT shard FROM txn WHERE `+includes+`) ORDER BY shard FOR UPDATE`,
		partitions)
	if err != nil {
		return nil, err
	}
	shards, err := pgx.CollectRows(locked, pgx.RowTo[int32])
	if err != nil || len(shards) == 0 {
		return nil, err
	}

	rows, err := tx.Query(ctx, `SELECT `+Fields+` FROM txn WHERE `+includes+` AND shard = ANY ($2) ORDER BY id`,
		partitions, shards)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, Scan)
}

// saveAborted writes rows in place of their coordinators, whose shards are locked.
func saveAborted(ctx context.Context, tx pgx.Tx, aborted []metadata.Transaction) error {
	if len(aborted) == 0 {
		return nil
	}
	var rows Rows
	for _, row := range aborted {
		err := rows.Add(metadata.ShardTransactions{Shard: row.Shard}, metadata.TransactionWrite{Transaction: row})
		if err != nil {
			return err
		}
	}

	var batch pgx.Batch
	batch.Queue(`UPDATE coordinator_shard SET epoch = epoch + 1 WHERE kind = 'group' AND shard = ANY ($1)`, rows.shards)
	batch.Queue(ReplayTransactions, rows.Columns()...)
	batch.Queue(`DELETE FROM txn_offset WHERE producer_id = ANY ($1)`, rows.producers)
	return tx.SendBatch(ctx, &batch).Close()
}

// Log names the transactions, each in a warning.
func (a Affected) Log(logger *slog.Logger) {
	log := logger.With("topic", a.topic, "partition", a.partition.Partition)
	for _, row := range a.aborted {
		log.Warn("a producer is fenced because its partition may have lost records", "transactional_id", row.ID,
			"producer", row.Producer.ID, "hint", "if it had a transaction open, that is aborted and has to be repeated")
	}
	for _, row := range a.committed {
		log.Warn("a committed transaction may have lost records", "transactional_id", row.ID,
			"producer", row.Producer.ID, "hint", "its offsets, and its records in other partitions, stay committed")
	}
}

// DecideOpen sets the Outcome of the transactions that are open in a log which has lost its end. None of them runs any
// more after AbortAfterLoss. It leaves a producer's Undecided if Postgres has forgotten its decisions.
//
// A commit marker that is still due proves nothing for a client with one epoch: the log may end in an earlier
// transaction, whose abort marker is lost.
func DecideOpen(ctx context.Context, tx pgx.Tx, open []metadata.CutTransaction) error {
	if len(open) == 0 {
		return nil
	}
	rows, err := rowsOf(ctx, tx, producersOf(open))
	if err != nil {
		return err
	}

	for i, t := range open {
		proves := func(row metadata.Transaction) bool { return txnrow.ProvesCommit(&row, t.Producer) }
		switch {
		case slices.ContainsFunc(rows, proves):
			open[i].Outcome = metadata.Committed
		case txnrow.IsForgotten(rows, t.Producer.ID):
			open[i].Outcome = metadata.Undecided
		default:
			open[i].Outcome = metadata.Aborted
		}
	}
	return nil
}

func producersOf(open []metadata.CutTransaction) (ids []int64) {
	for _, t := range open {
		ids = append(ids, t.Producer.ID)
	}
	return ids
}
