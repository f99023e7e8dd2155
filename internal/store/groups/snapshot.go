package groups

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/db"
	"varve/metadata"
)

// snapshotOp leaves the connections that commits need alone.
var snapshotOp = db.Op{Name: "read groups for the offsets topic", Kafka: kerr.CoordinatorNotAvailable, Background: true}

// shardChecksums goes by xmin, which every write of a row changes, so no writer has to cooperate. The
// values count too, because a standby that has lost commits uses their transaction ids again.
const shardChecksums = `SELECT shard, (sum(hash) % 9223372036854775807)::bigint AS checksum FROM (
		SELECT shard, hashint8extended(generation, xmin::text::bigint) AS hash FROM grp WHERE shard = ANY ($1::int[])
		UNION ALL
		SELECT shard, hashint8extended(off, o.xmin::text::bigint) FROM grp JOIN grp_offset AS o USING (group_id)
		WHERE shard = ANY ($1::int[])) AS hashes
	GROUP BY shard`

// ShardChecksums returns the Checksum that SnapshotShard would, by shard. Empty shards are absent.
func (s *Store) ShardChecksums(ctx context.Context, shards []int32) (checksums map[int32]int64, err error) {
	err = s.db.View(ctx, snapshotOp, func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, shardChecksums, shards)
		if err != nil {
			return err
		}
		var shard int32
		var checksum int64
		checksums = map[int32]int64{}
		_, err = pgx.ForEachRow(rows, []any{&shard, &checksum}, func() error {
			checksums[shard] = checksum
			return nil
		})
		return err
	})
	return checksums, err
}

// SnapshotShard reads a coordinator shard, whoever owns it. It locks no rows.
func (s *Store) SnapshotShard(ctx context.Context, shard int32) (snap metadata.ShardSnapshot, err error) {
	err = s.db.View(ctx, snapshotOp, func(ctx context.Context, tx pgx.Tx) error {
		snap = metadata.ShardSnapshot{Topics: map[metadata.TopicID]string{}}
		var batch pgx.Batch
		batch.Queue(`SELECT coalesce(max(checksum), 0) FROM (`+shardChecksums+`) AS one`, []int32{shard}).
			QueryRow(func(row pgx.Row) error { return row.Scan(&snap.Checksum) })
		queueGroups(&batch, shard, &snap.Groups)
		batch.Queue(`SELECT group_id, topic_id, t.name, partition, off, leader_epoch, metadata, committed_at, expire_at
			FROM grp JOIN grp_offset USING (group_id) JOIN topic AS t USING (topic_id)
			WHERE shard = $1 ORDER BY committed_at, group_id, topic_id, partition`, shard).
			Query(func(rows pgx.Rows) error { return scanShardOffsets(rows, &snap) })
		return tx.SendBatch(ctx, &batch).Close()
	})
	return snap, err
}

func scanShardOffsets(rows pgx.Rows, snap *metadata.ShardSnapshot) error {
	var c metadata.OffsetCommit
	var group, text []byte
	var topic string
	var expires *time.Time
	_, err := pgx.ForEachRow(rows, []any{&group, (*[16]byte)(&c.TopicID), &topic, &c.Partition, &c.Offset.Offset,
		&c.LeaderEpoch, &text, &c.CommittedAt, &expires}, func() error {
		c.GroupID, c.Metadata, c.ExpireAt = string(group), string(text), time.Time{}
		if expires != nil {
			c.ExpireAt = *expires
		}
		snap.Offsets = append(snap.Offsets, c)
		snap.Topics[c.TopicID] = topic
		return nil
	})
	return err
}
