package clone

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/manifest"
	"varve/internal/store/schema"
	"varve/internal/store/topics"
	"varve/metadata"
)

// What retention removes from a topic, or DeleteRecords, stays in the bucket for a while. It comes
// back as a topic of its own, which has copies of the segments. So the log start never falls:
// replicas and the memories of brokers rely on that.

// Removed lists the segments of a topic that have removed records: those that retention has taken
// out within the last time of within, and live ones that begin below the log start. They are in the
// order of partitions and offsets.
//
// Those of a compacted log may be of several copies, which must not be mixed
// (manifest/removed_copies.go). It leaves out those whose values may have lost their tombstones.
func (s *Store) Removed(ctx context.Context, topic metadata.TopicID, within time.Duration) ([]manifest.Removal, error) {
	var out []manifest.Removal
	err := s.db.ViewLong(ctx, db.TieringOp("list removed records"), func(ctx context.Context, tx pgx.Tx) error {
		// Each half has an index of its own. The second reads up to the first segment that ends beyond the log start.
		const live = ` FROM remote_segment WHERE topic_id = $1 AND partition = part.partition AND state = 1
			AND end_offset `
		rows, err := tx.Query(ctx, `SELECT `+manifest.RemovalColumns+` FROM remote_segment AS s
			WHERE topic_id = $1 AND `+manifest.IsRemoval+` AND state = 2 AND reason = ANY ($2)
				AND changed_at > statement_timestamp() - $3::interval AND `+afterHorizon+`
			UNION ALL SELECT s.* FROM partition AS part, LATERAL (
				(SELECT `+manifest.RemovalColumns+live+`BETWEEN 0 AND log_start_offset ORDER BY end_offset)
				UNION ALL (SELECT `+manifest.RemovalColumns+live+`> log_start_offset ORDER BY end_offset LIMIT 1)) AS s
			WHERE part.topic_id = $1 AND log_start_offset > 0 AND base_offset < log_start_offset
				AND (reason <> $4 OR `+manifest.LostRecords+`)
			ORDER BY partition, base_offset, leader_epoch DESC`, topic, metadata.RetentionReasons(), within,
			metadata.CopyOfCompacted)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, manifest.ScanRemoval)
		return err
	})
	return out, err
}

// A RemovedTotal sums what the bucket keeps of the removed records of a topic.
type RemovedTotal struct {
	Topic    string // its id if the topic is gone for good
	Segments int64
	Bytes    int64     // of the .log and .idx objects, without those of other topics' segments
	EndsAt   time.Time // when the last one of them goes
}

