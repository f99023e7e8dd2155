package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// SetDraining sets or clears metadata.Broker.Draining of a live or dead broker. The flag lasts until
// the broker is removed. It is idempotent, and fails with BROKER_ID_NOT_REGISTERED.
func (s *Store) SetDraining(ctx context.Context, id metadata.BrokerID, draining bool) error {
	return s.db.Change(ctx, db.AdminOp("drain broker"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `SELECT FROM broker WHERE broker_id = $1 FOR UPDATE`, id)
		if err != nil {
			return false, err
		}
		if tag.RowsAffected() == 0 {
			return false, kafkaerr.New(kerr.BrokerIDNotRegistered, "broker %d is not registered", id)
		}
		return saveDraining(ctx, tx, id, draining)
	})
}

func saveDraining(ctx context.Context, tx pgx.Tx, id metadata.BrokerID, draining bool) (changed bool, err error) {
	sql := `DELETE FROM broker_config WHERE broker_id = ` + image.DrainingID + ` AND name = $1::int::text`
	if draining {
		sql = `INSERT INTO broker_config (broker_id, name, value)
			VALUES (` + image.DrainingID + `, $1::int::text, 'draining') ON CONFLICT DO NOTHING`
	}
	tag, err := tx.Exec(ctx, sql, id)
	return tag.RowsAffected() > 0, err
}
