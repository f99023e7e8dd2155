package tables

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"varve/internal/table"
)

// pageRows keeps a statement about many objects within its timeout.
const pageRows = 1000

// afterPrefix follows every key that begins with the text before it.
const afterPrefix = "\U0010FFFF"

// byKeys is a FROM list with the objects whose keys are in $1, at the positions n. OFFSET keeps these lookups by key.
const byKeys = `unnest($1::text[]) WITH ORDINALITY AS wanted (k, n),
	LATERAL (SELECT * FROM iceberg_object WHERE key = k OFFSET 0) AS o`

// read returns objects. from is the rest of the statement after FROM.
func (r reader) read(noRanges bool, from string, args ...any) ([]table.Object, error) {
	ranges := `partitions, starts, ends`
	if noRanges {
		ranges = `NULL::int[], NULL::bigint[], NULL::bigint[]`
	}
	sql := `SELECT key, table_id, state, bytes, row_count, bad_rows, min_time, max_time, ` + ranges + `,
		coalesce(added, 0), delete_at FROM ` + from
	return query(r, func(row pgx.CollectableRow) (o table.Object, err error) {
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
	}, sql, args...)
}

// Objects implements table.Store.
func (s *Store) Objects(ctx context.Context, f table.Filter) iter.Seq2[table.Object, error] {
	return s.reader(ctx).objects(f)
}

// objects yields what f selects.
func (r reader) objects(f table.Filter) iter.Seq2[table.Object, error] {
	_, id, oneTable := table.ParseKey(f.Prefix)
	indexed := oneTable && len(f.States) > 0 && !slices.ContainsFunc(f.States, func(s table.State) bool {
		return s != table.Staged && (s != table.Live || len(f.Overlaps) == 0 && (!f.DataOnly || f.MaxBytes == 0))
	})
	return func(yield func(table.Object, error) bool) {
		if !indexed {
			r.scan(f, yield)
		} else if keys, err := r.candidates(id, f); err != nil {
			yield(table.Object{}, err)
		} else {
			r.among(keys, f)(yield)
		}
	}
}

// scan goes through all keys with f's prefix.
func (r reader) scan(f table.Filter, yield func(table.Object, error) bool) {
	for {
		page, more := r.page(f, `iceberg_object`, `key LIMIT $1`, pageRows, yield)
		if !more || len(page) < pageRows {
			return
		}
		f.After = page[len(page)-1].Key
	}
}

// among yields what f selects of keys, in their order.
func (r reader) among(keys []string, f table.Filter) iter.Seq2[table.Object, error] {
	return func(yield func(table.Object, error) bool) {
		for chunk := range slices.Chunk(keys, groupFiles) {
			if _, more := r.page(f, byKeys, `n`, chunk, yield); !more {
				return
			}
		}
	}
}

// page yields what f selects in one statement, whose $1 is arg. It returns the rows read, and whether to continue.
func (r reader) page(f table.Filter, source, order string, arg any,
	yield func(table.Object, error) bool) ([]table.Object, bool) {
	// Postgres compares with one span for each partition, which it finds by its index.
	var from, to []int64
	overlaps := table.Normalize(f.Overlaps)
	for _, part := range overlaps {
		for len(from) <= int(part.Partition) {
			from, to = append(from, part.Start), append(to, 0)
		}
		to[part.Partition] = part.End
	}

	page, err := r.read(f.NoRanges && len(overlaps) == 0, source+` WHERE key >= $2 AND key > $3 AND key < $4
			AND ($5::smallint[] IS NULL OR state = ANY ($5)) AND (NOT $6 OR partitions IS NOT NULL)
			AND ($7::bigint = 0 OR bytes <= $7) AND ($11::interval = '0' OR now() - changed_at >= $11)
			AND (NOT $12 OR state <> 5 OR retired IS NOT NULL)
			AND ($8 OR EXISTS (SELECT FROM unnest(partitions, starts, ends) AS r (p, s, e)
				WHERE e > ($9::bigint[])[p + 1] AND s < ($10::bigint[])[p + 1]))
		ORDER BY `+order, arg, f.Prefix, f.After, f.Prefix+afterPrefix, f.States, f.DataOnly, f.MaxBytes,
		len(f.Overlaps) == 0, from, to, f.MinAge, f.InLog)
	if err != nil {
		yield(table.Object{}, err)
		return nil, false
	}
	for _, o := range page {
		if (len(overlaps) == 0 || table.Overlap(o.Ranges, overlaps)) && !yield(o, nil) {
			return nil, false
		}
	}
	return page, true
}

// claiming are the states of the files whose ranges are claimed.
var claiming = []table.State{table.Staged, table.Live}

// files yields the staged and live files with offsets in ranges, of up to maxBytes unless that is 0.
func (l *locked) files(ctx context.Context, t table.Table, ranges []table.Range,
	maxBytes int64) iter.Seq2[table.Object, error] {
	return readerOf(ctx, l).objects(
		table.Filter{Prefix: t.Prefix(), States: claiming, Overlaps: ranges, MaxBytes: maxBytes})
}

// lockObjects returns the table's objects among keys, without lapsed intents.
func (l *locked) lockObjects(ctx context.Context, keys []string) (map[string]table.Object, error) {
	all, err := readerOf(ctx, l).read(false,
		`iceberg_object WHERE key = ANY ($1) AND (state > 0 OR delete_at > clock_timestamp()) FOR UPDATE`, keys)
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
			max_time = $9, rest_rows = $10
		WHERE key = $4`, append(arrays(table.Normalize(f.Ranges)), f.Key, f.Bytes, f.Rows, f.BadRows,
		f.MinTime.UnixMilli(), f.MaxTime.UnixMilli(), f.RestRows)...)
}

// doom has the table's objects that meet condition deleted after grace. args begin at $3.
func (l *locked) doom(grace time.Duration, condition string, args ...any) {
	l.queue(`UPDATE iceberg_object SET state = 4, changed_at = clock_timestamp(), delete_at = clock_timestamp() + $2
		WHERE table_id = $1 AND `+condition, append([]any{grace}, args...)...)
}
