package groups

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/shares"
	"varve/metadata"
)

// CreateShareStates gives a share group state in the partitions where it has none, and
// creates the group if need be. Partitions that do not exist are left out. NOT_COORDINATOR when epoch is
// stale.
func (s *Store) CreateShareStates(ctx context.Context, shard, epoch int32, group string,
	tps []metadata.TopicPartition) error {
	return s.changeShares(ctx, "create share partitions", shard, epoch,
		func(ctx context.Context, tx pgx.Tx) (shares.Change, error) {
			return shares.Create(ctx, tx, shard, group, tps)
		})
}

// ResetShareStates is CreateShareStates, but the group begins anew at these start offsets. Leaders are
// fenced and notified. INVALID_REQUEST for an offset below -1; POLICY_VIOLATION if it skips unwritten dead letters.
func (s *Store) ResetShareStates(ctx context.Context, shard, epoch int32, group string,
	offsets map[metadata.TopicPartition]int64) error {
	return s.changeShares(ctx, "reset share partitions", shard, epoch,
		func(ctx context.Context, tx pgx.Tx) (shares.Change, error) {
			return shares.Reset(ctx, tx, shard, group, offsets)
		})
}

// DeleteShareStates deletes the state of a share group in topics; absent state is no error. Leaders are
// fenced and notified. NOT_COORDINATOR when epoch is stale; POLICY_VIOLATION if dead letters are unwritten.
func (s *Store) DeleteShareStates(ctx context.Context, shard, epoch int32, group string,
	topics []metadata.TopicID) error {
	return s.changeShares(ctx, "delete share partitions", shard, epoch,
		func(ctx context.Context, tx pgx.Tx) (shares.Change, error) {
			return shares.Delete(ctx, tx, group, topics)
		})
}

// changeShares runs change in a transaction that is fenced by a shard, and remembers what it has written.
func (s *Store) changeShares(ctx context.Context, name string, shard, epoch int32,
	change func(context.Context, pgx.Tx) (shares.Change, error)) error {
	var written shares.Change
	err := s.db.Update(ctx, db.GroupOp(name), func(ctx context.Context, tx pgx.Tx) (err error) {
		if err := fenceShard(ctx, tx, shard, epoch); err != nil {
			return err
		}
		written, err = change(ctx, tx)
		return err
	})
	if err == nil {
		s.shares.Keep(written)
	}
	return err
}
