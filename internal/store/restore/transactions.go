package restore

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"varve/internal/replication/commits"
	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/internal/store/schema"
	"varve/internal/store/txn"
	"varve/metadata"
)

// EndsOfLogs returns the last live segment of each partition that may end inside a transaction,
// and the names of all topics. If the database knows no transactional id, these are only among
// adopted: the segments that were uploaded after its backup.
func (s *Store) EndsOfLogs(ctx context.Context, adopted []uuid.UUID) (last []metadata.RemoteSegment,
	names map[metadata.TopicID]string, err error) {
	conn, tx, err := s.db.BeginLong(ctx, db.SnapshotTx)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	rows, err := tx.Query(ctx, `SELECT `+manifest.SegmentColumns+` FROM remote_segment
		WHERE (segment_id = ANY ($1) OR EXISTS (SELECT FROM txn))
			AND segment_id IN (SELECT (SELECT segment_id FROM remote_segment AS s
				WHERE s.topic_id = p.topic_id AND s.partition = p.partition AND state = 1
				ORDER BY end_offset DESC LIMIT 1) FROM partition AS p)
		ORDER BY topic_id, partition`, adopted)
	if err == nil {
		last, err = pgx.CollectRows(rows, manifest.ScanSegment)
	}
	if err == nil {
		rows, err = tx.Query(ctx, `SELECT topic_id, `+schema.ShownName+` FROM topic AS t`)
	}

	names = map[metadata.TopicID]string{}
	if err == nil {
		var id metadata.TopicID
		var name string
		_, err = pgx.ForEachRow(rows, []any{&id, &name}, func() error { names[id] = name; return nil })
	}
	return last, names, db.AdminOp("find the last segments").Wrap(err)
}

// AllTransactions returns the rows of all transactional ids, in order.
func (s *Store) AllTransactions(ctx context.Context) (all []metadata.Transaction, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("read the transactional ids"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+txn.Fields+` FROM txn ORDER BY id`)
		if err == nil {
			all, err = pgx.CollectRows(rows, txn.Scan)
		}
		return err
	})
	return all, err
}

// ChangeTransactions calls change with the rows of those producers that have a transactional id,
// and writes the rows that it returns. Each needs a later Version. No broker may use the database
// yet.
func (s *Store) ChangeTransactions(ctx context.Context, producers []int64,
	change func([]metadata.Transaction) []metadata.Transaction) error {
	return s.db.UpdateLong(ctx, db.AdminOp("end transactions whose markers are lost"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+txn.Fields+` FROM txn WHERE producer_id = ANY ($1)`, producers)
		if err != nil {
			return err
		}
		found, err := pgx.CollectRows(rows, txn.Scan)
		if err != nil {
			return err
		}
		return writeTransactions(ctx, tx, change(found))
	})
}

// ReplaceTransactions replaces the row of each transactional id by what change makes of it,
// whatever its Version. No broker may use the database yet.
func (s *Store) ReplaceTransactions(ctx context.Context, change func(metadata.Transaction) metadata.Transaction) error {
	return s.db.UpdateLong(ctx, db.AdminOp("fence the producers of transactions"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `DELETE FROM txn RETURNING `+txn.Fields)
		if err != nil {
			return err
		}
		found, err := pgx.CollectRows(rows, txn.Scan)
		if err != nil {
			return err
		}

		for i := range found {
			found[i] = change(found[i])
		}
		return writeTransactions(ctx, tx, found)
	})
}

// writeTransactions writes those of all that have no row, or a later Version than theirs.
func writeTransactions(ctx context.Context, tx pgx.Tx, all []metadata.Transaction) error {
	var rows txn.Rows
	for _, t := range all {
		err := rows.Add(metadata.ShardTransactions{Shard: t.Shard}, metadata.TransactionWrite{Transaction: t})
		if err != nil {
			return err
		}
	}
	_, err := tx.Exec(ctx, txn.ReplayTransactions, rows.Columns()...)
	return err
}

// MoveOffsets applies the committed offsets that are newer than the groups' own, and takes back the aborted ones that
// the groups have. It returns how many rows have changed. No broker may use the database yet.
func (s *Store) MoveOffsets(ctx context.Context, committed, aborted []commits.Offset) (moved int, err error) {
	const has = ` WHERE (group_id, topic_id, partition) = ($1, $2, $3) AND committed_at >= $4`
	var b pgx.Batch
	queue := func(o commits.Offset, sql string, args ...any) {
		b.Queue(sql, append([]any{append([]byte{}, o.Group...), o.TopicID, o.Partition, o.At}, args...)...).
			Exec(func(tag pgconn.CommandTag) error {
				moved += int(tag.RowsAffected())
				return nil
			})
	}
	for _, o := range aborted {
		if o.From < 0 {
			queue(o, `DELETE FROM grp_offset`+has)
		} else {
			queue(o, `UPDATE grp_offset SET off = $5, leader_epoch = -1, metadata = ''`+has+` AND off > $5`, o.From)
		}
	}
	for _, o := range committed {
		queue(o, `WITH made AS (INSERT INTO grp (group_id, shard) VALUES ($1, $5) ON CONFLICT DO NOTHING)
			INSERT INTO grp_offset AS o (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
			SELECT $1, topic_id, $3, $6, -1, $7, $4 FROM topic AS t WHERE topic_id = $2 AND NOT `+schema.IsHidden+`
			ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET off = $6, leader_epoch = -1, metadata = $7,
				committed_at = $4, expire_at = NULL WHERE o.committed_at < $4`,
			o.Shard, o.To, append([]byte{}, o.Metadata...))
	}
	if b.Len() > 0 {
		err = s.db.UpdateLong(ctx, db.AdminOp("restore the offsets of transactions"),
			func(tx pgx.Tx) error { return tx.SendBatch(ctx, &b).Close() })
	}
	return moved, err
}
