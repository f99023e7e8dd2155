package topics

import (
	"context"
	"fmt"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/cluster"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/schema"
	"varve/metadata"
)

// An archived topic is a deleted one without replicas: kept_topic has its partitions and settings
// as JSON, and brokers keep its logs closed for as long as they have room. Both releases delete
// topics so, or know nothing of them. This version archives a topic if a registered broker cannot
// hide it, if a full disk needs its logs, if an operator deletes its hidden name, and at its end.

// PutAwayErased archives the hidden topics that cannot be restored any more, unless keys are being
// erased in them. Anybody may call it at any time.
func (s *Store) PutAwayErased(ctx context.Context) error {
	return s.archiveIdle(ctx, `NOT (`+canBeRestored+`)`)
}

// ArchiveTopics archives those of the topics ids that are hidden, unless keys are being erased in
// them. Brokers may then drop their logs.
func (s *Store) ArchiveTopics(ctx context.Context, ids []metadata.TopicID) error {
	return s.archiveIdle(ctx, `topic_id = ANY ($1)`, ids)
}

// archiveIdle archives the hidden topics without an open erasure for whose row k of kept_topic a
// condition holds.
func (s *Store) archiveIdle(ctx context.Context, condition string, args ...any) error {
	return s.db.Change(ctx, db.AdminOp("archive deleted topics"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// The lock is a statement of its own, so that the next one sees an erasure that was just
		// asked for.
		locked, err := db.CollectIDs(ctx, tx, `SELECT topic_id FROM kept_topic AS k JOIN topic AS t USING (topic_id)
			WHERE `+schema.IsHidden+` AND `+condition+` ORDER BY topic_id FOR UPDATE OF k SKIP LOCKED`, args...)
		if err != nil || len(locked) == 0 {
			return false, err
		}
		idle, err := db.CollectIDs(ctx, tx, `SELECT unnest($1::uuid[])
			EXCEPT SELECT topic_id FROM erasure WHERE done_at IS NULL`, locked)
		if err != nil {
			return false, err
		}
		return archive(ctx, tx, idle)
	})
}

// archive archives those of the topics ids that are hidden, and reports whether there were any.
func archive(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID) (bool, error) {
	kept, err := db.CollectIDs(ctx, tx, `SELECT topic_id FROM kept_topic WHERE topic_id = ANY ($1)
		ORDER BY topic_id FOR UPDATE`, ids)
	if err != nil || len(kept) == 0 {
		return false, err
	}
	hidden, err := db.CollectIDs(ctx, tx,
		`SELECT topic_id FROM topic AS t WHERE topic_id = ANY ($1) AND `+schema.IsHidden+`
		ORDER BY topic_id FOR UPDATE`, kept)
	if err != nil || len(hidden) == 0 {
		return false, err
	}

	var b pgx.Batch
	queueTopicLocks(&b, hidden)
	b.Queue(`UPDATE kept_topic AS k
		SET partitions = (SELECT coalesce(jsonb_agg(to_jsonb(p)), '[]') FROM partition AS p
			WHERE p.topic_id = k.topic_id)
		WHERE topic_id = ANY ($1)`, hidden)
	queueKeepOffsets(&b, hidden)
	b.Queue(`DELETE FROM topic WHERE topic_id = ANY ($1)`, hidden)
	return true, tx.SendBatch(ctx, &b).Close()
}

// UnarchiveTopics makes hidden topics of the archived ones that can be restored, so that a restore
// reaches them, and returns their ids. It does nothing if a registered broker would show them to
// clients. No broker may use the database yet.
func (s *Store) UnarchiveTopics(ctx context.Context) (ids []metadata.TopicID, err error) {
	err = s.db.UpdateLong(ctx, db.AdminOp("unarchive deleted topics"), func(tx pgx.Tx) error {
		if _, understood, err := hiddenPrefix(ctx, tx); err != nil || !understood {
			return err
		}
		ids, err = db.CollectIDs(ctx, tx,
			`SELECT topic_id FROM kept_topic EXCEPT SELECT topic_id FROM topic ORDER BY 1`)
		for _, id := range ids {
			if err == nil {
				_, err = LockHidden(ctx, s.db, tx, id)
			}
		}
		return err
	})
	return ids, err
}

