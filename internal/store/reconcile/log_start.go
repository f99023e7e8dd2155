package reconcile

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// lowerLogStarts keeps a backup's log starts from hiding records on the brokers' disks. A cluster that was
// restored from an earlier backup has reused the offsets behind the end of the bucket. Its epochs were
// raised then, which tells its memory from one that is merely stale.
func lowerLogStarts(ctx context.Context, tx pgx.Tx, found, memory *metadata.Image,
	changed []*metadata.Partition) error {
	var topics []metadata.TopicID
	var partitions []int32
	var starts []int64
	for _, p := range changed {
		old, later := found.Partition(p.TopicPartition), memory.Partition(p.TopicPartition)
		if old == nil || later.LogStartOffset >= old.LogStartOffset ||
			later.PartitionEpoch-old.PartitionEpoch < metadata.EpochGap {
			continue
		}
		topics, partitions = append(topics, p.TopicID), append(partitions, p.TopicPartition.Partition)
		starts = append(starts, later.LogStartOffset)
	}
	if len(topics) == 0 {
		return nil
	}

	// No index has the gone segments by partition, so one statement reads them once for all.
	const end = `SELECT max(end_offset) FROM remote_segment WHERE topic_id = p.topic_id AND partition = p.partition`
	_, err := tx.Exec(ctx, `WITH gone AS MATERIALIZED (SELECT topic_id, partition, max(end_offset) AS end_offset
			FROM remote_segment WHERE state = 3 GROUP BY 1, 2)
		UPDATE partition AS p SET log_start_offset = least(log_start_offset,
			greatest(l.start, gone.end_offset, (`+end+` AND state = 1), (`+end+` AND state = 2)))
		FROM unnest($1::uuid[], $2::int[], $3::bigint[]) AS l (topic_id, partition, start)
			LEFT JOIN gone USING (topic_id, partition)
		WHERE p.topic_id = l.topic_id AND p.partition = l.partition`, topics, partitions, starts)
	return err
}
