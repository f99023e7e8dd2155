package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/kafkaerr"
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

// keepTopics copies the rows of topics that are about to be deleted, and says until when they can
// be restored. Their live segments stay live. REQUIRES: none of them is kept already.
func keepTopics(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID, keep time.Duration) error {
	_, err := tx.Exec(ctx, `INSERT INTO kept_topic (topic_id, name, ends_at, configs, partitions)
		SELECT topic_id, name, clock_timestamp() + $2::interval,
			(SELECT coalesce(jsonb_object_agg(c.name, c.value), '{}') FROM topic_config AS c WHERE c.topic_id = t.topic_id),
			(SELECT coalesce(jsonb_agg(to_jsonb(p)), '[]') FROM partition AS p WHERE p.topic_id = t.topic_id)
		FROM topic AS t WHERE topic_id = ANY ($1)`, ids, keep)
	if err != nil {
		return err
	}

	// One statement for the offsets of many topics might take longer than a statement may. ids may
	// name a topic twice, as a client's request does.
	for _, id := range ids {
		_, err := tx.Exec(ctx, `INSERT INTO kept_offset
				(topic_id, partition, group_id, shard, off, leader_epoch, metadata)
			SELECT topic_id, partition, group_id, shard, off, leader_epoch, metadata
			FROM grp_offset JOIN grp USING (group_id) WHERE topic_id = $1 ON CONFLICT DO NOTHING`, id)
		if err != nil {
			return err
		}
	}
	return nil
}

// endKept lets go of deleted topics that can no longer be restored: their segments are doomed next.
// It waits for nobody who restores one, and passes over one in which keys are being erased.
//
// If Postgres has forgotten that a topic was restored, and brokers have remembered it, the topic
// exists although it is among the deleted ones.
func endKept(ctx context.Context, tx pgx.Tx) error {
	_, err := tx.Exec(ctx, `WITH ended AS (DELETE FROM kept_topic WHERE topic_id IN (
				SELECT topic_id FROM kept_topic AS k WHERE ends_at < clock_timestamp()
					AND NOT EXISTS (SELECT FROM topic AS t WHERE t.topic_id = k.topic_id AND `+isHidden+`)
				FOR UPDATE SKIP LOCKED)
			RETURNING topic_id)
		INSERT INTO deleted_topic (topic_id) SELECT topic_id FROM ended
		WHERE NOT EXISTS (SELECT FROM topic WHERE topic.topic_id = ended.topic_id) ON CONFLICT DO NOTHING`)
	return err
}

// KeptTopics lists the deleted topics that can be restored, the newest deletion first.
func (s *Store) KeptTopics(ctx context.Context) ([]KeptTopic, error) {
	var out []KeptTopic
	err := s.query(ctx, adminOp("list deleted topics"), func(ctx context.Context, q querier) error {
		rows, err := q.Query(ctx, `SELECT topic_id, name, deleted_at, ends_at, jsonb_array_length(partitions),
				(SELECT count(DISTINCT group_id) FROM kept_offset AS o WHERE o.topic_id = k.topic_id),
				(SELECT coalesce(sum(log_bytes + idx_bytes), 0)::bigint FROM remote_segment AS s
					WHERE s.topic_id = k.topic_id AND state = 1 AND shares IS NULL)
			FROM kept_topic AS k WHERE ends_at > clock_timestamp() AND partitions <> '[]' ORDER BY deleted_at DESC`)
		if err != nil {
			return err
		}
		out, err = pgx.CollectRows(rows, pgx.RowToStructByPos[KeptTopic])
		return err
	})
	return out, err
}

