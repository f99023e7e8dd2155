package topics

import (
	"context"
	"slices"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/deletions"
	"varve/internal/store/schema"
	"varve/metadata"
)

// DeleteTopics deletes topics with their partitions, configurations and committed offsets. When
// they cannot be restored any more (Config.Undelete), SegmentsToDelete dooms their segments in the
// bucket. Errors per topic: UNKNOWN_TOPIC_OR_PARTITION for a name, UNKNOWN_TOPIC_ID for an id.
// The deletion log gets the cause that ctx has (blame.WithCause).
//
// A topic that is deleted already is unknown. Given its hidden name, it is archived.
func (s *Store) DeleteTopics(ctx context.Context, topics []metadata.TopicRef) ([]error, error) {
	var out []error
	err := s.db.Change(ctx, db.AdminOp("delete topics"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		out = make([]error, len(topics))
		ids := make([]metadata.TopicID, len(topics))
		var toDelete, toArchive []metadata.TopicID
		for i, ref := range topics {
			var err error
			if ids[i], err = findTopic(ctx, tx, ref); err != nil {
				return false, err
			}
			if metadata.IsHidden(ref.Name) {
				toArchive = append(toArchive, ids[i])
			} else {
				toDelete = append(toDelete, ids[i])
			}
		}

		archived, err := archive(ctx, tx, toArchive)
		if err == nil {
			toDelete, err = lockVisible(ctx, tx, toDelete)
		}
		if err != nil {
			return false, err
		}
		for i, ref := range topics {
			if ids[i] == uuid.Nil || !metadata.IsHidden(ref.Name) && !slices.Contains(toDelete, ids[i]) {
				out[i] = Unknown(ref)
			}
		}
		if len(toDelete) == 0 {
			return archived, nil
		}

		prefix, hide, err := hiddenPrefix(ctx, tx)
		if err == nil {
			err = deletions.RecordTopics(ctx, s.db, tx, toDelete)
		}
		if err != nil {
			return false, err
		}
		if !hide || s.db.Undelete() <= 0 {
			return true, removeTopics(ctx, s.db, tx, toDelete)
		}
		if err := Keep(ctx, tx, toDelete, s.db.Undelete()); err != nil {
			return false, err
		}
		return true, hideTopics(ctx, tx, toDelete, prefix)
	})
	return out, err
}

// lockVisible locks topics for their deletion, and returns those that are not deleted yet, each once.
func lockVisible(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID) ([]metadata.TopicID, error) {
	var b pgx.Batch
	b.Queue(`SELECT FROM kept_topic WHERE topic_id = ANY ($1) ORDER BY topic_id FOR UPDATE`, ids)
	queueTopicLocks(&b, ids)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return nil, err
	}
	return db.CollectIDs(ctx, tx, `SELECT topic_id FROM topic AS t WHERE topic_id = ANY ($1) AND NOT `+schema.IsHidden,
		ids)
}

// removeTopics deletes the rows of topics from lockVisible. They are archived for the time of undelete.
func removeTopics(ctx context.Context, pg *db.DB, tx pgx.Tx, ids []metadata.TopicID) error {
	var b pgx.Batch
	if keep := pg.Undelete(); keep <= 0 {
		b.Queue(`DELETE FROM kept_topic WHERE topic_id = ANY ($1)`, ids)
		b.Queue(`INSERT INTO deleted_topic (topic_id) SELECT unnest($1::uuid[]) ON CONFLICT DO NOTHING`, ids)
	} else if err := Keep(ctx, tx, ids, keep); err != nil {
		return err
	}
	b.Queue(`DELETE FROM topic WHERE topic_id = ANY ($1)`, ids)
	return tx.SendBatch(ctx, &b).Close()
}

// RecoverRemoval removes topics that a broker's memory no longer has, hidden or not.
func RecoverRemoval(ctx context.Context, pg *db.DB, tx pgx.Tx, ids []metadata.TopicID) error {
	if _, err := archive(ctx, tx, ids); err != nil {
		return err
	}
	ids, err := lockVisible(ctx, tx, ids)
	if err != nil {
		return err
	}
	return removeTopics(ctx, pg, tx, ids)
}
