package postgres

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// What follows mends a database that was made from a copy, before any broker uses it. Nothing of it
// raises meta_version: nobody follows that yet.

// beginRestore makes the database no broker's until EndRestore. Its history is another one from
// then on, also in the server that had the lost database. So brokers compare it with what they
// remember, and all epochs rise, before anything is decided
// (docs/design/0007-forgetful-postgres.md). mark is unfinishedRestore or unfinishedJoin.
func beginRestore(ctx context.Context, tx pgx.Tx, mark uuid.UUID) error {
	if _, err := tx.Exec(ctx, `UPDATE cluster SET restore_id = $1`, mark); err != nil {
		return err
	}

	// A segment that was doomed with its topic has changed when the topic was deleted, and a copy
	// of what has changed lately may lack that.
	_, err := tx.Exec(ctx, `INSERT INTO deleted_topic (topic_id) SELECT DISTINCT topic_id FROM remote_segment s
		WHERE state = 1 AND NOT EXISTS (SELECT FROM topic t WHERE t.topic_id = s.topic_id)
			AND NOT EXISTS (SELECT FROM kept_topic k WHERE k.topic_id = s.topic_id) ON CONFLICT DO NOTHING`)
	if err != nil {
		return err
	}

	// No server writes a history of this name, so the brokers hold a hearing first. The copy has an
	// earlier one, which may have been about this very server, and does not count.
	_, err = tx.Exec(ctx, `UPDATE history SET server = 'restored from the bucket', opened = ''`)
	return err
}

// updateLong runs f in one transaction, in which each statement may take as long as it needs: it
// may change all partitions of a cluster, or all offsets of its groups.
func (s *Store) updateLong(ctx context.Context, o op, f func(tx pgx.Tx) error) error {
	conn, tx, err := s.beginLong(ctx, pgx.TxOptions{})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	if err := f(tx); err != nil {
		return o.wrap(err)
	}
	return o.wrap(tx.Commit(ctx))
}

// EndRestore notes that restore id has made this database. Brokers may use it from then on.
//
// If the server does not tell its history, they hold no hearing. So a new history begins here, and
// each broker is heard as one that comes late: in the old epochs, logs have records that the
// database does not know of.
func (s *Store) EndRestore(ctx context.Context, id uuid.UUID) error {
	return s.update(ctx, adminOp("end the restore"), func(ctx context.Context, tx pgx.Tx) error {
		// A backup has rows, and no constraints.
		im, err := lockLevel(ctx, tx)
		if err == nil && len(im.Brokers) > 0 {
			err = refuseReleasedBrokers(ctx, tx, im, im.FeatureLevel())
		}
		if err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `UPDATE cluster SET restore_id = $1`, id); err != nil {
			return err
		}

		r, err := readRecord(ctx, tx)
		if err != nil || r.server != "" || r.settled == "" {
			return err
		}
		return beginHistory(ctx, tx, r)
	})
}

// beginHistory settles a new history without a hearing.
func beginHistory(ctx context.Context, tx pgx.Tx, r record) error {
	r, err := openHearing(ctx, tx, r)
	if err == nil {
		err = r.save(ctx, tx)
	}
	if err != nil {
		return err
	}
	return r.settleHistory(ctx, tx)
}

// EachSegment calls f for every row of the manifest. objects is the id in the keys of the segment's
// objects, which another segment has if both share them. There may be millions of rows, which take
// longer than a broker's statement may.
func (s *Store) EachSegment(ctx context.Context, f func(id, objects uuid.UUID, state metadata.SegmentState)) error {
	conn, tx, err := s.beginLong(ctx, oneMoment)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	rows, err := tx.Query(ctx, `SELECT segment_id, coalesce(shares, segment_id), state FROM remote_segment`)
	if err != nil {
		return err
	}

	var id, objects uuid.UUID
	var state metadata.SegmentState
	_, err = pgx.ForEachRow(rows, []any{&id, &objects, &state}, func() error { f(id, objects, state); return nil })
	return err
}

// SegmentsByID returns the rows of those of ids that the manifest has, in any order.
func (s *Store) SegmentsByID(ctx context.Context, ids []uuid.UUID) (out []metadata.RemoteSegment, err error) {
	err = s.update(ctx, segmentOp("find segments"), func(ctx context.Context, tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `SELECT `+segmentColumns+` FROM remote_segment WHERE segment_id = ANY ($1)`, ids)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, scanSegment)
		return err
	})
	return out, err
}

