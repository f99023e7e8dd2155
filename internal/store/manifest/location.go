package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/bucket/location"
	"varve/internal/store/db"
	"varve/metadata"
)

// BucketLocation returns where the bucket is. Before a broker has recorded that, it returns the zero value.
func (s *Store) BucketLocation(ctx context.Context) (r location.Record, err error) {
	err = s.db.Query(ctx, db.BrokerOp("read the bucket's location"), func(ctx context.Context, q db.Querier) error {
		err := q.QueryRow(ctx, `SELECT record, version, coalesce(checkpoint ->> 'after', '') FROM bucket_location`).
			Scan(&r, &r.Version, &r.Copied)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	return r, err
}

// SetBucketLocation replaces version r.Version by r, and raises r.Version. It fails with location.ErrChanged.
// isCopy says that the location may lack the latest tails, which leaders then ship again.
func (s *Store) SetBucketLocation(ctx context.Context, r *location.Record, isCopy bool) error {
	text, _ := json.Marshal(r) // its types cannot fail
	var version int64
	err := s.db.Update(ctx, db.BrokerOp("record the bucket's location"), func(ctx context.Context, tx pgx.Tx) error {
		// The clock keeps a version that a failover has lost from being used again.
		err := tx.QueryRow(ctx, `INSERT INTO bucket_location AS old (id, version, record)
			VALUES (1, greatest($1::bigint + 1, extract(epoch FROM clock_timestamp()) * 1000), $2::text::jsonb)
			ON CONFLICT (id) DO UPDATE SET version = excluded.version, record = excluded.record, reports = '{}'
			WHERE old.version = $1 RETURNING version`, r.Version, string(text)).Scan(&version)
		if errors.Is(err, pgx.ErrNoRows) {
			return location.ErrChanged
		}
		if err == nil && isCopy {
			_, err = tx.Exec(ctx, `UPDATE tail_stream SET positions = ''`)
		}
		return err
	})
	if err == nil {
		r.Version = version
	}
	return err
}

// ReportLocation records that a broker follows a version of the location, or its problem with that.
func (s *Store) ReportLocation(ctx context.Context, id metadata.BrokerID, version int64, problem string) error {
	return s.db.Update(ctx, db.BrokerOp("report on the bucket's location"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE bucket_location SET reports = reports || jsonb_build_object($1::int, $3::text)
			WHERE version = $2`, id, version, problem)
		return err
	})
}

// LocationReports returns each live broker's problem with the current location: empty if it has none, and nil if it
// has not reported.
func (s *Store) LocationReports(ctx context.Context) (all map[metadata.BrokerID]*string, err error) {
	err = s.db.Query(ctx, db.AdminOp("read reports on the location"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT jsonb_object_agg(broker_id, reports -> broker_id::text)
			FROM broker_lease, bucket_location WHERE expires_at > clock_timestamp()`).Scan(&all)
	})
	return all, err
}

// LeaseMove takes or renews the only lease for moving the bucket, stores next unless that is nil, and returns the
// checkpoint. It returns nil while another mover has the lease.
func (s *Store) LeaseMove(ctx context.Context, mover uuid.UUID, lease time.Duration,
	next *location.Checkpoint) (current *location.Checkpoint, err error) {
	text, _ := json.Marshal(next) // its types cannot fail
	err = s.db.Update(ctx, db.AdminOp("lease the move of the bucket"), func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, `WITH leased AS (UPDATE bucket_location SET mover = $1,
				lease_until = clock_timestamp() + $2, checkpoint = coalesce(nullif($3, 'null')::jsonb, checkpoint)
			WHERE mover = $1 OR lease_until <= clock_timestamp() RETURNING checkpoint)
			SELECT (SELECT checkpoint FROM leased)`, mover, lease, string(text)).Scan(&current)
	})
	return current, err
}

// IsBeingCopied reports whether a mover may be copying any of keys.
func (s *Store) IsBeingCopied(ctx context.Context, keys []string) (is bool, err error) {
	err = s.db.Query(ctx, db.TieringOp("look for running copies"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM bucket_location
			WHERE lease_until > clock_timestamp() AND checkpoint -> 'copying' ?| $1::text[])`, keys).Scan(&is)
	})
	return is, err
}

// TailEnds returns an entry for each partition: its final offset if only tails have the record before that, or else 0.
func (s *Store) TailEnds(ctx context.Context) (ends map[metadata.TopicPartition]int64, err error) {
	err = s.db.Query(ctx, db.AdminOp("read final offsets"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, partition,
			CASE WHEN final_offset > log_start_offset AND NOT EXISTS (
				SELECT FROM remote_segment AS s WHERE (s.topic_id, s.partition, state) = (p.topic_id, p.partition, 1)
					AND end_offset >= final_offset) THEN final_offset ELSE 0 END FROM partition AS p`)
		if err != nil {
			return err
		}
		ends = map[metadata.TopicPartition]int64{}
		var tp metadata.TopicPartition
		var end int64
		_, err = pgx.ForEachRow(rows, []any{&tp.TopicID, &tp.Partition, &end}, func() error {
			ends[tp] = end
			return nil
		})
		return err
	})
	return ends, err
}

// RevisitTables has the committers read the metadata of all tables, and so notice that its paths are outdated.
func (s *Store) RevisitTables(ctx context.Context) error {
	return s.db.Update(ctx, db.AdminOp("revisit the tables"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE iceberg_table SET revision = gen_random_uuid()
			WHERE table_id IN (SELECT table_id FROM iceberg_table ORDER BY table_id FOR NO KEY UPDATE)`)
		return err
	})
}
