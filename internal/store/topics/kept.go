package topics

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/losses"
	"varve/internal/store/schema"
	"varve/internal/store/shares"
	"varve/metadata"
)

// A KeptTopic was deleted, and can be restored until EndsAt.
type KeptTopic struct {
	ID                metadata.TopicID
	Name              string
	DeletedAt, EndsAt time.Time
	Partitions        int
	Groups            int   // that had committed offsets
	Bytes             int64 // of its objects in the bucket
}

// canBeRestored holds for a row k of kept_topic that is a deleted topic whose time is not over. A
// row without partitions is a topic under construction.
const canBeRestored = schema.IsKept + ` AND k.partitions <> '[]'`

// Keep notes until when topics can be restored that are about to be hidden or archived, and
// takes their offsets from the groups. Their live segments stay live.
func Keep(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID, keep time.Duration) error {
	var b pgx.Batch
	// A topic may be kept already if Postgres has forgotten that it was restored.
	b.Queue(`DELETE FROM kept_topic WHERE topic_id = ANY ($1)`, ids)
	b.Queue(`INSERT INTO kept_topic (topic_id, name, ends_at, configs, partitions)
		SELECT topic_id, name, clock_timestamp() + $2::interval,
			(SELECT coalesce(jsonb_object_agg(c.name, c.value), '{}') FROM topic_config AS c WHERE c.topic_id = t.topic_id),
			(SELECT coalesce(jsonb_agg(to_jsonb(p)), '[]') FROM partition AS p WHERE p.topic_id = t.topic_id)
		FROM topic AS t WHERE topic_id = ANY ($1)`, ids, keep)
	queueKeepOffsets(&b, ids)
	return tx.SendBatch(ctx, &b).Close()
}

// queueKeepOffsets has b move the offsets of kept topics from grp_offset to kept_offset. A hidden
// topic gets some there when a transaction is committed that had sent them before the deletion.
func queueKeepOffsets(b *pgx.Batch, ids []metadata.TopicID) {
	// One statement for the offsets of many topics might take longer than a statement may.
	for _, id := range ids {
		b.Queue(`WITH moved AS (DELETE FROM grp_offset
				WHERE topic_id = $1 AND EXISTS (SELECT FROM kept_topic WHERE topic_id = $1) RETURNING *)
			INSERT INTO kept_offset (topic_id, partition, group_id, shard, off, leader_epoch, metadata)
			SELECT topic_id, partition, group_id, shard, off, leader_epoch, metadata
			FROM moved JOIN grp USING (group_id)
			ON CONFLICT (topic_id, partition, group_id) DO UPDATE
			SET off = excluded.off, leader_epoch = excluded.leader_epoch, metadata = excluded.metadata`, id)
	}
}

// EndKept lets go of deleted topics that can no longer be restored: their segments are doomed next.
// It waits for nobody who restores one, and passes over hidden ones: see PutAwayErased.
//
// If Postgres has forgotten that a topic was restored, and brokers have remembered it, the topic
// exists although it is among the deleted ones.
func EndKept(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `WITH ended AS (DELETE FROM kept_topic WHERE topic_id IN (
				SELECT topic_id FROM kept_topic AS k WHERE NOT `+schema.IsKept+`
					AND NOT EXISTS (SELECT FROM topic AS t WHERE t.topic_id = k.topic_id AND `+schema.IsHidden+`)
				FOR UPDATE SKIP LOCKED)
			RETURNING topic_id)
		INSERT INTO deleted_topic (topic_id) SELECT topic_id FROM ended
		WHERE NOT EXISTS (SELECT FROM topic WHERE topic.topic_id = ended.topic_id) ON CONFLICT DO NOTHING`)
	if err != nil {
		return err
	}
	if err := losses.Purge(ctx, tx); err != nil {
		return err
	}
	return shares.Purge(ctx, tx)
}

