package clone

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/topics"
	"varve/metadata"
)

// Fork makes a topic of copied segments (KeepCopying), which may share the objects of their
// originals. It has the settings and as many partitions as the topic of the originals, and keeps
// its records until it is deleted. starts are the log starts of the partitions, in their order. A
// partition whose original begins later by then begins there, too: DeleteRecords may have come
// meanwhile.
//
// copies are the first one of each partition, one with its greatest CompactedTo, and all that have
// objects of their own. The others may be left out: there may be very many.
//
// It fails with the errors of CreateTopics, with UNKNOWN_TOPIC_ID if the topic of the originals is
// gone, and with KAFKA_STORAGE_ERROR if a copy was given up. Then nothing changes.
func (s *Store) Fork(ctx context.Context, name string, starts []int64, copies []metadata.SegmentCopy) error {
	return s.makeTopic(ctx, db.AdminOp("fork a topic"), name, copies,
		func(ctx context.Context, tx pgx.Tx, partitions, originals []*metadata.Partition) error {
			return adaptFork(ctx, tx, partitions, originals, starts, copies)
		})
}

// ErrRemovedRecords says that a segment of a fork has records below the log start of its original.
var ErrRemovedRecords = errors.New("the fork would share a segment that has removed records, too")

// ForkWithoutRemoved is Fork, but fails with ErrRemovedRecords if one of copies has records that
// are removed from the original by now. The owner of the fork could restore them.
func (s *Store) ForkWithoutRemoved(ctx context.Context, name string, starts []int64,
	copies []metadata.SegmentCopy) error {
	return s.makeTopic(ctx, db.AdminOp("fork a topic"), name, copies,
		func(ctx context.Context, tx pgx.Tx, partitions, originals []*metadata.Partition) error {
			if hasRemoved(copies, originals) {
				return ErrRemovedRecords
			}
			return adaptFork(ctx, tx, partitions, originals, starts, copies)
		})
}

// hasRemoved reports whether one of copies begins below the log start of its original.
func hasRemoved(copies []metadata.SegmentCopy, originals []*metadata.Partition) bool {
	for i := range copies {
		if to := &copies[i].To; to.BaseOffset < originals[to.TopicPartition.Partition].LogStartOffset {
			return true
		}
	}
	return false
}

// adaptFork gives a fork its log starts and its settings, as Fork says.
func adaptFork(ctx context.Context, tx pgx.Tx, partitions, originals []*metadata.Partition, starts []int64,
	copies []metadata.SegmentCopy) error {
	for i, start := range starts[:min(len(starts), len(partitions))] {
		partitions[i] = beginAt(partitions[i], max(start, originals[i].LogStartOffset))
	}
	return copySettings(ctx, tx, copies[0].From.TopicPartition.TopicID, copies[0].To.TopicPartition.TopicID)
}

// beginAt returns a new partition whose log begins at offset start, or later.
func beginAt(p *metadata.Partition, start int64) *metadata.Partition {
	if start <= p.LogStartOffset {
		return p
	}

	// A log without segments in the bucket begins there, too, if it is made as a lost one is.
	if p.Recovery != metadata.Recovering {
		p = metadata.WithoutDisks(p)
	}
	p.LogStartOffset = start
	return p
}

// copySettings gives a topic the settings of another one that it has not yet. Which replicas are
// throttled is not among them: the topics are on other brokers. If the other has dead letters, erasures
// in their sources name the new topic too. A mirror's origin is copied, since it says where the schemas are.
func copySettings(ctx context.Context, tx pgx.Tx, from, to metadata.TopicID) error {
	// A table would convert all that the copy shares for free. Where nobody uses tables the setting is left out,
	// because brokers that do not know it refuse to alter such a topic.
	_, err := tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value) SELECT $1, $3, 'false'
		WHERE EXISTS (SELECT FROM iceberg_table) OR EXISTS (SELECT FROM broker_config WHERE name = $3)
			OR EXISTS (SELECT FROM topic_config WHERE topic_id = $2 AND name = $3)`, to, from, "varve.table.enable")
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `WITH noted AS (INSERT INTO dead_letter_copy (source_id, destination_id)
			SELECT source_id, $1 FROM dead_letter_copy WHERE destination_id = $2 ON CONFLICT DO NOTHING)
		INSERT INTO topic_config (topic_id, name, value)
		SELECT $1, name, value FROM topic_config WHERE topic_id = $2 AND name NOT LIKE '%.throttled.replicas'
			AND name <> 'varve.table.latest.enable' AND name <> 'varve.mirror.state'
		ON CONFLICT DO NOTHING`, to, from)
	return err
}

// wishKept is for how long a wish is remembered that somebody has given up.
const wishKept = 24 * time.Hour

// WantUploads asks the leaders of partitions to have all of their records uploaded soon
// (WantedUploads). It fails with UNKNOWN_TOPIC_ID if the topic has none of them.
func (s *Store) WantUploads(ctx context.Context, topic metadata.TopicID, partitions []int32) error {
	return s.db.Update(ctx, db.TieringOp("ask for uploads"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM wanted_upload WHERE asked_at < clock_timestamp() - $1::interval`, wishKept)
		if err != nil {
			return err
		}
		tag, err := tx.Exec(ctx, `INSERT INTO wanted_upload (topic_id, partition)
			SELECT topic_id, partition FROM partition WHERE topic_id = $1 AND partition = ANY ($2)
			ON CONFLICT (topic_id, partition) DO UPDATE SET asked_at = clock_timestamp(), end_offset = NULL, stable = NULL`,
			topic, partitions)
		if err == nil && tag.RowsAffected() == 0 {
			return topics.Unknown(metadata.TopicRef{ID: topic})
		}
		return err
	})
}

// WantedUploads lists the partitions whose leaders have yet to answer WantUploads.
func (s *Store) WantedUploads(ctx context.Context) (wanted []metadata.TopicPartition, err error) {
	err = s.db.Query(ctx, db.TieringOp("list wanted uploads"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, partition FROM wanted_upload WHERE end_offset IS NULL`)
		if err != nil {
			return err
		}
		wanted, err = pgx.CollectRows(rows, pgx.RowToStructByPos[metadata.TopicPartition])
		return err
	})
	return wanted, err
}

// PromiseUpload notes that the leader of tp uploads all records below end: those below stable soon,
// and the others when their transactions have ended.
func (s *Store) PromiseUpload(ctx context.Context, tp metadata.TopicPartition, end, stable int64) error {
	return s.db.Update(ctx, db.TieringOp("promise an upload"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE wanted_upload SET end_offset = $3, stable = $4
			WHERE topic_id = $1 AND partition = $2`, tp.TopicID, tp.Partition, end, stable)
		return err
	})
}

// A Promise is what a leader says of an upload that was asked for (PromiseUpload).
type Promise struct {
	Partition   int32
	End, Stable int64
	Start       int64 // of the log, as it is now: what retention has removed is uploaded no more
}

// PromisedUploads lists the partitions of a topic whose leaders have answered WantUploads.
func (s *Store) PromisedUploads(ctx context.Context, topic metadata.TopicID) (promised []Promise, err error) {
	err = s.db.Query(ctx, db.SegmentOp("list promised uploads"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT partition, end_offset, stable, log_start_offset
			FROM wanted_upload JOIN partition USING (topic_id, partition)
			WHERE topic_id = $1 AND end_offset IS NOT NULL ORDER BY partition`, topic)
		if err != nil {
			return err
		}
		promised, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Promise])
		return err
	})
	return promised, err
}
