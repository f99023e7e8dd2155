package shares

import (
	"context"
	"math"

	"varve/internal/share/sharestate"
	"varve/internal/store/db"
	"varve/metadata"
)

// ShareStates returns the rows of a group in key order, without those of deleted topics.
func (s *Store) ShareStates(ctx context.Context, group string) ([]sharestate.State, error) {
	return s.list(ctx, `s.group_id = $1`, []byte(group))
}

const isLedBy = `EXISTS (SELECT FROM partition AS p
	WHERE p.topic_id = s.topic_id AND p.partition = s.partition AND p.leader = $1)`

// LedShareStates is ShareStates for all groups in the partitions of a leader.
func (s *Store) LedShareStates(ctx context.Context, leader metadata.BrokerID) ([]sharestate.State, error) {
	return s.list(ctx, isLedBy, int32(leader))
}

// ShareStatesByKey is ShareStates for keys. It fails while the database may lack commits.
func (s *Store) ShareStatesByKey(ctx context.Context, keys []sharestate.Key) ([]sharestate.State, error) {
	var columns keyColumns
	for _, key := range keys {
		columns.add(key)
	}
	return s.list(ctx, `(SELECT settled_history()) AND `+hasKey, columns.args()...)
}

// ArchivingShareStates is ShareStates for the rows with Archiving records in the partitions of a leader.
func (s *Store) ArchivingShareStates(ctx context.Context, leader metadata.BrokerID) ([]sharestate.State, error) {
	return s.list(ctx, `s.archiving AND `+isLedBy, int32(leader))
}

// list returns a damaged row without its ranges: the tools that reset it read it first.
func (s *Store) list(ctx context.Context, condition string, args ...any) (states []sharestate.State, err error) {
	err = s.db.Query(ctx, db.GroupOp("read share partitions"), func(ctx context.Context, q db.Querier) error {
		rows, err := readRows(ctx, q, condition+` AND `+isVisible+inKeyOrder, args...)
		states = nil
		for _, r := range rows {
			states = append(states, r.State)
		}
		return err
	})
	return states, err
}

// Starts changes when a share partition gets its first start offset, or is reset or deleted.
type Starts struct{ Rows, StateEpochs int64 }

// ShareStarts returns the Starts of all groups.
func (s *Store) ShareStarts(ctx context.Context) (starts Starts, err error) {
	err = s.db.Query(ctx, db.GroupOp("count share partitions"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT count(*), coalesce(sum(state_epoch), 0)::bigint FROM share_partition
			WHERE start_offset >= 0`).Scan(&starts.Rows, &starts.StateEpochs)
	})
	return starts, err
}

// FirstUnfinished returns the lowest start offset in tp of the share groups that read its topic. It is negative if one
// has none yet, and math.MaxInt64 without such groups.
func (s *Store) FirstUnfinished(ctx context.Context, tp metadata.TopicPartition) (offset int64, err error) {
	err = s.db.Query(ctx, db.GroupOp("read start offsets"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(min(first), $3) FROM (
			SELECT coalesce(min(start_offset) FILTER (WHERE partition = $2), -1) AS first
			FROM share_partition WHERE topic_id = $1 GROUP BY group_id) AS g`,
			tp.TopicID, tp.Partition, int64(math.MaxInt64)).Scan(&offset)
	})
	return offset, err
}
