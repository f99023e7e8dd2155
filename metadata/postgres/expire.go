package postgres

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/blame"
	"varve/internal/kafkaerr"
	"varve/metadata"
)

// Expire records what retention removes from partitions that self leads: it raises their log
// starts, and dooms the live segments that are named. Ids that are not live are left as they are.
//
// It does all of that in one transaction, so that the brokers load one image, or nothing. It fails
// with FENCED_LEADER_EPOCH or UNKNOWN_TOPIC_OR_PARTITION if self does not lead one of the
// partitions in the given epoch. It fails with INVALID_REQUEST if a segment reaches beyond the log
// start then in force: nothing readable is doomed.
//
// Elections of these partitions wait meanwhile, so a caller names some hundred segments at most.
func (s *Store) Expire(ctx context.Context, self metadata.BrokerID, expiries ...metadata.Expiry) error {
	return s.change(ctx, tieringOp("apply retention"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := lockExpiring(ctx, tx, self, expiries); err != nil {
			return false, err
		}

		// One round trip does the rest, so the locks last no longer where Postgres is far away.
		var batch pgx.Batch
		raised := false
		for _, e := range expiries {
			if e.NeedsEntry {
				cause := blame.Cause{Who: fmt.Sprintf("broker %d", self), Why: e.Reason}
				batch.Queue(enterRemoval, removalArgs(e.TopicPartition, e.LogStart, cause)...)
			}
			batch.Queue(raiseStart, e.TopicID, e.Partition, e.LogStart).Exec(func(tag pgconn.CommandTag) error {
				raised = raised || tag.RowsAffected() > 0
				return nil
			})
			if len(e.Doom) > 0 {
				s.queueDoom(&batch, self, e)
			}
		}
		if err := tx.SendBatch(ctx, &batch).Close(); err != nil {
			return false, err
		}

		if slices.ContainsFunc(expiries, func(e metadata.Expiry) bool { return e.NeedsEntry }) {
			return raised, s.pruneEntries(ctx, tx)
		}
		return raised, nil
	})
}

// lockExpiring is lockLed for the partitions of all expiries.
func lockExpiring(ctx context.Context, tx pgx.Tx, self metadata.BrokerID, expiries []metadata.Expiry) error {
	keys := make([]metadata.TopicPartition, len(expiries))
	for i, e := range expiries {
		keys[i] = e.TopicPartition
	}
	locked, err := lockSome(ctx, tx, keys)
	if err != nil {
		return err
	}

	byKey := make(map[metadata.TopicPartition]*metadata.Partition, len(locked))
	for _, p := range locked {
		byKey[p.TopicPartition] = p
	}
	for _, e := range expiries {
		p := byKey[e.TopicPartition]
		if p == nil {
			return kafkaerr.New(kerr.UnknownTopicOrPartition, "%s", e.TopicPartition)
		}
		if p.Leader != self || p.LeaderEpoch != e.LeaderEpoch {
			return ledByOther(e.TopicPartition, p.Leader, p.LeaderEpoch, self, e.LeaderEpoch)
		}
	}
	return nil
}

// queueDoom adds the statements that doom the segments of e, whose log start is raised before them.
// The batch fails if one of the segments can still be read, and the transaction must not commit.
func (s *Store) queueDoom(batch *pgx.Batch, self metadata.BrokerID, e metadata.Expiry) {
	// The log start never falls, so the one in force may be above that of e.
	count := batch.Queue(`SELECT count(*) FROM remote_segment s
		WHERE segment_id = ANY ($1) AND state = 1 AND NOT (topic_id = $2 AND partition = $3 AND end_offset <=
			(SELECT log_start_offset FROM partition WHERE topic_id = $2 AND partition = $3))`,
		e.Doom, e.TopicID, e.Partition)
	count.QueryRow(func(row pgx.Row) error {
		var readable int
		if err := row.Scan(&readable); err != nil {
			return err
		}
		if readable > 0 {
			return kafkaerr.New(kerr.InvalidRequest,
				"%d of the segments to doom reach beyond the log start of %s", readable, e.TopicPartition)
		}
		return nil
	})

	batch.Queue(`UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(), reason = $2, doomed_by = $3,
			claimed_until = CASE WHEN $4 THEN date_trunc('second', clock_timestamp() + $5::interval) END
		WHERE segment_id = ANY ($1) AND state = 1`, e.Doom, e.Reason, self,
		slices.Contains(reasonsToStay(), e.Reason), s.cfg.Undelete())
}
