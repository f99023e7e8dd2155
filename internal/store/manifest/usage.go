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
// last. Two rows a topic keep backups small.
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

// selectCohorts groups segments by the logarithm of their age, so that ten years are some 30 rows.
// No record counts as newer than its upload.
const selectCohorts = `SELECT topic_id,
		CASE WHEN state = 1 THEN $1::int WHEN claimed_until = 'infinity' THEN $2::int ELSE $3::int END,
		coalesce(storage_class, ''), stored_bytes IS NOT NULL, min(record_days), max(record_days), avg(object_days),
		count(*)::float8, sum(log_bytes::float8), sum(coalesce(stored_bytes, log_bytes)::float8), sum(idx_bytes::float8)
	FROM remote_segment,
		LATERAL (SELECT greatest(date_part('epoch', now() - created_at) / 86400, 0) AS object_days) o,
		LATERAL (SELECT greatest(object_days, CASE WHEN max_timestamp >= 0
			THEN (date_part('epoch', now()) - max_timestamp / 1000) / 86400 END) AS record_days) r
	WHERE state IN (1, 2) AND shares IS NULL
	GROUP BY 1, 2, 3, 4, floor(4 * ln(1 + record_days)), least(floor(object_days / 30), 3)
	ORDER BY 5`

// SegmentCohorts sums up the objects of each topic, deleted ones too, the youngest first. An object
// that forks share counts once, for the topic that wrote it. It reads all segments, on a connection
// of its own.
func (s *Store) SegmentCohorts(ctx context.Context) (map[metadata.TopicID][]cost.Cohort, error) {
	conn, tx, err := s.db.BeginLong(ctx, db.SnapshotTx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	all := map[metadata.TopicID][]cost.Cohort{}
	rows, err := tx.Query(ctx, selectCohorts, cost.Live, cost.Shared, cost.Removed)
	if err == nil {
		var topic metadata.TopicID
		var c cost.Cohort
		_, err = pgx.ForEachRow(rows, []any{&topic, &c.State, &c.Class, &c.Compressed, &c.MinDays, &c.MaxDays,
			&c.ObjectDays, &c.Segments, &c.LogBytes, &c.StoredBytes, &c.IndexBytes}, func() error {
			all[topic] = append(all[topic], c)
			return nil
		})
	}
	if err == nil {
		err = tx.Rollback(ctx)
	}
	return all, db.TieringOp("sum up segments").Wrap(err)
}
