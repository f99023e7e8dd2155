package txn

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/groups"
	"varve/internal/store/schema"
	"varve/metadata"
)

// CommitTransactionOffsets takes offsets of groups that a producer has sent in a transaction.
// Groups see them when the transaction is committed. The commits are of one group, whose shard this
// broker owns in epoch. It fails with NOT_COORDINATOR if that is stale, with INVALID_PRODUCER_EPOCH
// if the producer has been replaced, and with INVALID_TXN_STATE if its transaction is decided.
//
// It fails with UNKNOWN_TOPIC_OR_PARTITION if a topic is gone. One of the same name may have been
// made since, which is the one that the client means. Without its offset, the next consumer would
// process again what this transaction commits.
func (s *Store) CommitTransactionOffsets(ctx context.Context, shard, epoch int32, producer metadata.Producer,
	commits []metadata.OffsetCommit) error {
	rows := groups.NewOffsetRows([]metadata.ShardCommits{{Shard: shard, Epoch: epoch, Commits: commits}})
	var version int64 // of the transactional id
	err := s.db.Update(ctx, db.GroupOp("commit offsets of a transaction"), func(ctx context.Context, tx pgx.Tx) error {
		// One round trip: if one of the statements fails or finds that the commit is refused, none
		// of the others counts.
		var batch pgx.Batch
		topics := rows.TopicSet()
		batch.Queue(lockOffsetTopics, topics).Exec(func(found pgconn.CommandTag) error {
			if found.RowsAffected() < int64(len(topics)) {
				return kafkaerr.New(kerr.UnknownTopicOrPartition, "a topic is gone, or was made again just now")
			}
			return nil
		})
		batch.Queue(schema.AskHistory)
		batch.Queue(groups.LockShards, []int32{shard}).Query(func(found pgx.Rows) error {
			return groups.CheckEpochOf(found, shard, epoch)
		})

		// The lock makes a decision that is under way come first. Then the producer may have
		// another epoch, or no transaction that runs.
		batch.Queue(`SELECT version, `+mayRun+` FROM txn WHERE producer_id = $2 AND epoch = $3 FOR SHARE`,
			WithoutDecision, producer.ID, producer.Epoch).QueryRow(func(row pgx.Row) (err error) {
			version, err = checkRuns(row, producer)
			return err
		})

		batch.Queue(`INSERT INTO grp (group_id, shard)
			SELECT DISTINCT g, $2::int FROM unnest($1::bytea[]) AS c (g) ON CONFLICT DO NOTHING`, rows.Groups, shard)
		batch.Queue(`INSERT INTO txn_offset (producer_id, epoch, group_id, topic_id, partition, off, leader_epoch,
				metadata)
			SELECT $1, $2, c.g, c.t, c.p, c.o, c.e, c.m
			FROM unnest($3::bytea[], $4::uuid[], $5::int[], $6::bigint[], $7::int[], $8::bytea[]) AS c (g, t, p, o, e, m)
			ORDER BY c.g, c.t, c.p
			ON CONFLICT (group_id, topic_id, partition, producer_id) DO UPDATE SET epoch = excluded.epoch, off = excluded.off,
				leader_epoch = excluded.leader_epoch, metadata = excluded.metadata`,
			producer.ID, producer.Epoch, rows.Groups, rows.Topics, rows.Partitions, rows.Offsets, rows.Epochs,
			rows.Metadata)
		return tx.SendBatch(ctx, &batch).Close()
	})
	if err == nil {
		s.transactions.keepWaiting(shard, producer, version, commits)
	}
	return err
}

// lockOffsetTopics keeps topics from being deleted. See groups.LockShards for the subquery.
const lockOffsetTopics = `SELECT FROM topic AS t WHERE topic_id = ANY (ARRAY(SELECT unnest($1::uuid[])))
	AND NOT ` + schema.IsHidden + ` ORDER BY topic_id FOR KEY SHARE`

// checkRuns refuses offsets that would wait for a decision which has been made. It returns the
// version of the transactional id.
func checkRuns(row pgx.Row, producer metadata.Producer) (version int64, err error) {
	var runs bool
	err = row.Scan(&version, &runs)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return 0, kafkaerr.New(kerr.InvalidProducerEpoch, "producer %d has another epoch than %d", producer.ID,
			producer.Epoch)
	case err == nil && !runs:
		return 0, kafkaerr.New(kerr.InvalidTxnState, "the transaction of producer %d has ended", producer.ID)
	}
	return version, err
}

// AwaitsDecision returns true if offsets that a producer has sent wait for the end of its
// transaction.
func (s *Store) AwaitsDecision(ctx context.Context, producer metadata.Producer) (waits bool, err error) {
	err = s.db.Query(ctx, db.GroupOp("look for offsets of a transaction"),
		func(ctx context.Context, q db.Querier) error {
			return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM txn_offset WHERE producer_id = $1 AND epoch = $2)`,
				producer.ID, producer.Epoch).Scan(&waits)
		})
	return waits, err
}

// PendingOffsets returns the partitions for which a group has offsets in transactions that are not
// decided. It fails while the database may lack some: see LoadTransactions.
func (s *Store) PendingOffsets(ctx context.Context, group string) ([]metadata.TopicPartition, error) {
	var out []metadata.TopicPartition
	err := s.db.Query(ctx, db.GroupOp("fetch offsets in transactions"), func(ctx context.Context, q db.Querier) error {
		// The second part has no rows, but may fail.
		rows, err := q.Query(ctx, `SELECT DISTINCT topic_id, partition FROM txn_offset WHERE group_id = $1
			UNION ALL SELECT NULL, NULL WHERE NOT settled_history()`,
			[]byte(group))
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[metadata.TopicPartition])
		return err
	})
	return out, err
}
