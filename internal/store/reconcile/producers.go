package reconcile

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/replication/txnrow"
	"varve/internal/store/txn"
)

// replayedName is a setting of txnrow.StoreID that exists only between two reports of a reconciliation. It says that a
// broker has written back what it remembers of transactions. Its value is the id of the history.
const replayedName = "varve.transactions.replayed"

// takeReplayed removes the setting replayedName, so that no memory is compared with it. It returns true if it was
// there.
func (r History) takeReplayed(ctx context.Context, tx pgx.Tx) (bool, error) {
	var replayed bool
	err := tx.QueryRow(ctx, `WITH taken AS (
			DELETE FROM broker_config WHERE broker_id = $1 AND name = $2 RETURNING value)
		SELECT EXISTS (SELECT FROM taken WHERE value = $3)`,
		int32(txnrow.StoreID), replayedName, r.id.String()).Scan(&replayed)
	return replayed, err
}

// saveReplayed stores the setting replayedName for the next report.
func (r History) saveReplayed(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `INSERT INTO broker_config (broker_id, name, value) VALUES ($1, $2, $3)
		ON CONFLICT (broker_id, name) DO UPDATE SET value = excluded.value`,
		int32(txnrow.StoreID), replayedName, r.id.String())
	return err
}

// hasAllTransactions returns true if the database shows that all brokers have stopped, and none remembers anything
// later. That is so after a planned move.
func (r History) hasAllTransactions() bool {
	return len(r.round.Awaited) == 0 && r.round.Known <= r.round.Found
}

// fenceProducers is for a reconciliation in which no broker remembers transactions. Their rows may lack participants,
// or that a transaction has begun. Then a commit would be acknowledged, and not reach all of its records.
func (s *Store) fenceProducers(ctx context.Context, tx pgx.Tx) error {
	fenced, err := txn.FenceAll(ctx, tx)
	if fenced > 0 {
		s.db.Logger.Warn("transactional producers are fenced: Postgres may have lost their changes",
			"producers", fenced, "hint", "all brokers were restarted during its failover. Restart the producers: "+
				"their open transactions are aborted, and their groups may process the last records again")
	}
	return err
}