// RemovedTotals sums what retention has taken out within the last time of within, by topic.
func (s *Store) RemovedTotals(ctx context.Context, within time.Duration) ([]RemovedTotal, error) {
	var out []RemovedTotal
	err := s.db.ViewLong(ctx, db.TieringOp("sum removed records"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT coalesce(CASE WHEN `+schema.IsHidden+` THEN k.name END, t.name, k.name,
					topic_id::text), count(*),
				sum(CASE WHEN shares IS NULL THEN coalesce(stored_bytes, log_bytes) + idx_bytes ELSE 0 END)::bigint,
				max(changed_at) + $2::interval
			FROM remote_segment LEFT JOIN topic AS t USING (topic_id) LEFT JOIN kept_topic AS k USING (topic_id)
			WHERE `+manifest.IsRemoval+` AND state = 2 AND reason = ANY ($1)
				AND changed_at > statement_timestamp() - $2::interval
			GROUP BY topic_id, t.topic_id, t.name, k.name ORDER BY 1`, metadata.RetentionReasons(), within)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[RemovedTotal])
		return err
	})
	return out, err
}

// KeepCopying notes that segments of one topic are being copied, and is to be called again while
// that lasts. For the time of hold the originals stay in the bucket, although they are doomed. The
// copies count as uploads that have just begun: if RestoreRecords or Fork never comes, their
// objects go like those of an upload that was given up.
//
// A copy that shares its objects holds them from now on. If nobody makes a topic of it within the
// time of hold, it goes like the segments of a deleted topic.
//
// It fails with KAFKA_STORAGE_ERROR if an original is gone, or if one is to be shared whose objects
// may be going. An original that was live may have become an input of compaction, but not of a merge.
func (s *Store) KeepCopying(ctx context.Context, copies []metadata.SegmentCopy, hold time.Duration) error {
	if len(copies) == 0 {
		return nil
	}
	c := columnsOf(copies)
	topic := copies[0].To.TopicPartition.TopicID
	return s.db.Update(ctx, db.TieringOp("copy segments"), func(ctx context.Context, tx pgx.Tx) error {
		if slices.Contains(c.shared, true) {
			if err := keepUnfinished(ctx, tx, topic, hold); err != nil {
				return err
			}
			if err := keepHeld(ctx, tx, c); err != nil {
				return err
			}
		}

		// A broker that dooms or deletes an original waits until the copy is there, or comes first.
		// One that shares its objects is complete, and live: a topic may have very many, and making
		// them live takes long.
		tag, err := tx.Exec(ctx, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
				leader_epoch, state, max_timestamp, log_bytes, idx_bytes, log_crc32c, has_txn_index, uploader, shares,
				min_timestamp, key_filter, compacted_to)
			SELECT copy, $3, partition, base, ends, leader_epoch, shared::int, newest, size, idx_bytes, crc, txns, -1,
				CASE WHEN shared THEN coalesce(shares, segment_id) END,
				CASE WHEN NOT shared AND (size, crc) = (log_bytes, log_crc32c) THEN min_timestamp END,
				CASE WHEN NOT shared AND (size, crc) = (log_bytes, log_crc32c) THEN key_filter END,
				nullif(compacted, 0)
			FROM unnest($1::uuid[], $2::uuid[], $4::bigint[], $5::bigint[], $6::bigint[], $7::bigint[], $8::bigint[],
					$9::boolean[], $10::boolean[], $11::bigint[], $12::boolean[])
					AS c (original, copy, base, ends, newest, size, crc, txns, shared, compacted, was_live)
				JOIN remote_segment ON segment_id = original
			WHERE state = 1 OR state = 2 AND (shares IS NOT NULL OR NOT shared)
				OR `+isHeld+` AND claimed_until = 'infinity' AND (reason = $13 OR NOT was_live)
			FOR SHARE OF remote_segment
			ON CONFLICT (segment_id) DO UPDATE SET changed_at = clock_timestamp()
				WHERE remote_segment.state = excluded.state`,
			c.from, c.to, topic, c.bases, c.ends, c.newest, c.sizes, c.crcs, c.txns, c.shared, c.compacted, c.wasLive,
			metadata.ReasonCompacted)
		if err != nil {
			return err
		}
		if gone := int64(len(copies)) - tag.RowsAffected(); gone > 0 {
			return kafkaerr.New(kerr.KafkaStorageError, "%d of %d segments are gone from the bucket", gone, len(copies))
		}

		// A broker that deletes objects passes over those that are claimed. A hold that lasts
		// longer is not cut short. It becomes a claim, which ends at no whole second and counts for
		// all brokers.
		_, err = tx.Exec(ctx, `UPDATE remote_segment SET claimed_until = greatest(clock_timestamp() + $2::interval,
				nullif(claimed_until, 'infinity') + interval '1 microsecond')
			WHERE segment_id = ANY ($1) AND state = 2`, c.from, hold)
		return err
	})
}

// GiveUpCopies undoes KeepCopying for copies that share their objects, of which no topic was made:
// other copies may have their offsets.
func (s *Store) GiveUpCopies(ctx context.Context, copies []metadata.SegmentCopy) error {
	if len(copies) == 0 {
		return nil
	}
	return s.db.Update(ctx, db.TieringOp("give up copied segments"), func(ctx context.Context, tx pgx.Tx) error {
		edits := editsOf(copies, metadata.CauseAbandon, func(e *metadata.SegmentEdit, to *metadata.RemoteSegment) {
			e.Remove = append(e.Remove, to.ID)
		})
		_, err := manifest.ApplyEdits(ctx, s.db, tx, edits...)
		return err
	})
}

// copyColumns are copies as statements take them: an array for each column.
type copyColumns struct {
	from, to                         []uuid.UUID
	bases, ends, newest, sizes, crcs []int64
	compacted                        []int64
	txns, shared, wasLive            []bool
}