// Adopt makes a segment live that was uploaded after the copy was made. Live segments make room for
// it if it has all that they have and more, as one does into which they were merged.
//
// It returns false if the partition does not exist, if the log begins behind the segment, if live
// segments have all of its offsets, or if one of them reaches beyond it or is of a later leader.
func (s *Store) Adopt(ctx context.Context, seg metadata.RemoteSegment) (adopted bool, err error) {
	err = s.update(ctx, segmentOp("adopt a segment"), func(ctx context.Context, tx pgx.Tx) error {
		adopted = false
		room, err := makeRoom(ctx, tx, seg)
		if err != nil || !room {
			return err
		}
		if adopted, err = adopt(ctx, tx, seg); err == nil && !adopted {
			return errRollback
		}
		return err
	})

	// A constraint of the table refuses live segments that overlap.
	if sqlState(err) == exclusionViolation {
		return false, nil
	}
	return adopted, err
}

// makeRoom dooms the live segments that overlap seg. It returns true if none is in seg's way any
// more, also if there was none.
//
// It changes nothing and returns false if one of them has to stay. Such a segment reaches beyond
// seg, is of a later leader epoch, or belongs to the copy of a compacted log. It does the same if
// those segments have all offsets of seg from the log start on: then seg adds nothing.
func makeRoom(ctx context.Context, tx pgx.Tx, seg metadata.RemoteSegment) (bool, error) {
	tp := seg.TopicPartition
	rows, err := tx.Query(ctx, `SELECT `+segmentColumns+` FROM remote_segment
		WHERE topic_id = $1 AND partition = $2 AND state = 1 AND end_offset > $3 AND base_offset < $4`,
		tp.TopicID, tp.Partition, seg.BaseOffset, seg.EndOffset)
	if err != nil {
		return false, err
	}
	live, err := pgx.CollectRows(rows, scanSegment)
	if err != nil || len(live) == 0 {
		return err == nil, err
	}

	ids := make([]uuid.UUID, len(live))
	for i, was := range live {
		if was.BaseOffset < seg.BaseOffset || was.EndOffset > seg.EndOffset || was.LeaderEpoch > seg.LeaderEpoch ||
			was.Reason == metadata.CopyOfCompacted {
			return false, nil
		}
		ids[i] = was.ID
	}

	var logStart int64
	err = tx.QueryRow(ctx, `SELECT log_start_offset FROM partition WHERE topic_id = $1 AND partition = $2`,
		tp.TopicID, tp.Partition).Scan(&logStart)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if _, missing := firstUncovered([]metadata.RemoteSegment{seg}, live, logStart); !missing {
		return false, nil
	}

	_, err = tx.Exec(ctx, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(), reason = $2
		WHERE segment_id = ANY ($1)`, ids, metadata.ReasonMerged)
	return err == nil, err
}

// adopt is the statement of Adopt.
func adopt(ctx context.Context, tx pgx.Tx, seg metadata.RemoteSegment) (adopted bool, err error) {
	tp := seg.TopicPartition
	tag, err := tx.Exec(ctx, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
			leader_epoch, state, max_timestamp, log_bytes, idx_bytes, log_crc32c, has_txn_index, uploader, reason)
		SELECT $1, topic_id, partition, $4, $5, $6, 1, $7, $8, $9, $10, $11, -1, $12
		FROM partition WHERE topic_id = $2 AND partition = $3 AND log_start_offset < $5
		ON CONFLICT (segment_id) DO UPDATE SET state = 1, changed_at = clock_timestamp(), max_timestamp = $7,
			log_bytes = $8, idx_bytes = $9, log_crc32c = $10, has_txn_index = $11
			WHERE remote_segment.state = 0`,
		seg.ID, tp.TopicID, tp.Partition, seg.BaseOffset, seg.EndOffset, seg.LeaderEpoch, seg.MaxTimestamp,
		seg.LogBytes, seg.IdxBytes, int64(seg.LogCRC32C), seg.HasTxnIndex, seg.Reason)
	return tag.RowsAffected() > 0, err
}

