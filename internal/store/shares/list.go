package shares

import (
	"context"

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
