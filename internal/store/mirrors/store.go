// Package mirrors stores links, the states of mirror topics, and checkpoints.
package mirrors

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/store/db"
	"varve/metadata"
)

// A Store is safe for concurrent use.
type Store struct{ db *db.DB }

// New returns a Store on pg.
func New(pg *db.DB) *Store { return &Store{pg} }

// Checkpoints returns those of topics.
func (s *Store) Checkpoints(ctx context.Context, topics []metadata.TopicID) (all mirrorstate.Checkpoints, err error) {
	err = s.db.Query(ctx, db.AdminOp("read checkpoints of mirrors"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx,
			`SELECT topic_id, partition, checkpoint FROM source_checkpoint WHERE topic_id = ANY ($1)`, topics)
		if err != nil {
			return err
		}
		all = mirrorstate.Checkpoints{}
		var tp metadata.TopicPartition
		var c mirrorstate.Checkpoint
		_, err = pgx.ForEachRow(rows, []any{&tp.TopicID, &tp.Partition, &c}, func() error {
			all[tp], c = c, mirrorstate.Checkpoint{}
			return nil
		})
		return err
	})
	return all, err
}

// SaveCheckpoints stores those whose leader epochs are not over. It never clears MayLackTombstones.
func (s *Store) SaveCheckpoints(ctx context.Context, all mirrorstate.Checkpoints) error {
	var topics []metadata.TopicID
	var partitions, epochs []int32
	var texts []string
	for tp, c := range all {
		text, _ := json.Marshal(c) // its types cannot fail
		topics, partitions = append(topics, tp.TopicID), append(partitions, tp.Partition)
		epochs, texts = append(epochs, c.LeaderEpoch), append(texts, string(text))
	}
	return s.db.Update(ctx, db.AdminOp("save checkpoints of mirrors"), func(ctx context.Context, tx pgx.Tx) error {
		var b pgx.Batch
		b.Queue(`SELECT FROM topic WHERE topic_id = ANY ($1) ORDER BY topic_id FOR KEY SHARE`, topics)
		b.Queue(`INSERT INTO source_checkpoint AS old SELECT topic_id, partition, leader_epoch, c::jsonb
			FROM unnest($1::uuid[], $2::int[], $3::int[], $4::text[]) AS n (topic_id, partition, leader_epoch, c)
				JOIN partition USING (topic_id, partition, leader_epoch) ORDER BY 1, 2
			ON CONFLICT (topic_id, partition) DO UPDATE SET leader_epoch = excluded.leader_epoch,
				checkpoint = excluded.checkpoint || jsonb_strip_nulls(
					jsonb_build_object('may_lack_tombstones', old.checkpoint->'may_lack_tombstones'))
				WHERE old.leader_epoch <= excluded.leader_epoch`,
			topics, partitions, epochs, texts)
		return tx.SendBatch(ctx, &b).Close()
	})
}

// A Kind is a part of what the controller keeps of a link.
type Kind string

// The kinds, with the types of their values.
const (
	Report  Kind = "report"  // mirrorstate.Report
	Schemas Kind = "schemas" // mirrorstate.SchemaReport
	History Kind = "history" // []mirrorstate.Sample
	ACLs    Kind = "acls"    // []metadata.ACL that the link has made
	Created Kind = "created" // map[string]uuid.UUID: the source's topics that have had a mirror

	LateCopies Kind = "late-copies" // by promoted topic, what varve topic copy has exchanged with its source
)

// LoadMirrorState leaves value as it is if nothing is stored.
func (s *Store) LoadMirrorState(ctx context.Context, link uuid.UUID, kind Kind, value any) error {
	return s.db.Query(ctx, db.AdminOp("read the state of a mirror"), func(ctx context.Context, q db.Querier) error {
		err := q.QueryRow(ctx, `SELECT value FROM mirror_state WHERE (link, kind) = ($1, $2)`, link, kind).Scan(value)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
}

// SaveMirrorState replaces a value.
func (s *Store) SaveMirrorState(ctx context.Context, link uuid.UUID, kind Kind, value any) error {
	text, _ := json.Marshal(value) // those of the kinds cannot fail
	return s.db.Update(ctx, db.AdminOp("save the state of a mirror"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `INSERT INTO mirror_state VALUES ($1, $2, $3::text::json)
			ON CONFLICT (link, kind) DO UPDATE SET value = excluded.value`, link, kind, string(text))
		return err
	})
}

// OffsetsIn returns what groups have committed in topics.
func (s *Store) OffsetsIn(ctx context.Context, topics []metadata.TopicID) (all []metadata.OffsetCommit, err error) {
	err = s.db.Query(ctx, db.AdminOp("read offsets of mirrors"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT group_id, topic_id, partition, off, leader_epoch, metadata FROM grp_offset
			WHERE topic_id = ANY ($1)`, topics)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (o metadata.OffsetCommit, err error) {
			var group, text []byte
			err = row.Scan(&group, &o.TopicID, &o.Partition, &o.Offset.Offset, &o.LeaderEpoch, &text)
			o.GroupID, o.Metadata = string(group), string(text)
			return o, err
		})
		return err
	})
	return all, err
}
