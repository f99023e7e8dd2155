package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/replication/bucketisr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// These conditions are about a row p with a topic_id.
const (
	usesBucketPath = `EXISTS (SELECT FROM topic_config AS c
		WHERE (c.topic_id, c.name, c.value) = (p.topic_id, '` + config.ReplicationPath + `', 'bucket'))`
	isStrict = `(` + usesBucketPath + ` AND EXISTS (SELECT FROM topic_config AS c
		WHERE (c.topic_id, c.name, c.value) = (p.topic_id, '` + config.ReplicationFallback + `', 'none')))`
)

// AddBucketToNew puts the bucket into the ISR of partitions that were just inserted, if they replicate through it.
// Otherwise a leader that dies before its first tail object would leave them offline.
func AddBucketToNew(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	topics, indexes := keysOf(partitions)
	_, err := tx.Exec(ctx, `UPDATE partition AS p SET bucket_in_sync = true WHERE `+inKeys+` AND `+usesBucketPath+`
		AND (SELECT value::int FROM broker_config WHERE broker_id = -2 AND name = $3) >= $4`,
		topics, indexes, feature.Name, int32(feature.BucketInSync))
	return err
}

// permitChanges applies bucketisr.Permit to changes of the locked partitions.
func permitChanges(ctx context.Context, tx pgx.Tx, locked []*metadata.Partition,
	changes []metadata.ISRChange) ([]metadata.ISRChange, error) {
	withBucket := map[metadata.TopicPartition]*metadata.Partition{}
	for _, p := range locked {
		if p.BucketInSync {
			withBucket[p.TopicPartition] = p
		}
	}
	if len(withBucket) == 0 {
		return changes, nil
	}

	strict, err := strictTopics(ctx, tx, locked)
	if err != nil {
		return nil, err
	}

	permitted := make([]metadata.ISRChange, len(changes))
	for i, c := range changes {
		permitted[i] = bucketisr.Permit(withBucket[c.TopicPartition], c, strict[c.TopicID])
	}
	return permitted, nil
}

// strictTopics returns those topics of partitions that replicate through the bucket without a fallback.
func strictTopics(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) (map[metadata.TopicID]bool, error) {
	topics, _ := keysOf(partitions)
	rows, err := tx.Query(ctx, `SELECT topic_id FROM topic AS p WHERE topic_id = ANY ($1) AND `+isStrict, topics)
	if err != nil {
		return nil, err
	}

	strict := map[metadata.TopicID]bool{}
	var id metadata.TopicID
	_, err = pgx.ForEachRow(rows, []any{&id}, func() error {
		strict[id] = true
		return nil
	})
	return strict, err
}

// RemoveBucketAfterFailover takes the bucket out of every ISR from which a lost commit may have taken it: only that
// leader knew, and it may be gone. Leaders that live put it back. It looks at all partitions if partitions is
// nil. The caller has to lock them, and to give them new epochs in tx.
func RemoveBucketAfterFailover(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	topics, indexes := keysOf(partitions)
	_, err := tx.Exec(ctx, `UPDATE partition AS p SET bucket_in_sync = false
		WHERE bucket_in_sync AND final_offset IS NULL AND NOT `+isStrict+`
			AND ($1::uuid[] IS NULL OR `+inKeys+`)`, topics, indexes)
	return err
}

// RaiseFinalOffsets stores how far the logs that leader rebuilds have to reach at least. Call it only after former
// leaders are fenced in the bucket. It skips partitions that have the bucket outside their ISR, or another leader epoch
// than in im.
func (s *Store) RaiseFinalOffsets(ctx context.Context, leader metadata.BrokerID, im *metadata.Image,
	ends map[metadata.TopicPartition]int64) error {
	var partitions []*metadata.Partition
	var epochs []int32
	var offsets []int64
	for tp, end := range ends {
		p := im.Partition(tp)
		partitions = append(partitions, p)
		epochs = append(epochs, p.LeaderEpoch)
		offsets = append(offsets, end)
	}
	topics, indexes := keysOf(partitions)

	return s.db.Update(ctx, db.BrokerOp("raise final offsets"), func(ctx context.Context, tx pgx.Tx) error {
		if _, err := image.LockPartitions(ctx, tx, `WHERE `+inKeys, topics, indexes); err != nil {
			return err
		}

		// Without a final offset, takeover_epoch is of an earlier rebuild, and this one is an unclean election.
		_, err := tx.Exec(ctx, `UPDATE partition SET final_offset = greatest(final_offset, f.o),
				takeover_epoch = CASE WHEN final_offset IS NOT NULL THEN takeover_epoch END
			FROM unnest($1::uuid[], $2::int[], $3::int[], $4::bigint[]) AS f (t, p, e, o)
			WHERE topic_id = f.t AND partition = f.p AND leader = $5 AND leader_epoch = f.e AND recovery = $6
				AND bucket_in_sync`, topics, indexes, epochs, offsets, leader, metadata.Recovering)
		return err
	})
}

// RaiseVersion makes the metadata's version at least version. It is for a fence in the bucket that was written in a
// history which Postgres has lost.
func (s *Store) RaiseVersion(ctx context.Context, version int64) error {
	return s.db.Change(ctx, db.BrokerOp("raise the version"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `UPDATE meta_version SET v = $1 WHERE v < $1`, version)
		return tag.RowsAffected() > 0, err
	})
}
