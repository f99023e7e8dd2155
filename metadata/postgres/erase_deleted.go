package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"varve/metadata"
)

// Brokers erase only in topics that exist. So a deleted topic exists again while keys are erased in
// it, under a name that hides it from clients (metadata.HiddenName). Its rows in kept_topic and
// kept_offset stay, and so it is a deleted topic all the time, which can be restored as before.
//
// A hidden topic without a row in kept_topic is left alone. A restore has named it after one of its
// objects then, and nobody knows whether it is still a deleted one.

// isHidden holds for a row t of topic that is hidden.
const isHidden = `t.name = '` + metadata.HiddenPrefix + `' || t.topic_id`

// reviveHidden makes a hidden topic of a deleted one that can be restored. revived is false if the
// topic is no such one, or exists already. In both cases it stays so until tx ends.
func (s *Store) reviveHidden(ctx context.Context, tx pgx.Tx, id metadata.TopicID) (revived bool, err error) {
	brokers, err := readBrokers(ctx, tx, `FOR SHARE`)
	if err != nil {
		return false, err
	}
	var restorable bool
	err = tx.QueryRow(ctx, `SELECT ends_at > clock_timestamp() AND partitions <> '[]' FROM kept_topic
		WHERE topic_id = $1 FOR UPDATE`, id).Scan(&restorable)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil || !restorable {
		return false, err
	}

	existing, err := findTopic(ctx, tx, metadata.TopicRef{ID: id})
	if err != nil || existing == id {
		return false, err
	}
	return true, s.revive(ctx, tx, id, metadata.HiddenName(id), brokers)
}

// PutAwayErased ends the hidden topics in which no erasure is under way. They are deleted topics
// like others again. Anybody may call it at any time.
func (s *Store) PutAwayErased(ctx context.Context) error {
	return s.change(ctx, adminOp("put erased topics away"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		// The lock is a statement of its own, so that the next one sees an erasure that was just
		// asked for.
		locked, err := collectIDs(ctx, tx, `SELECT topic_id FROM kept_topic AS k JOIN topic AS t USING (topic_id)
			WHERE `+isHidden+` ORDER BY topic_id FOR UPDATE OF k`)
		if err != nil || len(locked) == 0 {
			return false, err
		}
		idle, err := collectIDs(ctx, tx, `SELECT id FROM unnest($1::uuid[]) AS u (id)
			WHERE id NOT IN (SELECT topic_id FROM erasure WHERE done_at IS NULL)`, locked)
		if err != nil {
			return false, err
		}
		return putAwayHidden(ctx, tx, idle)
	})
}

// putAwayHidden ends those of the topics ids that are hidden, and reports whether there were any.
// What is kept of them gets the state that their partitions have now: logs have these epochs.
func putAwayHidden(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID) (bool, error) {
	kept, err := collectIDs(ctx, tx, `SELECT topic_id FROM kept_topic WHERE topic_id = ANY ($1)
		ORDER BY topic_id FOR UPDATE`, ids)
	if err != nil || len(kept) == 0 {
		return false, err
	}
	hidden, err := collectIDs(ctx, tx, `SELECT topic_id FROM topic AS t WHERE topic_id = ANY ($1) AND `+isHidden+`
		ORDER BY topic_id FOR UPDATE`, kept)
	if err != nil || len(hidden) == 0 {
		return false, err
	}

	var batch pgx.Batch
	batch.Queue(`SELECT FROM partition WHERE topic_id = ANY ($1) ORDER BY topic_id, partition FOR UPDATE`, hidden)
	batch.Queue(`UPDATE kept_topic AS k
		SET partitions = (SELECT jsonb_agg(to_jsonb(p)) FROM partition AS p WHERE p.topic_id = k.topic_id)
		WHERE topic_id = ANY ($1)`, hidden)
	batch.Queue(`DELETE FROM topic WHERE topic_id = ANY ($1)`, hidden)
	return true, tx.SendBatch(ctx, &batch).Close()
}

// rememberHiding prepares the renaming of topics in a database that has forgotten it. A topic that
// gets a hidden name was deleted meanwhile, and one that loses it was restored.
func (s *Store) rememberHiding(ctx context.Context, tx pgx.Tx, found *metadata.Image, renamed []*metadata.Topic) error {
	for _, t := range renamed {
		var err error
		switch {
		case metadata.IsHidden(t.Name):
			err = s.keepExisting(ctx, tx, t.ID)
		case metadata.IsHidden(found.Topics[t.ID].Name):
			err = replaceOffsetsByKept(ctx, tx, t.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceOffsetsByKept gives a hidden topic the offsets that it had at its deletion. A coordinator
// with an old image may have committed others since.
func replaceOffsetsByKept(ctx context.Context, tx pgx.Tx, id metadata.TopicID) error {
	_, err := tx.Exec(ctx, `DELETE FROM grp_offset WHERE topic_id = $1
		AND EXISTS (SELECT FROM kept_topic WHERE topic_id = $1)`, id)
	if err != nil {
		return err
	}
	return putBackOffsets(ctx, tx, id)
}

// keepExisting makes a deleted topic of one that is about to be hidden.
func (s *Store) keepExisting(ctx context.Context, tx pgx.Tx, id metadata.TopicID) error {
	if _, err := tx.Exec(ctx, `DELETE FROM kept_topic WHERE topic_id = $1`, id); err != nil {
		return err
	}
	if err := keepTopics(ctx, tx, []metadata.TopicID{id}, s.cfg.Undelete()); err != nil {
		return err
	}
	_, err := tx.Exec(ctx, `DELETE FROM grp_offset WHERE topic_id = $1`, id)
	return err
}

// collectIDs returns the one column of a query.
func collectIDs(ctx context.Context, q querier, sql string, args ...any) ([]metadata.TopicID, error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowTo[metadata.TopicID])
}
