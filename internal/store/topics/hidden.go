package topics

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// A deleted topic that can be restored has a row in kept_topic, and its groups' offsets in
// kept_offset. It keeps its other rows, under a hidden name (metadata.IsHidden).
//
// It is archived instead (archived.go) if it has to do without replicas.

// hiddenPrefix returns how the names of topics begin that are hidden now. understood is false if a
// registered broker would show such a topic to its clients.
func hiddenPrefix(ctx context.Context, tx pgx.Tx) (prefix string, understood bool, err error) {
	im := &metadata.Image{}
	var b pgx.Batch
	image.QueueBrokers(&b, im)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return "", false, err
	}
	if im.CheckLevel(feature.Enforced) == nil {
		return metadata.DeletedPrefix, true, nil
	}
	return metadata.HiddenPrefix, im.CheckLevel(feature.Transactions) == nil, nil
}

// hideTopics gives locked topics their hidden names.
func hideTopics(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID, prefix string) error {
	var b pgx.Batch
	b.Queue(`UPDATE topic SET name = $2 || topic_id, name_norm = $2 || topic_id WHERE topic_id = ANY ($1)`, ids, prefix)
	b.Queue(`UPDATE topic_config SET value = $3 WHERE topic_id = ANY ($1) AND name = $2 AND value IN ($4, $5, $6)`, ids,
		config.MirrorState, mirrorstate.Paused, mirrorstate.Following, mirrorstate.Orphaned, mirrorstate.Stopping)
	b.Queue(nextEpochs, ids)
	return tx.SendBatch(ctx, &b).Close()
}

// nextEpochs follows the renaming of the topics $1. Brokers close their logs and open them under the
// new name, so nothing that was under way in the old epochs may count in the new ones.
const nextEpochs = `UPDATE partition SET leader_epoch = leader_epoch + 1, partition_epoch = partition_epoch + 1
	WHERE topic_id = ANY ($1)`

// Rename gives a topic a name. It fails as CreateTopics does if the name is taken.
func Rename(ctx context.Context, tx pgx.Tx, id metadata.TopicID, name string) error {
	var b pgx.Batch
	queueTopicLocks(&b, []metadata.TopicID{id})
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return err
	}

	// Only an INSERT can wait for another creator of the name without aborting the transaction.
	placeholder := uuid.New()
	if err := Insert(ctx, tx, placeholder, name); err != nil {
		return err
	}
	b = pgx.Batch{}
	b.Queue(`DELETE FROM topic WHERE topic_id = $1`, placeholder)
	b.Queue(`UPDATE topic SET name = $2, name_norm = replace($2, '.', '_') WHERE topic_id = $1`, id, name)
	b.Queue(nextEpochs, []metadata.TopicID{id})
	return tx.SendBatch(ctx, &b).Close()
}

// queueTopicLocks has b lock topics and their partitions. A commit of a segment holds its partition,
// so none becomes live meanwhile.
func queueTopicLocks(b *pgx.Batch, ids []metadata.TopicID) {
	b.Queue(`SELECT FROM topic WHERE topic_id = ANY ($1) ORDER BY topic_id FOR UPDATE`, ids)
	b.Queue(`SELECT FROM partition WHERE topic_id = ANY ($1) ORDER BY topic_id, partition FOR UPDATE`, ids)
}

// LockHidden makes sure that a deleted topic is hidden and not archived until tx ends. changed is
// true if it was archived. It does nothing for a topic that cannot be restored.
func LockHidden(ctx context.Context, pg *db.DB, tx pgx.Tx, id metadata.TopicID) (changed bool, err error) {
	brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
	if err != nil {
		return false, err
	}
	err = tx.QueryRow(ctx, `SELECT FROM kept_topic AS k WHERE topic_id = $1 AND `+canBeRestored+` FOR UPDATE`,
		id).Scan()
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	existing, err := findTopic(ctx, tx, metadata.TopicRef{ID: id})
	if err != nil || existing == id {
		return false, err
	}
	return true, unarchive(ctx, pg, tx, id, brokers)
}

// RecoverHiding prepares the renaming of topics in a database that has forgotten it. A topic that
// gets a hidden name was deleted meanwhile, and one that loses it was restored.
func RecoverHiding(ctx context.Context, pg *db.DB, tx pgx.Tx, found *metadata.Image, renamed []*metadata.Topic) error {
	for _, t := range renamed {
		var err error
		switch was := found.Topics[t.ID]; {
		case was.IsVisible() && !t.IsVisible():
			err = Keep(ctx, tx, []metadata.TopicID{t.ID}, pg.Undelete())
		case t.IsVisible():
			err = putBackOffsets(ctx, tx, t.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// RecoverKept follows the creation of topics that a database had forgotten. A visible one may have
// been restored. A hidden one was deleted, and if the database has forgotten that too, only its
// hidden name is known.
func RecoverKept(ctx context.Context, pg *db.DB, tx pgx.Tx, created []*metadata.Topic) error {
	var hidden []metadata.TopicID
	for _, t := range created {
		if !t.IsVisible() {
			hidden = append(hidden, t.ID)
		} else if err := putBackOffsets(ctx, tx, t.ID); err != nil {
			return err
		}
	}
	if len(hidden) == 0 {
		return nil
	}
	unknown, err := db.CollectIDs(ctx, tx, `SELECT unnest($1::uuid[]) EXCEPT SELECT topic_id FROM kept_topic`, hidden)
	if err != nil {
		return err
	}
	return Keep(ctx, tx, unknown, pg.Undelete())
}

// Lock locks topics and their partitions.
func Lock(ctx context.Context, tx pgx.Tx, ids []metadata.TopicID) error {
	var b pgx.Batch
	queueTopicLocks(&b, ids)
	return tx.SendBatch(ctx, &b).Close()
}