// RearchiveTopics undoes UnarchiveTopics, for brokers that may remember later states of these topics:
// their epochs must not compete with those that unarchiving has made up.
func (s *Store) RearchiveTopics(ctx context.Context, ids []metadata.TopicID) error {
	return s.db.UpdateLong(ctx, db.AdminOp("archive deleted topics"), func(tx pgx.Tx) error {
		_, err := archive(ctx, tx, ids)
		return err
	})
}

// unarchive makes a hidden topic of an archived one, whose row in kept_topic is locked.
func unarchive(ctx context.Context, pg *db.DB, tx pgx.Tx, id metadata.TopicID, brokers image.BrokersByID) error {
	prefix, _, err := hiddenPrefix(ctx, tx)
	if err == nil {
		err = Insert(ctx, tx, id, prefix+id.String())
	}
	if err == nil {
		err = putBackPartitions(ctx, tx, id)
	}
	if err == nil {
		err = BeginFirstEpochs(ctx, tx, id) // those that it had were not archived
	}
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value)
		SELECT topic_id, key, value FROM kept_topic, jsonb_each_text(configs) WHERE topic_id = $1`, id)
	if err != nil {
		return err
	}
	return takeFromAbsent(ctx, pg, tx, id, brokers)
}

// putBackPartitions inserts the partitions of a kept topic, without leaders and in later epochs
// than they had. The database may have lost the latest ones before the topic was deleted, and logs
// may have them. The bucket is not in sync: the sweeper may have deleted their tails.
func putBackPartitions(ctx context.Context, tx pgx.Tx, id uuid.UUID) error {
	// The table may have got columns since the topic was deleted. They have their defaults then, so
	// only those are named that were there. Which transaction has changed a row is another one now.
	var columns []string
	err := tx.QueryRow(ctx, `SELECT array_agg(quote_ident(key))
		FROM kept_topic, jsonb_object_keys(partitions -> 0) AS key
		WHERE topic_id = $1 AND key <> 'changed'`, id).Scan(&columns)
	if err != nil {
		return err
	}

	_, err = tx.Exec(ctx, fmt.Sprintf(`INSERT INTO partition (%s) SELECT r.%s
		FROM kept_topic AS k CROSS JOIN jsonb_array_elements(k.partitions) AS p
			CROSS JOIN jsonb_populate_record(NULL::partition, p || jsonb_build_object('leader', -1,
				'bucket_in_sync', false,
				'leader_epoch', (p ->> 'leader_epoch')::int + $2,
				'partition_epoch', (p ->> 'partition_epoch')::int + $2)) AS r
		WHERE k.topic_id = $1`, strings.Join(columns, ", "), strings.Join(columns, ", r.")), id, metadata.EpochGap)
	return err
}

// takeFromAbsent has a restored topic do without brokers that are away now. Of those that were
// removed, or lost their disks, nobody has told its partitions while it was deleted.
func takeFromAbsent(ctx context.Context, pg *db.DB, tx pgx.Tx, id uuid.UUID, brokers image.BrokersByID) error {
	rows, err := tx.Query(ctx, `SELECT DISTINCT unnest(replicas) FROM partition WHERE topic_id = $1`, id)
	if err != nil {
		return err
	}
	replicas, err := pgx.CollectRows(rows, pgx.RowTo[metadata.BrokerID])
	if err != nil {
		return err
	}

	for _, replica := range replicas {
		partitions, err := image.LockPartitions(ctx, tx, `WHERE topic_id = $1 AND replicas @> ARRAY[$2::int]`, id,
			replica)
		if err != nil {
			return err
		}
		if brokers[replica] == nil {
			err = replaceRemoved(ctx, tx, partitions, replica, brokers)
		} else {
			err = cluster.TakeAway(ctx, pg, tx, partitions, replica, brokers, cluster.CleanEnd)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceRemoved gives the replicas of a broker that was unregistered to others. It keeps those that
// an operator has to decide about: another replica may have more than the bucket, but not all.
func replaceRemoved(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition, id metadata.BrokerID,
	brokers image.BrokersByID) error {
	var changed []*metadata.Partition
	for i, p := range partitions {
		spare := metadata.SpareBroker(p, brokers, i)
		if cluster.InSyncBeside(p, id) || len(p.Replicas) == 1 && spare != metadata.NoBroker {
			changed = append(changed, metadata.ReplaceReplica(p, id, spare))
		}
	}
	return image.SavePartitions(ctx, tx, changed)
}
