package cluster

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// ApplyMoves applies the moves that metadata.ApplyMove accepts in one transaction, and returns them.
// No partition may be named twice. It fails with NOT_CONTROLLER if the epoch is over.
func (s *Store) ApplyMoves(ctx context.Context, controllerEpoch int64, moves []metadata.Move) ([]metadata.Move, error) {
	tps := make([]metadata.TopicPartition, len(moves))
	byPartition := make(map[metadata.TopicPartition]metadata.Move, len(moves))
	for i, m := range moves {
		tps[i] = m.TopicPartition
		byPartition[m.TopicPartition] = m
	}

	var applied []metadata.Move
	_, err := s.doDuty(ctx, controllerEpoch, func(ctx context.Context, tx pgx.Tx) (int, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return 0, err
		}
		locked, err := image.LockSome(ctx, tx, tps)
		if err != nil {
			return 0, err
		}
		minISR, err := minISR(ctx, s.db, tx, locked)
		if err != nil {
			return 0, err
		}

		applied = nil
		var changed []*metadata.Partition
		for _, p := range locked {
			m := byPartition[p.TopicPartition]
			if next := metadata.ApplyMove(p, m, brokers, minISR(p.TopicID)); next != p {
				changed = append(changed, next)
				applied = append(applied, m)
			}
		}
		return len(changed), image.SavePartitions(ctx, tx, changed)
	})
	if err != nil {
		return nil, err
	}
	return applied, nil
}

// Absences returns what SaveAbsences stored last. Hearings and restores clear it.
func (s *Store) Absences(ctx context.Context) (absences map[metadata.BrokerID]metadata.Absence, err error) {
	err = s.db.Query(ctx, db.AdminOp("read absences"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(absences, '{}') FROM controller_lease`).Scan(&absences)
	})
	return absences, err
}

// SaveAbsences replaces the stored absences. It fails with NOT_CONTROLLER if the epoch is over.
func (s *Store) SaveAbsences(ctx context.Context, controllerEpoch int64,
	absences map[metadata.BrokerID]metadata.Absence) error {
	return s.saveInLease(ctx, controllerEpoch, "absences", absences)
}

// Stalled returns the partitions that SaveStalled stored last. Their moves may have ended since.
func (s *Store) Stalled(ctx context.Context) (tps []metadata.TopicPartition, err error) {
	err = s.db.Query(ctx, db.AdminOp("read stalled moves"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT coalesce(stalled, '[]') FROM controller_lease`).Scan(&tps)
	})
	return tps, err
}

// SaveStalled replaces the partitions whose moves make no progress. It fails as SaveAbsences does.
func (s *Store) SaveStalled(ctx context.Context, controllerEpoch int64, tps []metadata.TopicPartition) error {
	return s.saveInLease(ctx, controllerEpoch, "stalled", tps)
}

func (s *Store) saveInLease(ctx context.Context, controllerEpoch int64, column string, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}

	// No transaction: a client that hangs in one would keep the lease locked.
	return s.db.Query(ctx, db.AdminOp("save "+column), func(ctx context.Context, q db.Querier) error {
		var saved bool
		err := q.QueryRow(ctx, `WITH saved AS (UPDATE controller_lease SET `+column+` = $2::text::jsonb
				WHERE epoch = $1 AND expires_at > clock_timestamp() RETURNING 1)
			SELECT EXISTS (SELECT FROM saved)`, controllerEpoch, string(encoded)).Scan(&saved)
		if err == nil && !saved {
			return kafkaerr.New(kerr.NotController, "controller epoch %d is no longer in force", controllerEpoch)
		}
		return err
	})
}

// ManualPlacements returns the topics for which a client has chosen replicas less than hold ago, each
// with what is left of hold by Postgres's clock.
func (s *Store) ManualPlacements(ctx context.Context, hold time.Duration) (map[metadata.TopicID]time.Duration, error) {
	held := map[metadata.TopicID]time.Duration{}
	err := s.db.Query(ctx, db.AdminOp("read manual placements"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, greatest(now() - max(placed_at), '0') FROM partition
			WHERE placed_at > now() - $1::interval GROUP BY topic_id`, hold)
		if err != nil {
			return err
		}

		var id metadata.TopicID
		var age time.Duration
		_, err = pgx.ForEachRow(rows, []any{&id, &age}, func() error {
			held[id] = hold - age
			return nil
		})
		return err
	})
	return held, err
}

// MarkPlaced records that a client has chosen the replicas of partitions, which are locked.
func MarkPlaced(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	topics := make([]metadata.TopicID, len(partitions))
	indexes := make([]int32, len(partitions))
	for i, p := range partitions {
		topics[i], indexes[i] = p.TopicID, p.Partition
	}
	_, err := tx.Exec(ctx, `UPDATE partition SET placed_at = now()
		WHERE (topic_id, partition) IN (SELECT * FROM unnest($1::uuid[], $2::int[]))`, topics, indexes)
	return err
}

// balanceByDefault stores what metadata.Image.DefaultBalance reads.
func balanceByDefault(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `INSERT INTO broker_config (broker_id, name, value) VALUES (-2, 'varve.balance', 'full')
		ON CONFLICT DO NOTHING`)
	return err
}
