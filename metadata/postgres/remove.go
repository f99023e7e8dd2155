package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
	"varve/metadata"
)

// RemoveBroker forgets a broker that will not come back. It fails with BROKER_ID_NOT_REGISTERED,
// and with INVALID_REQUEST while the broker is active or starting, or has replicas: they have to be
// moved away first.
func (s *Store) RemoveBroker(ctx context.Context, id metadata.BrokerID) error {
	return s.change(ctx, adminOp("unregister broker"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		im, err := lockLevel(ctx, tx)
		if err != nil {
			return false, err
		}

		// What places replicas locks the brokers, too, so this one gets none meanwhile.
		brokers, err := readBrokers(ctx, tx, `FOR UPDATE`)
		if err != nil {
			return false, err
		}
		b, err := readRegistered(ctx, tx, brokers[id])
		if err != nil {
			return false, err
		}
		if b == nil {
			return false, kafkaerr.New(kerr.BrokerIDNotRegistered, "broker %d is not registered", id)
		}
		if !b.Fenced || b.LeaseLive {
			return false, kafkaerr.New(kerr.InvalidRequest,
				"broker %d is active at %s:%d, or was until a moment ago: stop it first", id, b.Host, b.Port)
		}

		var replicas int
		if err := tx.QueryRow(ctx, `SELECT count(*) FROM partition WHERE replicas @> ARRAY[$1::int]`,
			id).Scan(&replicas); err != nil {
			return false, err
		}
		if replicas > 0 {
			return false, kafkaerr.New(kerr.InvalidRequest,
				"broker %d has replicas of %d partitions: move them to other brokers first "+
					"(kafka-reassign-partitions)", id, replicas)
		}

		// The level may follow only from this broker's version.
		if err := saveLevel(ctx, tx, im.FeatureLevel()); err != nil {
			return false, err
		}
		_, err = tx.Exec(ctx, `DELETE FROM broker WHERE broker_id = $1`, id)
		return true, err
	})
}
