package topics

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/store/losses"
	"varve/metadata"
)

// NoteFirstEpochs notes that the partitions of a topic were just made of segments in the bucket.
func NoteFirstEpochs(ctx context.Context, tx pgx.Tx, topic metadata.TopicID) error {
	if err := saveFirstEpochs(ctx, tx, topic); err != nil {
		return err
	}
	return losses.PlanNewTopic(ctx, tx, topic)
}

func saveFirstEpochs(ctx context.Context, tx pgx.Tx, topic metadata.TopicID) error {
	_, err := tx.Exec(ctx, `UPDATE topic SET first_epochs =
		ARRAY(SELECT leader_epoch FROM partition WHERE topic_id = $1 ORDER BY partition) WHERE topic_id = $1`, topic)
	return err
}

// IsFirstEpoch reports whether tp was made of segments in the bucket in that leader epoch. Then no
// disk has had records of it before.
func (s *Store) IsFirstEpoch(ctx context.Context, tp metadata.TopicPartition, epoch int32) (first bool, err error) {
	err = s.db.Query(ctx, db.BrokerOp("read first epoch"), func(ctx context.Context, q db.Querier) error {
		return q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM topic
			WHERE topic_id = $1 AND first_epochs[$2 + 1] = $3)`, tp.TopicID, tp.Partition, epoch).Scan(&first)
	})
	return first, err
}

// ForgetSequences has the leaders of a topic forget the sequences of all producers. It is for a
// restored database that no broker uses yet, and whose epochs are above those in the bucket.
func (s *Store) ForgetSequences(ctx context.Context, topic metadata.TopicID) error {
	return s.db.Update(ctx, db.AdminOp("forget sequences"), func(ctx context.Context, tx pgx.Tx) error {
		return BeginFirstEpochs(ctx, tx, topic)
	})
}

// BeginFirstEpochs has the leaders of a locked topic forget the sequences of all producers
// (metadata.Topic.FirstEpochs). The noted epoch is one that no leader has, so IsFirstEpoch stays false.
func BeginFirstEpochs(ctx context.Context, tx pgx.Tx, topic metadata.TopicID) error {
	next := func() error {
		_, err := tx.Exec(ctx, nextEpochs, []metadata.TopicID{topic})
		return err
	}
	if err := next(); err != nil {
		return err
	}
	if err := saveFirstEpochs(ctx, tx, topic); err != nil {
		return err
	}
	return next()
}

// RecoverFirstEpochs writes the first epochs that a broker remembers of topics.
func RecoverFirstEpochs(ctx context.Context, tx pgx.Tx, topics []*metadata.Topic) error {
	var b pgx.Batch
	for _, t := range topics {
		if t.FirstEpochs != nil {
			b.Queue(`UPDATE topic SET first_epochs = $2 WHERE topic_id = $1`, t.ID, t.FirstEpochs)
		}
	}
	if b.Len() == 0 {
		return nil
	}
	return tx.SendBatch(ctx, &b).Close()
}
