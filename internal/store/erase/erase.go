package erase

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// What brokers read and write while they erase keys (docs/internals/design/0009-erase.md). Every write may be
// repeated.

// OpenErasures lists the erasures that have not ended, as broker self sees them, the oldest first.
// Those of archived topics are left out until the topic is restored, or is hidden by AskErasure.
func (s *Store) OpenErasures(ctx context.Context, self metadata.BrokerID) (open []metadata.Erasure, err error) {
	err = s.db.Query(ctx, db.TieringOp("list erasures"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT erasure_id, topic_id, dry_run, round,
				coalesce((SELECT round FROM erasure_broker AS b WHERE b.erasure_id = e.erasure_id AND broker_id = $1), 0),
				(SELECT count(*)::int FROM erasure_partition AS ep WHERE ep.erasure_id = e.erasure_id),
				(SELECT jsonb_agg(jsonb_build_object('Partition', partition, 'End', end_offset, 'EndEpoch', end_epoch,
						'BucketRound', bucket_round, 'Versions', versions) ORDER BY partition)
					FROM erasure_partition AS ep JOIN partition AS p USING (partition)
					WHERE ep.erasure_id = e.erasure_id AND p.topic_id = e.topic_id AND $1 = ANY (replicas))
			FROM erasure AS e WHERE done_at IS NULL AND topic_id IN (SELECT topic_id FROM topic)
			ORDER BY asked_at`, self)
		if err != nil {
			return err
		}
		open, err = pgx.CollectRows(rows, pgx.RowToStructByPos[metadata.Erasure])
		return err
	})
	return open, err
}

// ErasedKeys returns the keys of an erasure. It fails if the erasure has ended: they are forgotten
// then.
func (s *Store) ErasedKeys(ctx context.Context, id uuid.UUID) (keys metadata.KeySet, err error) {
	err = s.db.Query(ctx, db.SegmentOp("read the keys of an erasure"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT salt, sums FROM erasure WHERE erasure_id = $1 AND done_at IS NULL`, id).
			Scan(&keys.Salt, &keys.Sums)
	})
	return keys, err
}

// SetErasureEnd notes below which offset an erasure takes the records of tp, fenced by the leader
// epoch. An end that is set already can only fall: the log has lost records then. The epoch
// of the first call stays.
func (s *Store) SetErasureEnd(ctx context.Context, id uuid.UUID, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, end int64) error {
	return s.db.Update(ctx, db.SegmentOp("set the end of an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		if err := cluster.LockLed(ctx, tx, tp, self, leaderEpoch, `FOR SHARE`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `UPDATE erasure_partition SET end_offset = $3,
				max_end_offset = greatest(max_end_offset, $3),
				end_epoch = CASE WHEN end_offset < 0 THEN $4 ELSE end_epoch END
			WHERE erasure_id = $1 AND partition = $2 AND (end_offset < 0 OR end_offset > $3)`,
			id, tp.Partition, end, leaderEpoch)
		return err
	})
}

// ErasureEnds returns all partitions of an erasure in order, each with the highest End that it has had.
func (s *Store) ErasureEnds(ctx context.Context, id uuid.UUID) (all []metadata.ErasurePartition, err error) {
	err = s.db.Query(ctx, db.TieringOp("read the ends of an erasure"), func(ctx context.Context, q db.Querier) error {
		all, err = db.CollectByPos[metadata.ErasurePartition](ctx, q, `SELECT partition,
			greatest(end_offset, max_end_offset), end_epoch, bucket_round, versions, versions_unknown
			FROM erasure_partition WHERE erasure_id = $1 ORDER BY partition`, id)
		return err
	})
	return all, err
}

// NoteFinding records that a file or an object has records of an erasure's keys. The round in which
// that happens is not the last one.
func (s *Store) NoteFinding(ctx context.Context, id uuid.UUID, f metadata.Finding) error {
	return s.db.Update(ctx, db.TieringOp("note erased records"), func(ctx context.Context, tx pgx.Tx) error {
		noted, err := noteMatches(ctx, tx, id, f)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO erasure_finding AS f (erasure_id, partition, broker_id, name, segment_id,
				records, first_offset, last_offset, round, keys_noted)
			SELECT erasure_id, $2, $3, $4, $5, $6, $7, $8, round, $9 FROM erasure
			WHERE erasure_id = $1 AND done_at IS NULL FOR SHARE
			ON CONFLICT (erasure_id, partition, broker_id, name) DO UPDATE SET round = excluded.round`,
			id, f.Partition, f.Broker, f.Name, f.Segment, f.Records, f.FirstOffset, f.LastOffset, noted)
		return err
	})
}

