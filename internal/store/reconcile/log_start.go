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
	var b pgx.Batch
	for _, p := range changed {
		old, later := found.Partition(p.TopicPartition), memory.Partition(p.TopicPartition)
		if old == nil || later.LogStartOffset >= old.LogStartOffset ||
			later.PartitionEpoch-old.PartitionEpoch < metadata.EpochGap {
			continue
		}
		b.Queue(`UPDATE partition SET log_start_offset = least(log_start_offset, greatest($3,
				(SELECT max(end_offset) FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state <> 0)))
			WHERE topic_id = $1 AND partition = $2`, p.TopicID, p.TopicPartition.Partition, later.LogStartOffset)
	}
	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}
