package tables

import (
	"context"

	"varve/internal/config"
	"varve/internal/store/db"
	"varve/internal/table"
	"varve/metadata"
)

// convertedOffsets has a row for each table of the topic $1, and for each that the settings $3 and $4 ask for and that
// has none yet. Adjacent claims are one row, so the one that has the log start ends at the first unconverted offset.
// Claims do not count while a restore or an election may still undo them.
const convertedOffsets = `WITH wanted (latest) AS (
		SELECT false FROM topic WHERE topic_id = $1 AND 'true' = coalesce(
			(SELECT value FROM topic_config WHERE topic_id = $1 AND name = $3),
			(SELECT max(value) FROM broker_config WHERE name = $3 AND topic.name <> $5))
		UNION ALL
		SELECT true FROM topic_config WHERE topic_id = $1 AND name = $4 AND value = 'true'),
	converted (latest, end_offset) AS (
		SELECT latest, c.end_offset
		FROM (SELECT * FROM iceberg_table WHERE topic_id = $1) AS t FULL JOIN wanted USING (latest)
			LEFT JOIN partition AS p ON p.topic_id = $1 AND p.partition = $2
			LEFT JOIN iceberg_partition AS i ON i.table_id = t.table_id AND i.partition = $2
			LEFT JOIN iceberg_claim AS c ON c.table_id = t.table_id AND c.partition = $2
				AND c.start_offset <= log_start_offset AND c.end_offset > log_start_offset
				AND t.history_id = (SELECT h.history_id FROM history AS h WHERE server_history() IN ('', h.server))
				AND (i.position ->> 'leader_epoch')::int = leader_epoch),
	unconverted (latest, first_offset) AS (
		SELECT latest, coalesce(end_offset,
			(SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2), 0) FROM converted)
	SELECT coalesce(min(first_offset), $6), coalesce(min(first_offset) FILTER (WHERE latest), $6) FROM unconverted`

// ConvertedOffsets implements table.Store.
func (s *Store) ConvertedOffsets(ctx context.Context, tp metadata.TopicPartition) (c table.Converted, err error) {
	err = s.conn().Query(ctx, readOp, func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, convertedOffsets, tp.TopicID, tp.Partition, config.TableEnable, config.TableLatest,
			metadata.OffsetsTopic, table.NoTable).Scan(&c.All, &c.Latest)
	})
	return c, err
}