// NeededTopics returns those of ids whose topics exist, or can be restored. Brokers may remove
// their logs of the others. It fails while the database may lack commits.
//
// It also lets go of topics whose time is over: in a cluster without a bucket nobody else does.
func (s *Store) NeededTopics(ctx context.Context, ids []metadata.TopicID) ([]metadata.TopicID, error) {
	var needed []metadata.TopicID
	err := s.update(ctx, brokerOp("ask for deleted topics"), func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, askHistory); err != nil {
			return err
		}
		if err := endKept(ctx, tx); err != nil {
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
// offsets of its groups. as is its new name, empty: the one that it had. Its partitions have
// leaders as soon as the controller has elected them. An erasure that is under way in it goes on.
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
	return s.change(ctx, adminOp("restore a topic"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := readBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		var id metadata.TopicID
		err = tx.QueryRow(ctx, `SELECT topic_id FROM kept_topic WHERE name = $1 AND ends_at > clock_timestamp()
			AND partitions <> '[]' ORDER BY deleted_at DESC LIMIT 1 FOR UPDATE`, name).Scan(&id)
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

		if _, err := putAwayHidden(ctx, tx, []metadata.TopicID{id}); err != nil {
			return false, err
		}
		if err := s.revive(ctx, tx, id, as, brokers); err != nil {
			return false, err
		}
		return true, putBackOffsets(ctx, tx, id)
	})
}

// revive has a kept topic exist under a name, with its partitions and settings. It stays kept.
func (s *Store) revive(ctx context.Context, tx pgx.Tx, id metadata.TopicID, name string, brokers brokersByID) error {
	if err := insertTopic(ctx, tx, id, name); err != nil {
		return err
	}
	if err := putBackPartitions(ctx, tx, id); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `INSERT INTO topic_config (topic_id, name, value)
		SELECT topic_id, key, value FROM kept_topic, jsonb_each_text(configs) WHERE topic_id = $1`, id)
	if err != nil {
		return err
	}
	return s.takeFromAbsent(ctx, tx, id, brokers)
}

// keptGroups lists the groups that had offsets in a kept topic.
func keptGroups(ctx context.Context, tx pgx.Tx, id uuid.UUID) ([]string, error) {
	rows, err := tx.Query(ctx, `SELECT DISTINCT group_id FROM kept_offset WHERE topic_id = $1`, id)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (string, error) {
		var group []byte
		err := row.Scan(&group)
		return string(group), err
	})
}

// putBackPartitions inserts the partitions of a kept topic, without leaders and in later epochs
// than they had. The database may have lost the latest ones before the topic was deleted, and logs
// may have them.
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
				'leader_epoch', (p ->> 'leader_epoch')::int + $2,
				'partition_epoch', (p ->> 'partition_epoch')::int + $2)) AS r
		WHERE k.topic_id = $1`, strings.Join(columns, ", "), strings.Join(columns, ", r.")), id, metadata.EpochGap)
	return err
}

// takeFromAbsent has a restored topic do without brokers that are away now. Of those that were
// removed, or lost their disks, nobody has told its partitions while it was deleted.
func (s *Store) takeFromAbsent(ctx context.Context, tx pgx.Tx, id uuid.UUID, brokers brokersByID) error {
	rows, err := tx.Query(ctx, `SELECT DISTINCT unnest(replicas) FROM partition WHERE topic_id = $1`, id)
	if err != nil {
		return err
	}
	replicas, err := pgx.CollectRows(rows, pgx.RowTo[metadata.BrokerID])
	if err != nil {
		return err
	}

	for _, replica := range replicas {
		partitions, err := lockPartitions(ctx, tx, `WHERE topic_id = $1 AND replicas @> ARRAY[$2::int]`, id, replica)
		if err != nil {
			return err
		}
		if err := s.takeAway(ctx, tx, partitions, replica, brokers, cleanEnd); err != nil {
			return err
		}
	}
	return nil
}

// putBackOffsets inserts the offsets that groups had for a kept topic, and ends its stay.
func putBackOffsets(ctx context.Context, tx pgx.Tx, id uuid.UUID) error {
	var batch pgx.Batch
	batch.Queue(`INSERT INTO grp (group_id, shard) SELECT DISTINCT group_id, shard FROM kept_offset WHERE topic_id = $1
		ORDER BY group_id ON CONFLICT DO NOTHING`, id)

	// The offsets count as committed now, so that they do not expire at once.
	batch.Queue(`INSERT INTO grp_offset (group_id, topic_id, partition, off, leader_epoch, metadata, committed_at)
		SELECT group_id, topic_id, partition, off, leader_epoch, metadata, clock_timestamp()
		FROM kept_offset WHERE topic_id = $1 ORDER BY group_id, partition`, id)
	batch.Queue(`DELETE FROM kept_topic WHERE topic_id = $1`, id)
	return tx.SendBatch(ctx, &batch).Close()
}