// AdoptCopy makes the copy of a compacted log live that was made after the copy of the database, in
// one transaction: the segments segs, of one partition, which the database does not know. all are
// the ids of all segments that belong to the copy. Other live segments make room for them.
//
// It changes nothing and returns false if the partition does not exist, if the log begins behind
// the copy, or if another live segment reaches further than the copy does.
func (s *Store) AdoptCopy(ctx context.Context, all []uuid.UUID, segs []metadata.RemoteSegment) (adopted bool,
	err error) {
	tp := segs[0].TopicPartition
	end := int64(0)
	for i := range segs {
		end = max(end, segs[i].EndOffset)
	}

	err = s.update(ctx, segmentOp("adopt the copy of a compacted log"), func(ctx context.Context, tx pgx.Tx) error {
		adopted = false
		var further bool
		err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM remote_segment WHERE topic_id = $1 AND partition = $2
			AND state = 1 AND end_offset > $3 AND segment_id <> ALL ($4))`,
			tp.TopicID, tp.Partition, end, all).Scan(&further)
		if err != nil || further {
			return err
		}

		_, err = tx.Exec(ctx, `UPDATE remote_segment SET state = 2, changed_at = clock_timestamp(), reason = $5
			WHERE topic_id = $1 AND partition = $2 AND state = 1 AND base_offset < $3 AND segment_id <> ALL ($4)`,
			tp.TopicID, tp.Partition, end, all, metadata.ReasonNewCopy)
		if err == nil {
			err = s.endRemovedCopy(ctx, tx, tp, "", metadata.OfCompacted)
		}
		if err != nil {
			return err
		}

		// Those that end below the log start are not needed.
		for i := range segs {
			live, err := adopt(ctx, tx, segs[i])
			if err != nil {
				return err
			}
			adopted = adopted || live
		}
		if !adopted {
			return errRollback
		}
		return nil
	})
	if sqlState(err) == exclusionViolation {
		return false, nil
	}
	return adopted && err == nil, err
}

// AdoptPartitions gives a topic n partitions, of which the bucket has segments: they were created
// after the copy was made. If there is no such topic, it creates that, too, with the name that the
// segments say. Its configuration is not known, so nothing of it is deleted for its age or size.
//
// A broker that remembers such a partition knows more: its memory is of a later partition epoch.
//
// It returns false if there is nothing to create, if the segments are another cluster's, if the
// topic was deleted before the copy was made, or if another topic has its name.
func (s *Store) AdoptPartitions(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string,
	n int) (adopted bool, err error) {
	err = s.update(ctx, adminOp("adopt partitions"), func(ctx context.Context, tx pgx.Tx) error {
		brokers, err := readBrokers(ctx, tx, ``)
		if err != nil {
			return err
		}
		for _, b := range brokers { // it is not known yet which of them live
			b.Fenced = false
			b.InShutdown = false
		}

		// A topic without partitions gets the most frequent factor, or 3 if there is none.
		var ours, exists, deleted bool
		var from, factor int
		err = tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM cluster WHERE cluster_id = $2),
				EXISTS (SELECT FROM topic WHERE topic_id = $1),
				EXISTS (SELECT FROM remote_segment WHERE topic_id = $1)
					OR EXISTS (SELECT FROM deleted_topic WHERE topic_id = $1)
					OR EXISTS (SELECT FROM kept_topic WHERE topic_id = $1),
				(SELECT count(*) FROM partition WHERE topic_id = $1),
				coalesce((SELECT cardinality(replicas) - cardinality(removing) FROM partition
						WHERE topic_id = $1 AND partition = 0),
					(SELECT mode() WITHIN GROUP (ORDER BY cardinality(replicas)) FROM partition), 3)`, topic, cluster).
			Scan(&ours, &exists, &deleted, &from, &factor)
		if err != nil || !ours || !exists && deleted || from >= n {
			return err
		}

		assignment, err := metadata.Place(brokers, from, n-from, min(factor, len(brokers)), 0)
		if err == nil && !exists {
			err = insertFoundTopic(ctx, tx, topic, name)
		}

		// A Kafka error is about this topic alone, as when another one has its name.
		var refused *kerr.Error
		if errors.As(err, &refused) {
			return nil
		}
		if err != nil {
			return err
		}

		// No disk has these logs. So the first replica begins with what the bucket has.
		partitions := make([]*metadata.Partition, len(assignment))
		for i, replicas := range assignment {
			partitions[i] = metadata.WithoutDisks(&metadata.Partition{
				TopicPartition: metadata.TopicPartition{TopicID: topic, Partition: int32(from + i)},
				PartitionEpoch: -2, // -1 then: brokers begin with 0
				Replicas:       replicas,
				Dirs:           make([]metadata.DirID, len(replicas)),
			})
		}
		adopted = true
		if err := insertPartitions(ctx, tx, partitions); err != nil {
			return err
		}

		// insertPartitions writes no epochs, nor that the log has to be rebuilt.
		return savePartitions(ctx, tx, partitions)
	})
	return adopted && err == nil, err
}