func columnsOf(copies []metadata.SegmentCopy) (c copyColumns) {
	for i := range copies {
		to := &copies[i].To
		c.from = append(c.from, copies[i].From.ID)
		c.to = append(c.to, to.ID)
		c.bases = append(c.bases, to.BaseOffset)
		c.ends = append(c.ends, to.EndOffset)
		c.newest = append(c.newest, to.MaxTimestamp)
		c.sizes = append(c.sizes, to.LogBytes)
		c.crcs = append(c.crcs, int64(to.LogCRC32C))
		c.txns = append(c.txns, to.HasTxnIndex)
		c.shared = append(c.shared, to.Shares != nil)
		c.compacted = append(c.compacted, to.CompactedTo)
		c.wasLive = append(c.wasLive, copies[i].From.State != metadata.SegmentDoomed)
	}
	return c
}

// RestoreRecords makes a topic of copied segments, whose objects are in the bucket. It has as many
// partitions as the topic of the originals, and keeps its records until it is deleted. It has the
// settings of that topic, but is not compacted, and uses the bucket.
//
// It fails with the errors of CreateTopics, with UNKNOWN_TOPIC_ID if the topic of the originals is
// gone, and with KAFKA_STORAGE_ERROR if a copy was given up (KeepCopying). Then nothing changes.
func (s *Store) RestoreRecords(ctx context.Context, name string, copies []metadata.SegmentCopy) error {
	return s.makeTopic(ctx, db.AdminOp("restore records"), name, copies,
		func(ctx context.Context, tx pgx.Tx, _, _ []*metadata.Partition) error {
			return adaptRestored(ctx, tx, copies[0].From.TopicPartition.TopicID, copies[0].To.TopicPartition.TopicID)
		})
}

