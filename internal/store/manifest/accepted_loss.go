package manifest

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/losses"
	"varve/metadata"
)

// reasonLost is that of a gone segment whose loss an operator has accepted. Its row stays until the log
// start has passed it, and tells that gap from others.
const reasonLost = "lost, and given up by an operator"

// IsGivenUp reports whether s is such a row.
func IsGivenUp(s *metadata.RemoteSegment) bool {
	return s.State == metadata.SegmentGone && s.Reason == reasonLost
}

// IsAcceptedLoss holds for such a row o, as long as it stays.
const IsAcceptedLoss = `(o.state = 3 AND o.reason = '` + reasonLost + `' AND EXISTS (SELECT FROM partition AS p
	WHERE p.topic_id = o.topic_id AND p.partition = o.partition AND p.log_start_offset < o.end_offset))`

// ReportedSegments returns the live segments of a topic that were reported as damaged, by themselves or
// through the segment whose objects they share. The value is true if no replica could replace it.
func (s *Store) ReportedSegments(ctx context.Context, topic metadata.TopicID) (irreplaceable map[uuid.UUID]bool,
	err error) {
	err = s.db.Query(ctx, db.TieringOp("list the damage of a topic"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT s.segment_id, bool_and(refused <> '')
			FROM damaged_segment AS d JOIN remote_segment AS s ON s.segment_id = d.segment_id OR s.shares = d.segment_id
			WHERE topic_id = $1 AND state = 1 GROUP BY s.segment_id`, topic)
		if err != nil {
			return err
		}

		irreplaceable = map[uuid.UUID]bool{}
		var id uuid.UUID
		var refused bool
		_, err = pgx.ForEachRow(rows, []any{&id, &refused}, func() error { irreplaceable[id] = refused; return nil })
		return err
	})
	return irreplaceable, err
}

// AcceptLoss gives live segments up, and deletes no object. One of lost may also have a new id, and
// stand for a gap. Readers pass over the offsets from then on.
func (s *Store) AcceptLoss(ctx context.Context, lost []metadata.RemoteSegment) error {
	return s.db.Update(ctx, db.TieringOp("accept a loss"), func(ctx context.Context, tx pgx.Tx) error {
		var batch pgx.Batch
		batch.Queue(`SELECT settled_history()`)
		for i := range lost {
			l := &lost[i]
			batch.Queue(`INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
					leader_epoch, state, uploader, reason) VALUES ($1, $2, $3, $4, $5, 0, 3, -1, $6)
				ON CONFLICT (segment_id) DO UPDATE SET state = 3, changed_at = clock_timestamp(), reason = $6
					WHERE remote_segment.state = 1`,
				l.ID, l.TopicPartition.TopicID, l.TopicPartition.Partition, l.BaseOffset, l.EndOffset, reasonLost)
		}
		return tx.SendBatch(ctx, &batch).Close()
	})
}

// IsLossAccepted reports whether AcceptLoss has given up all offsets [from, to) of tp.
func (s *Store) IsLossAccepted(ctx context.Context, tp metadata.TopicPartition, from, to int64) (is bool, err error) {
	err = s.db.Query(ctx, db.SegmentOp("ask for an accepted loss"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT `+SegmentColumns+` FROM remote_segment AS o
			WHERE topic_id = $1 AND partition = $2 AND `+IsAcceptedLoss, tp.TopicID, tp.Partition)
		if err != nil {
			return err
		}
		accepted, err := pgx.CollectRows(rows, ScanSegment)
		_, uncovered := FirstUncovered([]metadata.RemoteSegment{{BaseOffset: from, EndOffset: to}}, accepted, from)
		is = !uncovered
		return err
	})
	return is, err
}

// RecordGap stores the loss of the offsets [from, to), which the leader of tp finds in neither tier, unless they were
// reported, given up or removed before. It fails as cluster.LockLed does.
func (s *Store) RecordGap(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
	from, to int64) error {
	if accepted, err := s.IsLossAccepted(ctx, tp, from, to); err != nil || accepted {
		return err
	}
	return s.db.Change(ctx, db.TieringOp("record a gap"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if err := cluster.LockLed(ctx, tx, tp, self, leaderEpoch, `FOR SHARE`); err != nil {
			return false, err
		}
		var known bool
		err := tx.QueryRow(ctx, `SELECT log_start_offset >= $4 OR EXISTS (SELECT FROM partition_loss
				WHERE topic_id = $1 AND partition = $2 AND cause = $5 AND first_offset <= $3 AND end_offset >= $4)
			FROM partition WHERE topic_id = $1 AND partition = $2`,
			tp.TopicID, tp.Partition, from, to, string(losses.Gap)).Scan(&known)
		if err != nil || known {
			return false, err
		}
		return losses.Record(ctx, tx, losses.Loss{TopicID: tp.TopicID, Partition: tp.Partition, LeaderEpoch: -1,
			First: from, End: &to, Cause: losses.Gap})
	})
}
