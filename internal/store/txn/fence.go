package txn

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// fenceBatch is how many rows one statement reads or writes, so that none reaches the statement timeout.
const fenceBatch = 1000

// FenceAll fences the producers of all transactional ids, aborts their transactions and drops their waiting offsets.
// Decisions stay as they are: unlike a backup, the database may lack nothing, and their markers may still be due.
// It returns how many it has fenced. The caller holds the locks of all shards.
func FenceAll(ctx context.Context, tx pgx.Tx) (fenced int, err error) {
	for from := []byte{}; ; {
		rows, err := tx.Query(ctx, `SELECT `+Fields+` FROM txn WHERE id >= $1 ORDER BY id LIMIT $2`, from, fenceBatch)
		if err != nil {
			return 0, err
		}
		found, err := pgx.CollectRows(rows, Scan)
		if err != nil || len(found) == 0 {
			return fenced, err
		}

		var aborted []metadata.Transaction
		for _, row := range found {
			if txnrow.HasProducer(row) {
				next := txnrow.EndAllEpochs(row)
				next.Version++
				aborted = append(aborted, next)
			}
		}
		if err := saveAborted(ctx, tx, aborted); err != nil {
			return 0, err
		}

		fenced += len(aborted)
		from = []byte(found[len(found)-1].ID + "\x00")
	}
}