// KeptTopics lists the deleted topics that can be restored, the newest deletion first.
func (s *Store) KeptTopics(ctx context.Context) ([]KeptTopic, error) {
	var out []KeptTopic
	err := s.db.Query(ctx, db.AdminOp("list deleted topics"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, name, deleted_at, ends_at, jsonb_array_length(partitions),
				(SELECT count(*) FROM (SELECT group_id FROM kept_offset WHERE topic_id = k.topic_id
					UNION SELECT group_id FROM share_partition WHERE topic_id = k.topic_id) AS o),
				(SELECT coalesce(sum(stored_bytes + idx_bytes), 0)::bigint FROM segment_total AS s
					WHERE s.topic_id = k.topic_id AND partition >= 0 AND state = 1 AND NOT shared)
			FROM kept_topic AS k WHERE `+canBeRestored+` ORDER BY deleted_at DESC`)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[KeptTopic])
		return err
	})
	return out, err
}

// MayLackMarkers reports whether the topic that RestoreTopic would bring back is archived, in a cluster
// that has transactions.
func (s *Store) MayLackMarkers(ctx context.Context, name string) (may bool, err error) {
	err = s.db.Query(ctx, db.AdminOp("ask for an archived topic"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM txn)
			AND coalesce((SELECT topic_id NOT IN (SELECT topic_id FROM topic)
			FROM kept_topic AS k WHERE name = $1 AND `+canBeRestored+` ORDER BY deleted_at DESC LIMIT 1), false)`,
			name).Scan(&may)
	})
	return may, err
}

// NeededTopics returns those of ids whose topics exist, or can be restored. Brokers may remove
// their logs of the others. It fails while the database may lack commits.
//
// It also lets go of topics whose time is over: in a cluster without a bucket nobody else does.
func (s *Store) NeededTopics(ctx context.Context, ids []metadata.TopicID) ([]metadata.TopicID, error) {
	if err := s.PutAwayErased(ctx); err != nil {
		return nil, err
	}
	var needed []metadata.TopicID
	err := s.db.Update(ctx, db.BrokerOp("ask for deleted topics"), func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, schema.AskHistory); err != nil {
			return err
		}
		if err := EndKept(ctx, tx); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `SELECT id FROM unnest($1::uuid[]) AS u (id)
			WHERE id IN (SELECT topic_id FROM topic) OR id IN (SELECT topic_id FROM kept_topic)`, ids)
		if err != nil {
			return err
		}
		needed, err = pgx.CollectRows(rows, pgx.RowTo[metadata.TopicID])
		return err
	})
	return needed, err
}

// RestoreTopic undoes the last deletion of a topic: its records, settings, partitions and the
// offsets of its groups. as is its new name, empty: the one that it had. An erasure that is
// under way in it goes on.
//
// It fails with UNKNOWN_TOPIC_OR_PARTITION if no topic of the name can be restored, and if another
// topic has the name with the errors of CreateTopics.
func (s *Store) RestoreTopic(ctx context.Context, name, as string) error {
	return s.RestoreTopicIf(ctx, name, as, func(metadata.TopicID, []string) error { return nil })
}

// RestoreTopicIf is RestoreTopic, unless allow returns an error. allow gets the topic that would
// come back, and the groups that have offsets in it. It must not wait.
func (s *Store) RestoreTopicIf(ctx context.Context, name, as string,
	allow func(topic metadata.TopicID, groups []string) error) error {
	if as == "" {
		as = name
	}
	return s.db.Change(ctx, db.AdminOp("restore a topic"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		if _, err := image.ReadBrokers(ctx, tx, `FOR SHARE`); err != nil { // they come first in the order of locks
			return false, err
		}
		var id metadata.TopicID
		err := tx.QueryRow(ctx, `SELECT topic_id FROM kept_topic AS k WHERE name = $1 AND `+canBeRestored+`
			ORDER BY deleted_at DESC LIMIT 1 FOR UPDATE`, name).Scan(&id)
		if errors.Is(err, pgx.ErrNoRows) {
			return false, kafkaerr.New(kerr.UnknownTopicOrPartition, "no deleted topic %q can be restored", name)
		}
		if err != nil {
			return false, err
		}

		groups, err := keptGroups(ctx, tx, id)
		if err != nil {
			return false, err
		}
		if err := allow(id, groups); err != nil {
			return false, err
		}

		if _, err := LockHidden(ctx, s.db, tx, id); err != nil {
			return false, err
		}
		if err := Rename(ctx, tx, id, as); err != nil {
			return false, err
		}
		if err := forgetSequencesIfRenamed(ctx, tx, id, as); err != nil {
			return false, err
		}
		return true, putBackOffsets(ctx, tx, id)
	})
}

