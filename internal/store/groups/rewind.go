package groups

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/schema"
	"varve/internal/store/shares"
)

// A SetBack is a committed offset of a group that was beyond the end of what is left of the log.
type SetBack struct {
	Group     string
	Topic     string
	Partition int32
	From, To  int64
}

// SetBackOffsets has groups go on from the end of what the bucket has, where they had read more.
// Their clients would find no such offset, and begin anew or leave records out.
func (s *Store) SetBackOffsets(ctx context.Context) (all []SetBack, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("set offsets back"), func(tx pgx.Tx) error {
		all, err = Rewind(ctx, tx, `SELECT topic_id, partition, greatest(log_start_offset,
				(SELECT max(end_offset) FROM remote_segment s
				WHERE s.topic_id = p.topic_id AND s.partition = p.partition AND state = 1))
			FROM partition p`)
		return err
	})
	return all, err
}

// Rewind lowers all offsets that lie beyond the ends of logs: those of groups, also in deleted topics
// and in open transactions. ends selects topic id, partition and end offset. The result has the
// committed ones, in order, and then the progress of share groups.
func Rewind(ctx context.Context, tx pgx.Tx, ends string, args ...any) ([]SetBack, error) {
	lower := func(table string) string {
		return `UPDATE ` + table + ` AS o SET off = ends, leader_epoch = -1 FROM log
			WHERE o.topic_id = log.topic_id AND o.partition = log.partition AND off > ends`
	}

	// The last SELECT sees the offsets as they were before the statement.
	rows, err := tx.Query(ctx, `WITH log (topic_id, partition, ends) AS (`+ends+`),
			committed AS (`+lower("grp_offset")+`), kept AS (`+lower("kept_offset")+`),
			pending AS (`+lower("txn_offset")+`)
		SELECT group_id, `+schema.ShownName+`, partition, off, ends
		FROM (SELECT group_id, topic_id, partition, off FROM grp_offset
			UNION ALL SELECT group_id, topic_id, partition, off FROM kept_offset) AS o
		JOIN log USING (topic_id, partition) JOIN topic AS t USING (topic_id)
		WHERE off > ends ORDER BY 1, 2, 3`, args...)
	if err != nil {
		return nil, err
	}
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (b SetBack, err error) {
		var group []byte
		err = row.Scan(&group, &b.Topic, &b.Partition, &b.From, &b.To)
		b.Group = string(group)
		return b, err
	})
	if err != nil {
		return nil, err
	}

	truncated, err := shares.Truncate(ctx, tx, ends, args...)
	for _, t := range truncated {
		all = append(all, SetBack(t))
	}
	return all, err
}
