package manifest

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/bucket/cost"
	"varve/internal/store/db"
	"varve/metadata"
)

const thisWeek = `date_trunc('week', now() AT TIME ZONE 'UTC')::date`

// AddBucketRequests adds a broker's counts to those of this week, and deletes those from before the
// last. Few rows a topic keep backups small.
func (s *Store) AddBucketRequests(ctx context.Context, counts cost.Counts) error {
	accounts := slices.Sorted(maps.Keys(counts.ByAccount)) // all brokers lock rows in this order
	var puts, gets, read []int64
	for _, account := range accounts {
		r := counts.ByAccount[account]
		puts, gets, read = append(puts, r.Puts), append(gets, r.Gets), append(read, r.ReadBytes)
	}
	return s.db.Update(ctx, db.TieringOp("count requests to the bucket"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `WITH old AS (DELETE FROM bucket_requests WHERE week < `+thisWeek+` - 7)
			INSERT INTO bucket_requests AS r (week, since, account, puts, gets, read_bytes)
			SELECT `+thisWeek+`, now() - $1::interval, *
			FROM unnest($2::text[], $3::bigint[], $4::bigint[], $5::bigint[])
			ON CONFLICT (week, account) DO UPDATE SET since = least(r.since, excluded.since),
				puts = r.puts + excluded.puts, gets = r.gets + excluded.gets,
				read_bytes = r.read_bytes + excluded.read_bytes`, counts.Period, accounts, puts, gets, read)
		return err
	})
}

// BucketRequests returns what all brokers have counted, in up to two weeks.
func (s *Store) BucketRequests(ctx context.Context) (counts cost.Counts, err error) {
	err = s.db.View(ctx, db.TieringOp("read requests to the bucket"), func(ctx context.Context, tx pgx.Tx) error {
		counts = cost.Counts{ByAccount: map[string]cost.Requests{}}
		rows, err := tx.Query(ctx, `SELECT account, now() - since, puts, gets, read_bytes FROM bucket_requests`)
		if err != nil {
			return err
		}
		var account string
		var period time.Duration
		var r cost.Requests
		_, err = pgx.ForEachRow(rows, []any{&account, &period, &r.Puts, &r.Gets, &r.ReadBytes}, func() error {
			counts.Period = max(counts.Period, period)
			counts.ByAccount[account] = counts.ByAccount[account].Plus(r)
			return nil
		})
		return err
	})
	return counts, err
}

// selectCohorts sums the rows by age in the bins of minute $4. Evenly spread values reach sqrt(3) standard deviations
// from their mean. After Postgres's clock was set back, a removal may be in another bin than its segment for a while:
// then one cohort is negative, and the sums are still right.
const selectCohorts = `SELECT topic_id, CASE WHEN state = 1 THEN $1::int WHEN held THEN $2::int ELSE $3::int END,
		storage_class, compressed, greatest($4::int - mean - spread, 0) / 1440, greatest($4 - mean + spread, 0) / 1440,
		greatest($4 - uploads / nullif(n, 0), 0) / 1440, n, log, stored, idx
	FROM (SELECT topic_id, state, held, storage_class, compressed, sum(segments)::float8 AS n,
			sum(log_bytes)::float8 AS log, sum(stored_bytes)::float8 AS stored, sum(idx_bytes)::float8 AS idx,
			sum(upload_times)::float8 AS uploads, sum(record_times)::float8 / nullif(sum(segments), 0) AS mean,
			sum(record_squares)::float8 / nullif(sum(segments), 0) AS square
		FROM segment_total WHERE partition = -1 AND NOT shared
		GROUP BY 1, 2, 3, 4, 5, record_bin(record_bin, $4), upload_bin(upload_bin, $4)) AS c,
		LATERAL (SELECT sqrt(3 * greatest(square - mean * mean, 0)) AS spread) AS s
	WHERE (n, log, stored, idx) <> (0, 0, 0, 0) ORDER BY 5`

// SegmentCohorts sums up the objects of each topic, deleted ones too, the youngest first. An object
// that forks share counts once, for the topic that wrote it. No record counts as newer than its upload.
func (s *Store) SegmentCohorts(ctx context.Context) (all map[metadata.TopicID][]cost.Cohort, err error) {
	err = s.db.ViewLong(ctx, db.TieringOp("sum up segments"), func(ctx context.Context, tx pgx.Tx) error {
		var now int32
		// With the default, the cohorts of a thousand topics are sorted on disk.
		err := tx.QueryRow(ctx, selectMinute+`, set_config('work_mem', '64MB', true)`).Scan(&now, nil)
		if err != nil {
			return err
		}
		rows, err := tx.Query(ctx, selectCohorts, cost.Live, cost.Shared, cost.Removed, now)
		if err != nil {
			return err
		}
		all = map[metadata.TopicID][]cost.Cohort{}
		var topic metadata.TopicID
		var c cost.Cohort
		_, err = pgx.ForEachRow(rows, []any{&topic, &c.State, &c.Class, &c.Compressed, &c.MinDays, &c.MaxDays,
			&c.ObjectDays, &c.Segments, &c.LogBytes, &c.StoredBytes, &c.IndexBytes}, func() error {
			all[topic] = append(all[topic], c)
			return nil
		})
		return err
	})
	return all, err
}
