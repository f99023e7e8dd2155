package tables

import (
	"context"
	"iter"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"varve/internal/store/db"
	"varve/internal/table"
)

// pageRows keeps a statement about many objects within its timeout.
const pageRows = 1000

// afterPrefix follows every key that begins with the text before it.
const afterPrefix = "\U0010FFFF"

// readObjects returns the objects that clause selects. It is planned for its arguments, which decide the index.
func readObjects(ctx context.Context, q db.Querier, clause string, args ...any) ([]table.Object, error) {
	rows, err := q.Query(ctx, `SELECT key, table_id, state, bytes, row_count, bad_rows, min_time, max_time, partitions,
			starts, ends, coalesce(added, 0), delete_at
		FROM iceberg_object WHERE `+clause, append([]any{pgx.QueryExecModeCacheDescribe}, args...)...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (o table.Object, err error) {
		var partitions []int32
		var starts, ends []int64
		var minTime, maxTime *int64
		err = row.Scan(&o.Key, &o.Table, &o.State, &o.Bytes, &o.Rows, &o.BadRows, &minTime, &maxTime, &partitions,
			&starts, &ends, &o.Sequence, (*zeronull.Timestamptz)(&o.DeleteAt))
		for i, end := range ends {
			o.Ranges = append(o.Ranges, table.Range{Partition: partitions[i], Start: starts[i], End: end})
		}
		if minTime != nil && maxTime != nil {
			o.MinTime, o.MaxTime = time.UnixMilli(*minTime).UTC(), time.UnixMilli(*maxTime).UTC()
		}
		return o, err
	})
}

// Objects implements table.Store.
func (s *Store) Objects(ctx context.Context, f table.Filter) iter.Seq2[table.Object, error] {
	return objects(f, func(clause string, args ...any) (page []table.Object, err error) {
		err = s.conn().QueryWithin(ctx, readOp, db.OperationTimeout,
			func(ctx context.Context, q db.Querier) (err error) {
				page, err = readObjects(ctx, q, clause, args...)
				return err
			})
		return page, err
	})
}

// objects yields what f selects. read is readObjects on some connection.
func objects(f table.Filter, read func(string, ...any) ([]table.Object, error)) iter.Seq2[table.Object, error] {
	_, id, oneTable := table.ParseKey(f.Prefix)

	// Postgres compares with one span for each partition, which it finds by its index.
	var from, to []int64
	overlaps := table.Normalize(f.Overlaps)
	for _, r := range overlaps {
		for len(from) <= int(r.Partition) {
			from, to = append(from, r.Start), append(to, 0)
		}
		to[r.Partition] = r.End
	}

	return func(yield func(table.Object, error) bool) {
		for after := ""; ; {
			page, err := read(`key >= $1 AND key > $2 AND key < $3 AND (NOT $4 OR table_id = $5)
					AND ($6::smallint[] IS NULL OR state = ANY ($6)) AND (NOT $7 OR partitions IS NOT NULL)
					AND ($8::bigint = 0 OR bytes <= $8)
					AND ($9 OR EXISTS (SELECT FROM unnest(partitions, starts, ends) AS r (p, s, e)
						WHERE e > ($10::bigint[])[p + 1] AND s < ($11::bigint[])[p + 1]))
				ORDER BY key LIMIT $12`, f.Prefix, after, f.Prefix+afterPrefix, oneTable, id, f.States, f.DataOnly,
				f.MaxBytes, len(f.Overlaps) == 0, from, to, pageRows)
			if err != nil {
				yield(table.Object{}, err)
				return
			}
			for _, o := range page {
				if (len(overlaps) == 0 || table.Overlap(o.Ranges, overlaps)) && !yield(o, nil) {
					return
				}
				after = o.Key
			}
			if len(page) < pageRows {
				return
			}
		}
	}
}

// files yields the staged and live files with offsets in ranges, of up to maxBytes unless that is 0.
func (l *locked) files(ctx context.Context, t table.Table, ranges []table.Range,
	maxBytes int64) iter.Seq2[table.Object, error] {
	return objects(table.Filter{Prefix: t.Prefix(), States: []table.State{table.Staged, table.Live}, Overlaps: ranges,
		MaxBytes: maxBytes},
		func(clause string, args ...any) ([]table.Object, error) { return readObjects(ctx, l, clause, args...) })
}

// lockObjects returns the table's objects among keys, without lapsed intents.
func (l *locked) lockObjects(ctx context.Context, keys []string) (map[string]table.Object, error) {
	all, err := readObjects(ctx, l, `key = ANY ($1) AND (state > 0 OR delete_at > clock_timestamp()) FOR UPDATE`, keys)
	found := make(map[string]table.Object, len(all))
	for _, o := range all {
		if o.Table == l.id {
			found[o.Key] = o
		}
	}
	return found, err
}

// fill makes a staged object of a locked intent.
func (l *locked) fill(f table.File) {
	l.writes.Queue(`UPDATE iceberg_object SET state = 1, delete_at = NULL, changed_at = clock_timestamp(),
			partitions = $1, starts = $2, ends = $3, bytes = $5, row_count = $6, bad_rows = $7, min_time = $8,
			max_time = $9
		WHERE key = $4`, append(arrays(table.Normalize(f.Ranges)), f.Key, f.Bytes, f.Rows, f.BadRows,
		f.MinTime.UnixMilli(), f.MaxTime.UnixMilli())...)
}

// doom has the table's objects that meet condition deleted after grace. args begin at $3.
func (l *locked) doom(grace time.Duration, condition string, args ...any) {
	l.queue(`UPDATE iceberg_object SET state = 4, changed_at = clock_timestamp(), delete_at = clock_timestamp() + $2
		WHERE table_id = $1 AND `+condition, append([]any{grace}, args...)...)
}
