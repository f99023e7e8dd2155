package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// checkGenerations fails with *metadata.StaleDirs if a registration shows older copies of log
// directories. Otherwise it saves the generations that the directories have. ahead is true if some
// are newer than the database knows: it was put back to an earlier time.
func (s *Store) checkGenerations(ctx context.Context, tx pgx.Tx, r metadata.Registration) (ahead bool, err error) {
	rows, err := tx.Query(ctx,
		`SELECT dir_id, generation FROM log_dir WHERE dir_id = ANY ($1) ORDER BY dir_id FOR UPDATE`, r.Dirs)
	if err != nil {
		return false, err
	}

	known := map[metadata.DirID]int64{}
	var id metadata.DirID
	var generation int64
	if _, err := pgx.ForEachRow(rows, []any{&id, &generation},
		func() error { known[id] = generation; return nil }); err != nil {
		return false, err
	}

	stale, newer := metadata.CheckGenerations(known, r)
	if len(stale) > 0 {
		return false, &metadata.StaleDirs{Broker: r.ID, Dirs: stale}
	}

	if len(newer) > 0 {
		s.db.Logger.Error("log directories are newer than the metadata database", "broker", r.ID, "dirs", newer,
			"hint", "Postgres was put back to an earlier time: start those brokers first that were in sync last")
	}
	if err := saveGenerations(ctx, tx, r.Dirs, r.Generations); err != nil {
		return false, err
	}
	return len(newer) > 0, claimDirs(ctx, tx, r)
}

// leaveLostEpochs raises the leader epochs of the partitions that broker id has a replica of: its
// logs may have records of epochs that the database has forgotten, and would give out again for
// others. REQUIRES: the partitions are locked.
func leaveLostEpochs(ctx context.Context, tx pgx.Tx, id metadata.BrokerID) error {
	_, err := tx.Exec(ctx,
		`UPDATE partition SET leader_epoch = leader_epoch + least($2, (2147483647 - leader_epoch) / 2),
		partition_epoch = partition_epoch + 1 WHERE replicas @> ARRAY[$1::int]`, id, metadata.EpochGap)
	return err
}

// saveGenerations makes the generations of dirs known. None ever falls.
func saveGenerations(ctx context.Context, tx pgx.Tx, dirs []metadata.DirID,
	generations map[metadata.DirID]int64) error {
	numbers := make([]int64, len(dirs))
	for i, d := range dirs {
		numbers[i] = generations[d]
	}

	_, err := tx.Exec(ctx,
		`INSERT INTO log_dir AS l SELECT * FROM unnest($1::uuid[], $2::bigint[]) AS n (dir_id, generation) ORDER BY 1
		ON CONFLICT (dir_id) DO UPDATE SET generation = excluded.generation WHERE l.generation < excluded.generation`,
		dirs, numbers)
	return err
}

// RaiseGenerations implements membership.LogDirs.
func (s *Store) RaiseGenerations(ctx context.Context, self metadata.BrokerID, epoch metadata.BrokerEpoch,
	generations map[metadata.DirID]int64) error {
	dirs := make([]metadata.DirID, 0, len(generations))
	for d := range generations {
		dirs = append(dirs, d)
	}
	return s.db.Update(ctx, db.BrokerOp("raise generations of log directories"),
		func(ctx context.Context, tx pgx.Tx) error {
			// A process that was replaced must not make the directories of its successor look old.
			var current metadata.BrokerEpoch
			err := tx.QueryRow(ctx, `SELECT epoch FROM broker WHERE broker_id = $1 AND epoch = $2 FOR SHARE`, self,
				epoch).Scan(&current)
			if err != nil {
				return staleIfNone(err, self, epoch)
			}
			return saveGenerations(ctx, tx, dirs, generations)
		})
}