// adaptRestored gives a topic of restored records its settings, as RestoreRecords says.
func adaptRestored(ctx context.Context, tx pgx.Tx, original, topic metadata.TopicID) error {
	// The topic needs a policy of its own, because the default of the cluster may be compact.
	_, err := tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value) VALUES ($1, 'cleanup.policy', 'delete')`,
		topic)
	if err != nil {
		return err
	}
	if err := copySettings(ctx, tx, original, topic); err != nil {
		return err
	}

	// Only the bucket has its records. A topic uses the bucket unless these settings forbid it.
	_, err = tx.Exec(ctx, `DELETE FROM topic_config
		WHERE topic_id = $1 AND name IN ('remote.storage.enable', 'remote.log.copy.disable')`, topic)
	return err
}

// makeTopic creates a topic and makes its copied segments live, in one transaction. The topic gets
// as many partitions as the original topic has, and retention without a limit.
//
// adapt runs before makeTopic inserts the partitions. It may change them, and the topic's settings.
// originals are the partitions of the original topic. They do not change before the commit.
func (s *Store) makeTopic(ctx context.Context, o db.Op, name string, copies []metadata.SegmentCopy,
	adapt func(ctx context.Context, tx pgx.Tx, partitions, originals []*metadata.Partition) error) error {
	if len(copies) == 0 {
		return errors.New("a topic cannot be made of no segments")
	}
	original := copies[0].From.TopicPartition.TopicID
	topic := copies[0].To.TopicPartition.TopicID

	return s.db.Change(ctx, o, func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		if err := endUnfinished(ctx, tx, copies); err != nil {
			return false, err
		}
		if err := topics.InsertFound(ctx, tx, topic, name); err != nil {
			return false, err
		}

		// A leader that raises a log start comes first, or waits until the topic is made.
		var originals []*metadata.Partition
		err = image.ReadPartitions(ctx, tx, `WHERE topic_id = $1 ORDER BY partition FOR SHARE`, []any{original},
			func(p *metadata.Partition) error { originals = append(originals, p); return nil })
		if err != nil {
			return false, err
		}
		if len(originals) == 0 {
			return false, topics.Unknown(metadata.TopicRef{ID: original})
		}

		partitions, err := partitionsOf(topic, originals, copies, brokers)
		if err == nil {
			err = adapt(ctx, tx, partitions, originals)
		}
		if err != nil {
			return false, err
		}
		if err := topics.InsertPartitions(ctx, tx, partitions); err != nil {
			return false, err
		}
		if err := topics.SavePartitionStates(ctx, tx, partitions); err != nil {
			return false, err
		}
		if err := setCompactedOffsets(ctx, tx, copies); err != nil {
			return false, err
		}
		if err := topics.NoteFirstEpochs(ctx, tx, topic); err != nil {
			return false, err
		}
		_, err = manifest.ApplyEdits(ctx, s.db, tx, editsOf(copies, metadata.CauseClone, addUnshared)...)
		return true, err
	})
}

// partitionsOf returns the partitions of a topic that is made of copied segments. Those that have
// any begin with what the bucket has.
func partitionsOf(topic metadata.TopicID, originals []*metadata.Partition, copies []metadata.SegmentCopy,
	brokers image.BrokersByID) ([]*metadata.Partition, error) {
	// The first replica of each partition is on a live broker.
	factor := len(originals[0].Replicas) - len(originals[0].Removing)
	assignment, err := metadata.Place(brokers, 0, len(originals), min(factor, len(brokers)), int(topic[0]))
	if err != nil {
		return nil, err
	}
	partitions, err := topics.NewPartitions(topic, 0, assignment, brokers)
	if err != nil {
		return nil, err
	}

	// The copies are in the order of offsets.
	for i := range copies {
		at := copies[i].To.TopicPartition.Partition
		p := partitions[at]
		if p.Recovery == metadata.Recovering {
			continue
		}

		// A log takes no leader epoch that is below those of its records.
		p.LeaderEpoch = originals[at].LeaderEpoch
		p.LogStartOffset = copies[i].To.BaseOffset
		partitions[at] = metadata.WithoutDisks(p)
	}
	return partitions, nil
}

// keepUnfinished keeps the live segments of a topic that does not exist yet for the time of hold.
// It counts as a deleted one that has no name and no partitions, and that nobody can restore.
//
// Many call it for one topic at a time. So none of them locks its row without need.
func keepUnfinished(ctx context.Context, tx pgx.Tx, topic metadata.TopicID, hold time.Duration) error {
	_, err := tx.Exec(ctx, `INSERT INTO kept_topic (topic_id, name, ends_at, configs, partitions)
		VALUES ($1, '', clock_timestamp() + $2::interval, '{}', '[]') ON CONFLICT DO NOTHING`, topic, hold)
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `UPDATE kept_topic SET ends_at = clock_timestamp() + $2::interval
		WHERE topic_id = $1 AND ends_at < clock_timestamp() + $2::interval / 2`, topic, hold)
	return err
}

// endUnfinished undoes keepUnfinished for the topic that is made of copies. It fails if some of its
// segments were given up, also if KeepCopying came again later.
func endUnfinished(ctx context.Context, tx pgx.Tx, copies []metadata.SegmentCopy) error {
	var shared []uuid.UUID
	for i := range copies {
		if copies[i].To.Shares != nil {
			shared = append(shared, copies[i].To.ID)
		}
	}
	if len(shared) == 0 {
		return nil
	}

	// The topic is among the deleted ones until all that it had then is doomed. That includes the
	// first copy of a partition, which is announced before the others.
	tag, err := tx.Exec(ctx, `DELETE FROM kept_topic WHERE topic_id = $1
		AND NOT EXISTS (SELECT FROM deleted_topic WHERE topic_id = $1)
		AND (SELECT count(*) FROM remote_segment WHERE segment_id = ANY ($2) AND state = 1) = cardinality($2)`,
		copies[0].To.TopicPartition.TopicID, shared)
	if err == nil && tag.RowsAffected() == 0 {
		return kafkaerr.New(kerr.KafkaStorageError, "the copied segments were given up")
	}
	return err
}

// editsOf returns an edit for each partition of copies. enter enters a copy in its edit.
func editsOf(copies []metadata.SegmentCopy, cause metadata.Cause,
	enter func(e *metadata.SegmentEdit, to *metadata.RemoteSegment)) (edits []metadata.SegmentEdit) {
	for i := range copies {
		to := &copies[i].To
		if n := len(edits); n == 0 || edits[n-1].Partition != to.TopicPartition {
			edits = append(edits, manifest.UnfencedEdit(to.TopicPartition, cause))
		}
		enter(&edits[len(edits)-1], to)
	}
	return edits
}

// addUnshared has e add a copy that has objects of its own. The others are live since KeepCopying.
func addUnshared(e *metadata.SegmentEdit, to *metadata.RemoteSegment) {
	if to.Shares == nil {
		e.Add = append(e.Add, *to)
	}
}