func insertFoundTopic(ctx context.Context, tx pgx.Tx, id metadata.TopicID, name string) error {
	if err := insertTopic(ctx, tx, id, name); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value)
		VALUES ($1, 'retention.ms', '-1'), ($1, 'retention.bytes', '-1')`, id)
	return err
}

// Forget notes that objects of live segments are not in the bucket any more.
func (s *Store) Forget(ctx context.Context, ids []uuid.UUID) error {
	return s.update(ctx, segmentOp("forget segments"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE remote_segment SET state = 3, changed_at = clock_timestamp(),
				reason = 'not in the bucket when the metadata was restored'
			WHERE segment_id = ANY ($1) AND state = 1`, ids)
		return err
	})
}

// ForgetShared is for segments ids whose objects are not in the bucket any more. Those that share
// them share live ones with the same bytes instead. Live segments for which there are none are
// forgotten, and returned.
func (s *Store) ForgetShared(ctx context.Context, ids []uuid.UUID) (forgotten []uuid.UUID, err error) {
	err = s.update(ctx, segmentOp("forget shared objects"), func(ctx context.Context, tx pgx.Tx) error {
		if err := shareInstead(ctx, tx, ids); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `UPDATE remote_segment SET state = 3, changed_at = clock_timestamp(),
				reason = 'not in the bucket when the metadata was restored'
			WHERE shares = ANY ($1) AND state = 1 RETURNING segment_id`, ids)
		if err != nil {
			return err
		}
		if forgotten, err = pgx.CollectRows(rows, pgx.RowTo[uuid.UUID]); err != nil {
			return err
		}

		// A doomed segment may still name them. The ledger could not forget them then.
		_, err = tx.Exec(ctx, `UPDATE remote_segment SET shares = NULL WHERE shares = ANY ($1)`, ids)
		return err
	})
	return forgotten, err
}

// GiveUpDisks has every partition begin anew from the bucket: no broker has its logs any more. See
// metadata.WithoutDisks.
func (s *Store) GiveUpDisks(ctx context.Context) error {
	return s.updateLong(ctx, adminOp("give up the disks"), func(tx pgx.Tx) error {
		partitions, err := lockPartitions(ctx, tx, ``)
		if err != nil {
			return err
		}
		for i, p := range partitions {
			partitions[i] = metadata.WithoutDisks(p)
		}
		if err := savePartitions(ctx, tx, partitions); err != nil {
			return err
		}

		// Nobody waits for the ends of sessions that the brokers had with these disks. What a
		// transaction wrote that was open is lost with them: its offsets must not count if it is
		// committed now.
		for _, end := range []string{`DELETE FROM txn_offset`, `UPDATE broker SET fenced = true`, `UPDATE broker_lease
			SET expires_at = '-infinity', extended_to = '-infinity', heard_at = '-infinity'`} {
			if _, err := tx.Exec(ctx, end); err != nil {
				return err
			}
		}

		// No broker remembers more than the bucket has. So there is no hearing, only new epochs.
		r, err := readRecord(ctx, tx)
		if err != nil {
			return err
		}
		return beginHistory(ctx, tx, r)
	})
}

// A SetBack is a committed offset of a group that was beyond the end of what is left of the log.
type SetBack struct {
	Group     string
	Topic     string
	Partition int32
	From, To  int64
}

// SetBackOffsets has groups go on from the end of what the bucket has, where they had read more.
// Their clients would find no such offset, and begin anew or leave records out.
func (s *Store) SetBackOffsets(ctx context.Context) (all []SetBack, err error) {
	err = s.updateLong(ctx, adminOp("set offsets back"), func(tx pgx.Tx) error {
		rows, err := tx.Query(ctx, `WITH log AS (
				SELECT topic_id, partition, greatest(log_start_offset, (SELECT max(end_offset) FROM remote_segment s
					WHERE s.topic_id = p.topic_id AND s.partition = p.partition AND state = 1)) AS ends
				FROM partition p),
			beyond AS (SELECT group_id, topic_id, partition, off, ends FROM grp_offset JOIN log USING (topic_id, partition)
				WHERE off > ends FOR UPDATE OF grp_offset),
			mended AS (UPDATE grp_offset o SET off = ends, leader_epoch = -1 FROM beyond b
				WHERE o.group_id = b.group_id AND o.topic_id = b.topic_id AND o.partition = b.partition)
			SELECT group_id, name, partition, off, ends FROM beyond JOIN topic USING (topic_id)
			ORDER BY group_id, name, partition`)
		if err != nil {
			return err
		}

		all, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (b SetBack, err error) {
			var group []byte
			err = row.Scan(&group, &b.Topic, &b.Partition, &b.From, &b.To)
			b.Group = string(group)
			return b, err
		})
		return err
	})
	return all, err
}
