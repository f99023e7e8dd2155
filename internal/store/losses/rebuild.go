package losses

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// RecordRebuild stores that p goes on from offset end, and may have had later records. Call it in the transaction
// that ends p's recovery, with p locked. It stores nothing for the first log of a fork or an import.
// final is where the log had ended; nil: unknown.
func RecordRebuild(ctx context.Context, tx pgx.Tx, p *metadata.Partition, end int64, final *int64) error {
	loss := Loss{TopicID: p.TopicID, Partition: p.TopicPartition.Partition, LeaderEpoch: p.LeaderEpoch, First: end,
		End: final, Cause: UncleanElection}
	var mayLose *bool
	var isFirstEpoch bool // all that earlier versions note of a fork
	err := tx.QueryRow(ctx, `WITH plan AS (DELETE FROM planned_rebuild WHERE topic_id = $1 AND partition = $2
			RETURNING may_lose)
		SELECT (SELECT may_lose FROM plan),
			EXISTS (SELECT FROM topic WHERE topic_id = $1 AND first_epochs[$2 + 1] = $3)`,
		loss.TopicID, loss.Partition, loss.LeaderEpoch).Scan(&mayLose, &isFirstEpoch)
	if err != nil || isFirstEpoch || mayLose != nil && !*mayLose {
		return err
	}
	if mayLose != nil {
		loss.Cause = Restore
	}
	_, err = Record(ctx, tx, loss)
	return err
}

// PlanNewTopic notes that a topic was just made of segments in the bucket, so that its first logs lose nothing,
// whichever broker builds them.
func PlanNewTopic(ctx context.Context, tx pgx.Tx, topic metadata.TopicID) error {
	_, err := tx.Exec(ctx, `INSERT INTO planned_rebuild (topic_id, partition, may_lose)
		SELECT topic_id, partition, false FROM partition WHERE topic_id = $1 AND recovery = $2
		ON CONFLICT DO NOTHING`, topic, metadata.Recovering)
	return err
}
