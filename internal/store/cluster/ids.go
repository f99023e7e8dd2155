package cluster

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/db"
)

// producerIDBlockSize is Kafka's ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE.
const producerIDBlockSize = 1000

// ClusterID returns the cluster's identity, which the first to ask creates.
func (s *Store) ClusterID(ctx context.Context) (uuid.UUID, error) {
	var id uuid.UUID
	err := s.db.Change(ctx, db.BrokerOp("cluster id"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// Several brokers may ask at once. The first row counts for all of them.
		tag, err := tx.Exec(ctx, `INSERT INTO cluster (id, cluster_id) VALUES (1, $1) ON CONFLICT DO NOTHING`,
			uuid.New())
		if err != nil {
			return false, err
		}

		return tag.RowsAffected() > 0, tx.QueryRow(ctx, `SELECT cluster_id FROM cluster`).Scan(&id)
	})
	return id, err
}

// ProducerIDBlock hands out producer ids [first, first+size), never to be handed out again. With
// the id of another producer, the first records of a new one would be taken for repetitions, and
// dropped.
//
// That holds also after Postgres has lost commits, or is restored from a backup: ids are at least
// the microseconds since 1970, which go by faster than ids are asked for. After an error whose
// outcome is unknown the block is lost: there are 2^63.
func (s *Store) ProducerIDBlock(ctx context.Context) (first, size int64, err error) {
	o := db.Op{Name: "producer id block", Kafka: kerr.CoordinatorLoadInProgress}
	err = s.db.Update(ctx, o, func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx,
			`UPDATE producer_id_block
			SET next = greatest(next, extract(epoch FROM clock_timestamp())::bigint * 1000000) + $1
			RETURNING next - $1`, int64(producerIDBlockSize)).Scan(&first)
	})
	return first, producerIDBlockSize, err
}
