package clone

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/manifest"
	"varve/metadata"
)

// A topic that is being copied from another cluster has live segments, and a row in kept_topic that
// has no partitions. So no broker serves it, nobody can restore it, and the sweeper leaves its
// segments alone until the row ends (docs/internals/design/0010-moving-in.md). The row's deleted_at is when
// the copy had caught up last.

// IncomingKept is for how long a copy stays to which nothing is added.
const IncomingKept = 30 * 24 * time.Hour

// ErrGivenUp says that the copy of an incoming topic is no longer kept.
var ErrGivenUp = errors.New("its copy was given up, or another command has finished it")

// An IncomingTopic is being copied from another cluster, and does not exist for clients yet.
type IncomingTopic struct {
	ID   metadata.TopicID
	Name string
	Age  time.Duration // since the copy had caught up last; or since it began, if it never has
}

// IncomingTopics lists the topics that are being copied, the oldest first.
func (s *Store) IncomingTopics(ctx context.Context) (all []IncomingTopic, err error) {
	err = s.db.Update(ctx, db.TieringOp("list incoming topics"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT topic_id, name, clock_timestamp() - deleted_at FROM kept_topic
			WHERE partitions = '[]' AND name <> '' AND ends_at > clock_timestamp() ORDER BY deleted_at`)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[IncomingTopic])
		return err
	})
	return all, err
}

// BeginIncoming notes that a topic is copied from now on. id must be a new one.
func (s *Store) BeginIncoming(ctx context.Context, id metadata.TopicID, name string) error {
	return s.db.Update(ctx, db.TieringOp("begin an incoming topic"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO kept_topic (topic_id, name, ends_at, configs, partitions)
			VALUES ($1, $2, clock_timestamp() + $3::interval, '{}', '[]') ON CONFLICT DO NOTHING`,
			id, name, IncomingKept)
		return err
	})
}

// GiveUpIncoming ends the copy of a topic. Its segments go like those of a deleted topic.
func (s *Store) GiveUpIncoming(ctx context.Context, id metadata.TopicID) error {
	return s.db.Update(ctx, db.TieringOp("give up an incoming topic"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE kept_topic SET ends_at = clock_timestamp()
			WHERE topic_id = $1 AND partitions = '[]'`, id)
		return err
	})
}

// holdIncoming locks the row of an incoming topic, and has it kept for IncomingKept from now on. It
// fails with ErrGivenUp if the topic is no incoming one any more.
func holdIncoming(ctx context.Context, tx pgx.Tx, id metadata.TopicID) error {
	tag, err := tx.Exec(ctx, `UPDATE kept_topic SET ends_at = clock_timestamp() + $2::interval
		WHERE topic_id = $1 AND partitions = '[]' AND ends_at > clock_timestamp()`, id, IncomingKept)
	if err == nil && tag.RowsAffected() == 0 {
		return ErrGivenUp
	}
	return err
}

// updateIncoming runs f in a transaction that holds an incoming topic. So f changes no topic that
// clients use.
func (s *Store) updateIncoming(ctx context.Context, name string, id metadata.TopicID,
	f func(context.Context, pgx.Tx) error) error {
	return s.db.Update(ctx, db.TieringOp(name), func(ctx context.Context, tx pgx.Tx) error {
		if err := holdIncoming(ctx, tx, id); err != nil {
			return err
		}
		return f(ctx, tx)
	})
}

// NoteCaughtUp notes that the copy of a topic has all that the other cluster had a time ago. It
// fails with ErrGivenUp.
func (s *Store) NoteCaughtUp(ctx context.Context, id metadata.TopicID, ago time.Duration) error {
	return s.updateIncoming(ctx, "note that a copy has caught up", id, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE kept_topic
			SET deleted_at = greatest(deleted_at, clock_timestamp() - $2::interval) WHERE topic_id = $1`, id, ago)
		return err
	})
}

// LastSegments returns the last live segment of each of these partitions that has any.
func (s *Store) LastSegments(ctx context.Context, topic metadata.TopicID,
	partitions []int32) (last []metadata.RemoteSegment, err error) {
	err = s.db.Update(ctx, db.TieringOp("find the last segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT s.* FROM unnest($2::int[]) AS wanted (number)
			CROSS JOIN LATERAL (SELECT `+manifest.SegmentColumns+` FROM remote_segment
				WHERE topic_id = $1 AND partition = number AND state = 1 ORDER BY end_offset DESC LIMIT 1) AS s`,
			topic, partitions)
		if err != nil {
			return err
		}
		last, err = pgx.CollectRows(rows, manifest.ScanSegment)
		return err
	})
	return last, err
}

// AnnounceIncoming is AddIntent for a segment of an incoming topic. It fails with ErrGivenUp.
func (s *Store) AnnounceIncoming(ctx context.Context, seg metadata.RemoteSegment) error {
	tp := seg.TopicPartition
	return s.updateIncoming(ctx, "announce a segment", tp.TopicID, func(ctx context.Context, tx pgx.Tx) error {
		return manifest.InsertIntent(ctx, tx, seg, metadata.NoBroker)
	})
}

// CommitIncoming makes an announced segment live. It fails with ErrGivenUp, and unless the segment
// is the first one of its partition or begins where the last one ends.
func (s *Store) CommitIncoming(ctx context.Context, seg metadata.RemoteSegment) error {
	tp := seg.TopicPartition
	return s.updateIncoming(ctx, "commit a segment", tp.TopicID, func(ctx context.Context, tx pgx.Tx) error {
		var end int64
		err := tx.QueryRow(ctx, `SELECT coalesce(max(end_offset), $3) FROM remote_segment
			WHERE topic_id = $1 AND partition = $2 AND state = 1 AND segment_id <> $4`,
			tp.TopicID, tp.Partition, seg.BaseOffset, seg.ID).Scan(&end)
		if err != nil {
			return err
		}
		if end != seg.BaseOffset {
			return fmt.Errorf("the copy ends at offset %d, not at %d: another command copies this topic, too", end,
				seg.BaseOffset)
		}

		_, err = manifest.ApplyEdits(ctx, s.db, tx, manifest.UnfencedEdit(tp, metadata.CauseImport, seg))
		return err
	})
}

// DropIncoming dooms the live segments of an incoming partition that end above offset. It fails
// with ErrGivenUp.
func (s *Store) DropIncoming(ctx context.Context, tp metadata.TopicPartition, offset int64) error {
	return s.updateIncoming(ctx, "drop copied segments", tp.TopicID, func(ctx context.Context, tx pgx.Tx) error {
		var err error
		e := manifest.UnfencedEdit(tp, metadata.CauseAbandon)
		if e.Remove, err = manifest.LiveIDs(ctx, tx, tp, `end_offset > $3`, offset); err == nil {
			_, err = manifest.ApplyEdits(ctx, s.db, tx, e)
		}
		return err
	})
}
