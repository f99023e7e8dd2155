package manifest

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// ReportTail replaces the report of broker self, if that is registered. If r.Positions is nil, those
// of its last report stay.
func (s *Store) ReportTail(ctx context.Context, self metadata.BrokerID, r metadata.TailReport) error {
	return s.db.Update(ctx, db.TieringOp("report the tail"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO tail_stream AS t
				(broker_id, reported_at, lag_bytes, lag_age, late_for, positions)
			SELECT broker_id, clock_timestamp(), $2, $3, $4, coalesce($5::bytea, '') FROM broker WHERE broker_id = $1
			ON CONFLICT (broker_id) DO UPDATE SET reported_at = excluded.reported_at, lag_bytes = $2, lag_age = $3,
				late_for = $4, positions = coalesce($5, t.positions)`, self, r.Bytes, r.Age, r.LateFor, r.Positions)
		return err
	})
}

// TailReports returns the last report of each registered broker that has made one.
func (s *Store) TailReports(ctx context.Context) (map[metadata.BrokerID]metadata.TailReport, error) {
	return s.tailReports(ctx, true)
}

// TailLags returns the last reported lag of each registered broker, dead ones included. A missing
// entry is unknown.
func (s *Store) TailLags(ctx context.Context) (map[metadata.BrokerID]metadata.TailLag, error) {
	reports, err := s.tailReports(ctx, false)
	if err != nil {
		return nil, err
	}
	lags := map[metadata.BrokerID]metadata.TailLag{}
	for id, r := range reports {
		lags[id] = r.TailLag
	}
	return lags, nil
}

func (s *Store) tailReports(ctx context.Context, positions bool) (all map[metadata.BrokerID]metadata.TailReport,
	err error) {
	err = s.db.Query(ctx, db.AdminOp("read tail reports"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT broker_id, greatest(clock_timestamp() - reported_at, '0'), lag_bytes,
			lag_age, late_for, CASE WHEN $1 THEN positions END FROM tail_stream`, positions)
		if err != nil {
			return err
		}
		all = map[metadata.BrokerID]metadata.TailReport{}
		var id metadata.BrokerID
		var r metadata.TailReport
		_, err = pgx.ForEachRow(rows, []any{&id, &r.ReportAge, &r.Bytes, &r.Age, &r.LateFor, &r.Positions},
			func() error {
				all[id] = r
				return nil
			})
		return err
	})
	return all, err
}

// SegmentsAbove returns the segments that end above an offset of their partition, by end offset. They
// are live and not known to be damaged, or retention has removed them and their objects still exist.
func (s *Store) SegmentsAbove(ctx context.Context,
	from map[metadata.TopicPartition]int64) (out []metadata.RemoteSegment, err error) {
	err = s.db.View(ctx, db.TieringOp("list the newest segments"), func(ctx context.Context, tx pgx.Tx) error {
		out, err = readSegmentsAbove(ctx, tx, from)
		return err
	})
	return out, err
}

// abovePage is how many segments of a partition one query reads. Postgres expects a third of all rows above an offset,
// and would scan the table without a small limit.
const abovePage = 16

func readSegmentsAbove(ctx context.Context, tx pgx.Tx, from map[metadata.TopicPartition]int64) (
	out []metadata.RemoteSegment, err error) {
	// Removed segments may overlap, so they cannot be paged by offset. They only stay for varve.undelete.ms.
	out, err = queryAbove(ctx, tx, from, `state = 2 AND reason = ANY ($4) ORDER BY end_offset`,
		metadata.RetentionReasons())
	for err == nil && len(from) > 0 {
		var page []metadata.RemoteSegment
		page, err = queryAbove(ctx, tx, from, `state = 1 AND segment_id NOT IN (SELECT segment_id FROM damaged_segment)
			ORDER BY end_offset LIMIT `+strconv.Itoa(abovePage))
		out, from = append(out, page...), map[metadata.TopicPartition]int64{}
		counts := map[metadata.TopicPartition]int{}
		for _, row := range page {
			if counts[row.TopicPartition]++; counts[row.TopicPartition] == abovePage {
				from[row.TopicPartition] = row.EndOffset
			}
		}
	}
	slices.SortFunc(out, func(a, b metadata.RemoteSegment) int { return cmp.Compare(a.EndOffset, b.EndOffset) })
	return out, err
}

// queryAbove looks up each partition on its own. The arguments of clause begin at $4.
func queryAbove(ctx context.Context, tx pgx.Tx, from map[metadata.TopicPartition]int64, clause string,
	args ...any) ([]metadata.RemoteSegment, error) {
	var topics []metadata.TopicID
	var partitions []int32
	var offsets []int64
	for tp, offset := range from {
		topics = append(topics, tp.TopicID)
		partitions = append(partitions, tp.Partition)
		offsets = append(offsets, offset)
	}
	rows, err := tx.Query(ctx, `SELECT s.* FROM unnest($1::uuid[], $2::int[], $3::bigint[]) AS f (t, p, o),
		LATERAL (SELECT `+SegmentColumns+` FROM remote_segment
			WHERE topic_id = f.t AND partition = f.p AND end_offset > f.o AND `+clause+`) AS s ORDER BY end_offset`,
		append([]any{topics, partitions, offsets}, args...)...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, ScanSegment)
}
