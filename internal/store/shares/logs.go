package shares

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/metadata"
)

// Purge deletes the rows of topics that neither exist nor can be restored.
func Purge(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, deleteRows(`NOT EXISTS (SELECT FROM topic AS t WHERE t.topic_id = s.topic_id)
		AND NOT EXISTS (SELECT FROM kept_topic AS k WHERE k.topic_id = s.topic_id)`))
	return err
}

// A Truncation says that a group had come up to From in a log that now ends at To.
type Truncation struct {
	Group     string
	Topic     string
	Partition int32
	From, To  int64
}

// Truncate drops what rows say of offsets beyond the ends of logs, and fences their claims. ends selects
// topic id, partition and end offset.
func Truncate(ctx context.Context, tx pgx.Tx, ends string, args ...any) ([]Truncation, error) {
	from := ` FROM (` + ends + `) AS log (topic_id, partition, ends)`
	rows, err := readRows(ctx, tx, `(s.topic_id, s.partition) IN (SELECT topic_id, partition`+from+`)`+locked, args...)
	if err != nil || len(rows) == 0 {
		return nil, err
	}

	type logEnd struct {
		metadata.TopicPartition
		Topic string
		End   int64
	}
	logs, err := db.CollectByPos[logEnd](ctx, tx, `SELECT topic_id, partition, `+schema.ShownName+`, ends`+from+`
		JOIN topic AS t USING (topic_id) WHERE topic_id IN (SELECT topic_id FROM share_partition)`, args...)
	if err != nil {
		return nil, err
	}
	byPartition := map[metadata.TopicPartition]logEnd{}
	for _, log := range logs {
		byPartition[log.TopicPartition] = log
	}

	var changed []row
	var report []Truncation
	for _, r := range rows {
		if log, ok := byPartition[r.TopicPartition]; ok && r.End() > log.End {
			report = append(report, Truncation{r.Group, log.Topic, r.Partition, r.End(), log.End})
			r.Progress, r.Sequence = r.Truncate(log.End), r.NextClaim()
			changed = append(changed, r)
		}
	}
	return report, saveRows(ctx, tx, changed)
}
