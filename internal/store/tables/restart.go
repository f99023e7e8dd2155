package tables

import (
	"context"
	"time"

	"varve/internal/table"
)

// restart has a latest-value table that loses rows convert all records again. found are the objects of d.
//
// Its other files may have tombstones that compaction has removed from the log. So they are set aside until the table
// is complete and has inherited those, with the ranges in which they still agree with the log.
//
// The column retired marks the files whose ranges are kept so: -1 if they had lost records, and otherwise 0. Release
// 0.4.0 leaves it null, and the lost offsets in the ranges.
func (l *locked) restart(ctx context.Context, t table.Table, d table.Discard, found map[string]table.Object) error {
	grace := min(d.Grace, time.Hour)
	if l.successor { // it inherits from the served table
		l.clear(grace)
		l.revise(`, lacking_rows = 0`)
		return nil
	}

	// Each tombstone that counts is hidden, or has yet to be compared. A stale table may have lost delete files.
	var tombstones, lostRows int64
	err := l.QueryRow(ctx, `SELECT coalesce(sum(row_count), 0) FROM iceberg_object JOIN iceberg_table USING (table_id)
		WHERE table_id = $1
			AND (state = 1 OR state = 2 AND (starts_with(key, $2) OR stale AND partitions IS NOT NULL))`,
		l.id, t.Prefix()+"metadata/"+table.HiddenDeletes).Scan(&tombstones)
	if err != nil {
		return err
	}
	for _, o := range found {
		switch {
		case len(o.Ranges) == 0 || o.State != table.Staged && o.State != table.Live:
		case d.SetAside:
			l.queue(`UPDATE iceberg_object SET retired = -1 WHERE table_id = $1 AND key = $2`, o.Key)
		default:
			lostRows += o.Rows
		}
	}
	l.revise(`, lacking_rows = lacking_rows + $2`, min(lostRows, tombstones))
	if tombstones > 0 {
		l.queue(`UPDATE iceberg_object SET state = 5, retired = 0, changed_at = clock_timestamp(),
				delete_at = clock_timestamp() + $2
			WHERE table_id = $1 AND state IN (1, 2) AND partitions IS NOT NULL`, grace)
	}

	if len(d.Ranges) > 0 {
		filter := table.Filter{Prefix: t.Prefix(), Overlaps: d.Ranges,
			States: []table.State{table.Staged, table.Live, table.SetAside}}
		for o, err := range readerOf(ctx, l).objects(filter) {
			if err != nil {
				return err
			}
			l.setRanges(o.Key, table.Subtract(o.Ranges, d.Ranges))
		}
	}
	l.clear(grace)
	return nil
}

// discardSetAside keeps a latest-value table from inheriting from those of found that are set aside.
func (l *locked) discardSetAside(found map[string]table.Object) {
	for _, o := range found {
		if o.State == table.SetAside && len(o.Ranges) > 0 {
			l.setRanges(o.Key, nil)
			l.queue(`UPDATE iceberg_table SET lacking_rows = lacking_rows + $2
				WHERE table_id = $1 AND building AND NOT successor
					AND (SELECT retired FROM iceberg_object WHERE key = $3) IS NOT NULL`, o.Rows, o.Key)
		}
	}
}

// setRanges replaces those of a data file, which remains one without any.
func (l *locked) setRanges(key string, ranges []table.Range) {
	l.writes.Queue(`UPDATE iceberg_object SET partitions = coalesce($1::int[], '{}'),
			starts = coalesce($2::bigint[], '{}'), ends = coalesce($3::bigint[], '{}')
		WHERE key = $4`, append(arrays(ranges), key)...)
}