// AdoptUndeletion gives a hidden topic the name under which it was restored after the copy of the
// database was made. No broker may use the database yet. It fails as CreateTopics does if the name is
// taken.
func (s *Store) AdoptUndeletion(ctx context.Context, id metadata.TopicID, name string) error {
	return s.db.Update(ctx, db.AdminOp("adopt an undeletion"), func(ctx context.Context, tx pgx.Tx) error {
		if err := Rename(ctx, tx, id, name); err != nil {
			return err
		}
		return putBackOffsets(ctx, tx, id)
	})
}

// forgetSequencesIfRenamed is for a kept topic that has just got a name. Producers number their
// batches by name. So the log's sequences count only if it had that name, and no other topic since.
func forgetSequencesIfRenamed(ctx context.Context, tx pgx.Tx, id metadata.TopicID, name string) error {
	var renamed bool
	err := tx.QueryRow(ctx, `SELECT name <> $2 OR EXISTS (SELECT FROM removal AS r
			WHERE r.topic = $2 AND r.topic_id <> $1 AND r.first_at > k.deleted_at)
		FROM kept_topic AS k WHERE topic_id = $1`, id, name).Scan(&renamed)
	if err != nil || !renamed {
		return err
	}
	return BeginFirstEpochs(ctx, tx, id)
}

// keptGroups lists the groups that had offsets in a kept topic.
func keptGroups(ctx context.Context, tx pgx.Tx, id uuid.UUID) ([]string, error) {
	rows, err := tx.Query(ctx, `SELECT group_id FROM kept_offset WHERE topic_id = $1
		UNION SELECT group_id FROM grp_offset WHERE topic_id = $1
		UNION SELECT group_id FROM share_partition WHERE topic_id = $1`, id)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var group []byte
		err := row.Scan(&group)
		return string(group), err
	})
}

// putBackOffsets inserts the offsets that groups had for a kept topic, and ends its stay.
func putBackOffsets(ctx context.Context, tx pgx.Tx, id uuid.UUID) error {
	var batch pgx.Batch
	queueKeepOffsets(&batch, []metadata.TopicID{id})
	batch.Queue(`INSERT INTO grp (group_id, shard) SELECT DISTINCT group_id, shard FROM kept_offset WHERE topic_id = $1
		ORDER BY group_id ON CONFLICT DO NOTHING`, id)

	// The offsets count as committed now, so that they do not expire at once. A share group may
	// have taken the id of their group.
	batch.Queue(`INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT group_id, topic_id, partition, off, leader_epoch, metadata, clock_timestamp()
		FROM kept_offset JOIN grp USING (group_id) WHERE topic_id = $1 AND share = ''
		ORDER BY group_id, partition`, id)
	batch.Queue(`DELETE FROM kept_topic WHERE topic_id = $1`, id)
	return tx.SendBatch(ctx, &batch).Close()
}

// FormerNames returns the names that topics had when they were deleted, if they can still be restored.
func (s *Store) FormerNames(ctx context.Context, deleted []metadata.TopicID) (names map[metadata.TopicID]string,
	err error) {
	err = s.db.Query(ctx, db.TieringOp("name deleted topics"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT jsonb_object_agg(topic_id, name) FROM kept_topic WHERE topic_id = ANY ($1)`,
			deleted).Scan(&names)
	})
	return names, err
}
