package topics

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/metadata"
)

// KeepAdopted is for how long a topic can be restored that was deleted after the backup of its database.
const KeepAdopted = 24 * time.Hour

// AdoptDeletion deletes a topic in a restored database that no broker uses yet, unless it is deleted. It
// can be restored by name.
func (s *Store) AdoptDeletion(ctx context.Context, id metadata.TopicID, name string) error {
	return s.db.Update(ctx, db.AdminOp("adopt a deletion"), func(ctx context.Context, tx pgx.Tx) error {
		visible, err := lockVisible(ctx, tx, []metadata.TopicID{id})
		if err == nil {
			err = Keep(ctx, tx, visible, KeepAdopted)
		}
		if err == nil {
			err = hideTopics(ctx, tx, visible, metadata.DeletedPrefix)
		}
		if err == nil {
			_, err = tx.Exec(ctx, `UPDATE kept_topic SET name = $2 WHERE topic_id = $1`, id, name)
		}
		return err
	})
}

// AdoptConfigs replaces all settings of a topic in a restored database that no broker uses yet.
func (s *Store) AdoptConfigs(ctx context.Context, id metadata.TopicID, configs map[string]string) error {
	return s.db.Update(ctx, db.AdminOp("adopt settings"), func(ctx context.Context, tx pgx.Tx) error {
		var b pgx.Batch
		b.Queue(`DELETE FROM topic_config WHERE topic_id = $1`, id)
		for name, value := range configs {
			b.Queue(`INSERT INTO topic_config (topic_id, name, value) VALUES ($1, $2, $3)`, id, name, value)
		}
		return tx.SendBatch(ctx, &b).Close()
	})
}