// ReportBucketErased notes that a leader has been through the objects of a partition in a round.
func (s *Store) ReportBucketErased(ctx context.Context, id uuid.UUID, partition int32, round int) error {
	return s.db.Update(ctx, db.TieringOp("report on an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE erasure_partition SET bucket_round = greatest(bucket_round, $3)
			WHERE erasure_id = $1 AND partition = $2`, id, partition, round)
		return err
	})
}

// ReportErasure notes the last round that a broker has finished, and what it does or waits for now.
func (s *Store) ReportErasure(ctx context.Context, id uuid.UUID, self metadata.BrokerID, round int,
	doing string) error {
	return s.db.Update(ctx, db.TieringOp("report on an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO erasure_broker AS b (erasure_id, broker_id, round, doing)
			SELECT erasure_id, $2, $3, $4 FROM erasure WHERE erasure_id = $1 AND done_at IS NULL
			ON CONFLICT (erasure_id, broker_id) DO UPDATE SET round = greatest(b.round, $3), doing = $4`,
			id, self, round, doing)
		return err
	})
}

// undeleted selects the doomed segments whose objects erasure e waits for. It does not wait for
// objects that another topic needs: the receipt names these. $2 is ReasonErased, $3
// manifest.ReasonsToStay.
const undeleted = `SELECT FROM remote_segment AS o
	WHERE state = 2 AND reason <> ALL ($3)
		AND segment_id IN (SELECT segment_id FROM erasure_finding AS f WHERE f.erasure_id = e.erasure_id)
		AND NOT EXISTS (SELECT FROM remote_segment AS r WHERE r.shares = o.segment_id AND r.reason <> $2)`

// logsDone is true if all leaders and brokers have reported the round of erasure e.
const logsDone = `NOT EXISTS (SELECT FROM erasure_partition AS p
		WHERE p.erasure_id = e.erasure_id AND bucket_round < round)
	AND (dry_run OR NOT EXISTS (SELECT FROM broker WHERE broker_id NOT IN (
		SELECT broker_id FROM erasure_broker AS b WHERE b.erasure_id = e.erasure_id AND b.round = e.round)))`

// anotherRound is true if erasure e, unless it is a dry run, cannot end with its current round.
const anotherRound = `(round = 1 OR EXISTS (SELECT FROM erasure_finding AS f
	WHERE f.erasure_id = e.erasure_id AND f.round = e.round))`

// noteInherited marks the findings of erasure $1 whose objects stay for the topic that wrote them. That topic's tail
// objects may have the records too, and outlast it, so deleting these objects later does not complete the erasure.
const noteInherited = `UPDATE erasure_finding AS f SET kept = 'they belonged to another topic when the erasure ended'
	FROM erasure AS e, remote_segment AS o WHERE f.erasure_id = $1 AND e.erasure_id = $1 AND f.round > 0
		AND o.segment_id = f.segment_id AND o.topic_id <> e.topic_id AND o.state <> 3`

