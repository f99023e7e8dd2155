package groups

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
)

// fenceShard fails with NOT_COORDINATOR unless epoch is that of the shard, and keeps another owner
// out until the transaction ends.
func fenceShard(ctx context.Context, tx pgx.Tx, shard, epoch int32) error {
	var found int32
	err := tx.QueryRow(ctx, `SELECT epoch FROM coordinator_shard WHERE kind = 'group' AND shard = $1 FOR SHARE`,
		shard).Scan(&found)
	if errors.Is(err, pgx.ErrNoRows) || (err == nil && found != epoch) {
		return staleShard(shard, found, epoch)
	}
	return err
}

func staleShard(shard, found, epoch int32) error {
	return kafkaerr.New(kerr.NotCoordinator, "group shard %d is in epoch %d, not %d", shard, found, epoch)
}

// LoadOwned reads what the former owner of a shard has left. It fails with NOT_COORDINATOR if epoch
// is stale. It takes one round trip: after a broker's death, another one loads many shards at once,
// and has few connections.
//
// Writers keep their shard locked until they have committed. So an owner that finds its own epoch
// there also finds all that was written in earlier ones.
func LoadOwned(ctx context.Context, pg *db.DB, o db.Op, shard, epoch int32, load func(*pgx.Batch)) error {
	return pg.QueryWithin(ctx, o, db.OperationTimeout, func(ctx context.Context, q db.Querier) error {
		var batch pgx.Batch
		batch.Queue(`SELECT shard, epoch FROM coordinator_shard WHERE kind = 'group' AND shard = $1`, shard).
			Query(func(found pgx.Rows) error { return CheckEpochOf(found, shard, epoch) })
		load(&batch)
		return q.SendBatch(ctx, &batch).Close()
	})
}

// ShardEpochs reads the epochs of shards, by shard.
func ShardEpochs(rows pgx.Rows) (map[int32]int32, error) {
	found := map[int32]int32{}
	var shard, epoch int32
	_, err := pgx.ForEachRow(rows, []any{&shard, &epoch}, func() error {
		found[shard] = epoch
		return nil
	})
	return found, err
}

// CheckEpochOf is CheckShard for rows with the epoch of a single shard.
func CheckEpochOf(rows pgx.Rows, shard, epoch int32) error {
	found, err := ShardEpochs(rows)
	if err != nil {
		return err
	}
	return CheckShard(found, shard, epoch)
}

// CheckShard fails with NOT_COORDINATOR unless epoch is the one that was found for the shard.
func CheckShard(found map[int32]int32, shard, epoch int32) error {
	if found[shard] != epoch {
		return staleShard(shard, found[shard], epoch)
	}
	return nil
}

// LockShards returns the epochs of shards, and keeps them from changing.
//
// $1 is the array of shards. The statement passes it through a subquery, so that the planner cannot
// see how many elements it has. If the planner saw that the array is short, a plan for just that
// array would look cheaper than the cached, generic plan.
// Postgres would then plan the statement anew at each call, and planning takes longer than running
// it. The statements that lock topics use the same trick.
const LockShards = `SELECT shard, epoch FROM coordinator_shard
	WHERE kind = 'group' AND shard = ANY (ARRAY(SELECT unnest($1::int[]))) ORDER BY shard FOR SHARE`
