package losses

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// isFirstEpoch holds if leader epoch $3 is the first one of a partition that was made of segments. That is all that
// earlier versions note of a fork.
const isFirstEpoch = `EXISTS (SELECT FROM topic WHERE topic_id = $1 AND first_epochs[$2 + 1] = $3)`

// IsPlanned reports whether p is rebuilt for a restore, a fork or an import.
func IsPlanned(ctx context.Context, tx pgx.Tx, p *metadata.Partition) (isPlanned bool, err error) {
	err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM planned_rebuild WHERE topic_id = $1 AND partition = $2) OR `+
		isFirstEpoch, p.TopicID, p.TopicPartition.Partition, p.LeaderEpoch).Scan(&isPlanned)
	return isPlanned, err
}

// RecordRebuild stores that p goes on from offset end, and may have had later records. Call it in the transaction
// that ends p's recovery, with p locked. It stores nothing for the first log of a fork or an import, or if this
// rebuild has its loss already. final is where the log had ended; nil: unknown.
func RecordRebuild(ctx context.Context, tx pgx.Tx, p *metadata.Partition, end int64, final *int64) error {
	loss := Loss{TopicID: p.TopicID, Partition: p.TopicPartition.Partition, LeaderEpoch: p.LeaderEpoch, First: end,
		End: final, Cause: UncleanElection}
	var mayLose *bool
	var isNew, isStored bool
	err := tx.QueryRow(ctx, `WITH plan AS (DELETE FROM planned_rebuild WHERE topic_id = $1 AND partition = $2
			RETURNING may_lose)
		SELECT (SELECT may_lose FROM plan), `+isFirstEpoch+`,
			EXISTS (SELECT FROM partition_loss WHERE (topic_id, partition, leader_epoch, cause) = ($1, $2, $3, $4))`,
		loss.TopicID, loss.Partition, loss.LeaderEpoch, string(loss.Cause)).Scan(&mayLose, &isNew, &isStored)
	if err != nil || isNew || isStored || mayLose != nil && !*mayLose {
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