// AdvanceErasure begins the next round of an erasure if all have finished this one, or ends the
// erasure. It ends after a round in which nobody has found anything, but not after the first, and
// when the old objects are deleted, and then their versions. deleting is true if it waits for the
// deletion of the objects.
//
// A dry run has one round, in which only leaders take part.
func (s *Store) AdvanceErasure(ctx context.Context, id uuid.UUID) (deleting bool, err error) {
	err = s.db.Update(ctx, db.TieringOp("advance an erasure"), func(ctx context.Context, tx pgx.Tx) error {
		// The lock is a statement of its own, so that the next one sees all findings before it.
		_, err := tx.Exec(ctx, `SELECT FROM erasure WHERE erasure_id = $1 AND settled_history() FOR NO KEY UPDATE`, id)
		if err != nil {
			return err
		}

		var again bool
		err = tx.QueryRow(ctx, `SELECT NOT dry_run AND `+anotherRound+`, NOT dry_run AND EXISTS (`+undeleted+`)
			FROM erasure AS e WHERE erasure_id = $1 AND done_at IS NULL AND `+logsDone+` AND NOT `+tablesDue,
			id, metadata.ReasonErased, manifest.ReasonsToStay()).Scan(&again, &deleting)

		switch {
		case errors.Is(err, pgx.ErrNoRows):
			return db.ErrRollback
		case err != nil:
		case again:
			deleting = false
			_, err = tx.Exec(ctx, nextRound, id)
		case !deleting:
			if awaits, err := awaitsTables(ctx, tx, id); awaits || err != nil {
				return err
			}
			if awaits, err := awaitsVersions(ctx, tx, id); awaits || err != nil {
				return err
			}
			if _, err := tx.Exec(ctx, noteInherited, id); err != nil {
				return err
			}
			_, err = tx.Exec(ctx, `UPDATE erasure SET done_at = clock_timestamp(), salt = '', sums = '',
					table_objects = '{}',
					unreached = ARRAY(SELECT DISTINCT node_id FROM log_dir
						WHERE topic_id = ANY (abandoned) AND node_id NOT IN (SELECT broker_id FROM broker) ORDER BY 1)
				WHERE erasure_id = $1`, id)
		}
		return err
	})
	return deleting, err
}

// UnreadSegments lists the rows of tp that name objects which consumers do not read: intents and
// doomed segments.
func (s *Store) UnreadSegments(ctx context.Context, tp metadata.TopicPartition) (out []metadata.RemoteSegment,
	err error) {
	err = s.db.Update(ctx, db.TieringOp("list doomed segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+manifest.SegmentColumns+` FROM remote_segment
			WHERE topic_id = $1 AND partition = $2 AND (state = 0 OR state = 2) ORDER BY base_offset`,
			tp.TopicID, tp.Partition)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, manifest.ScanSegment)
		return err
	})
	return out, err
}

// DoomErased has the objects of an intent or a doomed segment deleted soon, because they have
// erased keys. It does nothing if a fork shares them. It fails with KAFKA_STORAGE_ERROR if the
// segment has become live since it was listed.
func (s *Store) DoomErased(ctx context.Context, id uuid.UUID, self metadata.BrokerID) error {
	return s.db.Update(ctx, db.TieringOp("doom a segment with erased keys"),
		func(ctx context.Context, tx pgx.Tx) error {
			if err := manifest.DeleteErased(ctx, tx, id, self); err != nil {
				return err
			}
			if manifest.CheckCommitted(ctx, tx, metadata.RemoteSegment{ID: id}) == nil {
				return kafkaerr.New(kerr.KafkaStorageError, "segment %s has become live meanwhile", id)
			}
			return nil
		})
}

// IsShared reports whether a segment of another topic shares the objects of segment id.
func (s *Store) IsShared(ctx context.Context, id uuid.UUID) (shared bool, err error) {
	err = s.db.Query(ctx, db.SegmentOp("find forks of a segment"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM remote_segment WHERE shares = $1)`, id).Scan(&shared)
	})
	return shared, err
}
