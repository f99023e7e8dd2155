package cluster

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// Sessions is what leases say at one moment, by Postgres's clock. It is for people and tools: a
// session that has ended does not fence by itself.
type Sessions struct {
	Now time.Time
	// when each broker's session ends, or ended; none of a broker that took its leave
	Brokers map[metadata.BrokerID]time.Time
	Trouble map[metadata.BrokerID]string // what keeps brokers from Postgres whose sessions last all the same
	// when the controller's lease ends, or ended; the epoch of Unix: it was given up
	Controller time.Time
}

// Sessions reads the leases of the brokers and of the controller.
func (s *Store) Sessions(ctx context.Context) (Sessions, error) {
	out := Sessions{Brokers: map[metadata.BrokerID]time.Time{}, Trouble: map[metadata.BrokerID]string{}}
	err := s.db.View(ctx, db.BrokerOp("sessions"), func(ctx context.Context, tx pgx.Tx) error {
		err := tx.QueryRow(ctx, `SELECT clock_timestamp(), greatest(expires_at, 'epoch') FROM controller_lease`).
			Scan(&out.Now, &out.Controller)
		if err != nil {
			return err
		}

		// A broker that took its leave has the end '-infinity'. What troubled one whose session has
		// ended since is out of date.
		rows, err := tx.Query(ctx,
			`SELECT broker_id, greatest(expires_at, 'epoch'),
				CASE WHEN expires_at > clock_timestamp() THEN trouble ELSE '' END
			FROM broker_lease WHERE isfinite(expires_at)`)
		if err != nil {
			return err
		}

		var id metadata.BrokerID
		var until time.Time
		var trouble string
		_, err = pgx.ForEachRow(rows, []any{&id, &until, &trouble}, func() error {
			out.Brokers[id] = until
			if trouble != "" {
				out.Trouble[id] = trouble
			}
			return nil
		})
		return err
	})
	return out, err
}
