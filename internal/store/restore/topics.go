package restore

import (
	"cmp"
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/access"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/reconcile"
	"varve/internal/store/topics"
	"varve/metadata"
)

// AdoptPartitions gives a topic n partitions, of which the bucket has segments: they were created
// after the copy was made. If there is no such topic, it creates that, too, with the name that the
// segments say. Its configuration is not known, so nothing of it is deleted for its age or size.
//
// A broker that remembers such a partition knows more: its memory is of a later partition epoch.
//
// If another topic has that name, it gets metadata.SpareName. With a hidden name it is a deleted
// topic, which can be restored for a day.
//
// It returns false if there is nothing to create, if the segments are another cluster's, or if the
// topic was deleted before the copy was made.
func (s *Store) AdoptPartitions(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string,
	n int) (adopted bool, err error) {
	return s.AdoptReplicated(ctx, cluster, topic, name, n, 0)
}

// AdoptReplicated is AdoptPartitions with a replication factor for the new partitions; 0: it is not known.
func (s *Store) AdoptReplicated(ctx context.Context, cluster uuid.UUID, topic metadata.TopicID, name string,
	n, replicas int) (adopted bool, err error) {
	if deleted, err := s.hasLeftSegments(ctx, topic, ""); err != nil || deleted {
		return false, err
	}
	err = s.db.Update(ctx, db.AdminOp("adopt partitions"), func(ctx context.Context, tx pgx.Tx) error {
		brokers, err := image.ReadBrokers(ctx, tx, ``)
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
				EXISTS (SELECT FROM deleted_topic WHERE topic_id = $1)
					OR EXISTS (SELECT FROM kept_topic WHERE topic_id = $1),
				(SELECT count(*) FROM partition WHERE topic_id = $1),
				coalesce((SELECT cardinality(replicas) - cardinality(removing) FROM partition
						WHERE topic_id = $1 AND partition = 0),
					(SELECT mode() WITHIN GROUP (ORDER BY cardinality(replicas)) FROM partition), 3)`, topic, cluster).
			Scan(&ours, &exists, &deleted, &from, &factor)
		if err != nil || !ours || !exists && deleted || from >= n {
			return err
		}

		assignment, err := metadata.Place(brokers, from, n-from, min(cmp.Or(replicas, factor), len(brokers)), 0)
		if err == nil && !exists {
			err = topics.InsertFound(ctx, tx, topic, name)
			if errors.Is(err, kerr.TopicAlreadyExists) || errors.Is(err, kerr.InvalidTopicException) {
				spare := metadata.SpareName(name, topic)
				if err = topics.InsertFound(ctx, tx, topic, spare); err == nil {
					// An ACL for all topics would open what one for the name has denied.
					err = access.CopyTopicACLs(ctx, tx, name, spare)
				}
			}
		}

		// A Kafka error is about this topic alone.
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
		if err := topics.InsertPartitions(ctx, tx, partitions); err != nil {
			return err
		}

		// topics.InsertPartitions writes no epochs, nor that the log has to be rebuilt.
		if err := image.SavePartitions(ctx, tx, partitions); err != nil || exists || !metadata.IsHidden(name) {
			return err
		}
		return topics.Keep(ctx, tx, []metadata.TopicID{topic}, topics.KeepAdopted)
	})
	return adopted && err == nil, err
}

// GiveUpDisks has every partition begin anew from the bucket: no broker has its logs any more. See
// metadata.WithoutDisks.
func (s *Store) GiveUpDisks(ctx context.Context) error {
	return s.db.UpdateLong(ctx, db.AdminOp("give up the disks"), func(tx pgx.Tx) error {
		partitions, err := image.LockPartitions(ctx, tx, ``)
		if err != nil {
			return err
		}
		for i, p := range partitions {
			partitions[i] = metadata.WithoutDisks(p)
		}
		if err := image.SavePartitions(ctx, tx, partitions); err != nil {
			return err
		}

		// Nobody waits for the ends of sessions that the brokers had with these disks. What a
		// transaction wrote that was open is lost with them: its offsets must not count if it is
		// committed now.
		for _, end := range []string{`DELETE FROM txn_offset`, `UPDATE broker SET fenced = true`, `UPDATE broker_lease
			SET expires_at = '-infinity', extended_to = '-infinity', heard_at = '-infinity',
				applied_version = ` + disksLost} {
			if _, err := tx.Exec(ctx, end); err != nil {
				return err
			}
		}

		// No broker remembers more than the bucket has. So there is no reconciliation, only new
		// epochs.
		r, err := reconcile.LockHistory(ctx, tx)
		if err != nil {
			return err
		}
		return reconcile.BeginHistory(ctx, tx, r)
	})
}

// disksLost is the applied_version of a broker that has not registered since GiveUpDisks.
const disksLost = `-2`

// ReplaceAbsent goes on without the brokers that have not started since GiveUpDisks, as
// metadata.WithoutAbsent plans. It returns how many partitions it has changed.
func (s *Store) ReplaceAbsent(ctx context.Context, evict bool) (changed int, err error) {
	err = s.db.Change(ctx, db.AdminOp("replace absent brokers"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		changed = 0
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		var absent []int32
		err = tx.QueryRow(ctx, `SELECT ARRAY(SELECT broker_id FROM broker_lease JOIN broker USING (broker_id)
			WHERE fenced AND applied_version = `+disksLost+`)`).Scan(&absent)
		if err != nil || len(absent) == 0 {
			return false, err
		}

		partitions, err := image.LockPartitions(ctx, tx, ``)
		if err != nil {
			return false, err
		}
		next := metadata.WithoutAbsent(partitions, brokers, db.BrokerIDs(absent), evict)
		changed = len(next)
		return changed > 0, image.SavePartitions(ctx, tx, next)
	})
	return changed, err
}

// AdoptFirstEpochs gives topics the FirstEpochs that tail objects state.
func (s *Store) AdoptFirstEpochs(ctx context.Context, stated []*metadata.Topic) error {
	return s.db.Update(ctx, db.AdminOp("adopt first epochs"),
		func(ctx context.Context, tx pgx.Tx) error { return topics.RecoverFirstEpochs(ctx, tx, stated) })
}
