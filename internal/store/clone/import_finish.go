package clone

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config/feature"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/internal/store/topics"
	"varve/metadata"
)

// An Arrival is an incoming topic as clients are to find it.
type Arrival struct {
	ID         metadata.TopicID
	Name       string
	Settings   map[string]string
	Replicas   int
	Compacted  bool
	Partitions []ArrivingPartition // by number
	Offsets    []ArrivingOffset
}

// An ArrivingPartition has the offsets [Start, End) in the other cluster.
type ArrivingPartition struct {
	Start, End  int64
	LeaderEpoch int32 // the latest one that batches or clients may name
}

// An ArrivingOffset is what a group has committed in the other cluster.
type ArrivingOffset struct {
	Group       string
	Shard       int32 // of the group
	Partition   int32
	Offset      int64
	LeaderEpoch int32
	Metadata    string
}

// Arrive makes a topic of an incoming one, with its settings and the offsets of its groups, in one
// transaction. Its leaders begin their logs where the segments end, in later leader epochs.
// Coordinators list groups that are new to them after ReloadGroups.
//
// It fails with ErrGivenUp, with the errors of CreateTopics, and if the live segments of a
// partition do not have all of its offsets. Then nothing changes.
func (s *Store) Arrive(ctx context.Context, a Arrival) error {
	return s.db.Change(ctx, db.AdminOp("make a copied topic"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		partitions, err := a.place(brokers)
		if err != nil {
			return false, err
		}

		if err := holdIncoming(ctx, tx, a.ID); err != nil {
			return false, err
		}
		if err := a.checkCopied(ctx, tx); err != nil {
			return false, err
		}

		if err := topics.Insert(ctx, tx, a.ID, a.Name); err != nil {
			return false, err
		}
		if err := topics.InsertPartitions(ctx, tx, partitions); err != nil {
			return false, err
		}
		if err := topics.SavePartitionStates(ctx, tx, partitions); err != nil {
			return false, err
		}
		if err := topics.NoteFirstEpochs(ctx, tx, a.ID); err != nil {
			return false, err
		}
		if err := a.markCompacted(ctx, tx); err != nil {
			return false, err
		}
		return true, tx.SendBatch(ctx, a.lastSteps()).Close()
	})
}

// markCompacted notes that the segments of a compacted topic may lack records in favour of any later one. Below
// feature.BucketCompaction that makes them the copy of a log.
func (a *Arrival) markCompacted(ctx context.Context, tx pgx.Tx) error {
	if !a.Compacted {
		return nil
	}
	im := &metadata.Image{}
	var level pgx.Batch
	image.QueueBrokers(&level, im)
	if err := tx.SendBatch(ctx, &level).Close(); err != nil {
		return err
	}
	if im.FeatureLevel() < feature.BucketCompaction {
		_, err := tx.Exec(ctx, `UPDATE remote_segment SET reason = $2, changed_at = clock_timestamp()
			WHERE topic_id = $1 AND state = 1`, a.ID, metadata.CopyOfCompacted)
		return err
	}

	var b pgx.Batch
	for i, p := range a.Partitions {
		b.Queue(`UPDATE partition SET compacted_offset = nullif($3::bigint, 0) WHERE topic_id = $1 AND partition = $2`,
			a.ID, i, p.End)
		b.Queue(`UPDATE remote_segment SET compacted_to = $3, changed_at = clock_timestamp()
			WHERE topic_id = $1 AND partition = $2 AND state = 1`, a.ID, i, p.End)
	}
	return tx.SendBatch(ctx, &b).Close()
}

// place returns the partitions of the topic, which begin as those do that have lost their disks.
func (a *Arrival) place(brokers image.BrokersByID) ([]*metadata.Partition, error) {
	assignment, err := metadata.Place(brokers, 0, len(a.Partitions), a.Replicas, int(a.ID[0]))
	if err != nil {
		return nil, err
	}
	partitions, err := topics.NewPartitions(a.ID, 0, assignment, brokers)
	if err != nil {
		return nil, err
	}

	for i, p := range partitions {
		p.LeaderEpoch = a.Partitions[i].LeaderEpoch
		p.LogStartOffset = a.Partitions[i].Start
		if a.Partitions[i].End > 0 {
			partitions[i] = metadata.WithoutDisks(p)
		}
	}
	return partitions, nil
}

// checkCopied returns an error unless live segments have all offsets of all partitions, and no
// later ones. Postgres may have lost commits, and another command may have dropped segments.
func (a *Arrival) checkCopied(ctx context.Context, tx pgx.Tx) error {
	rows, err := tx.Query(ctx, `SELECT partition, min(base_offset), max(end_offset),
			sum(end_offset - base_offset)::bigint
		FROM remote_segment WHERE topic_id = $1 AND state = 1 GROUP BY partition`, a.ID)
	if err != nil {
		return err
	}

	type extent struct{ from, to, offsets int64 }
	copied := map[int]extent{}
	var partition int
	var e extent
	_, err = pgx.ForEachRow(rows, []any{&partition, &e.from, &e.to, &e.offsets}, func() error {
		copied[partition] = e
		return nil
	})
	if err != nil {
		return err
	}

	for i, p := range a.Partitions {
		e, found := copied[i]
		if !found {
			e = extent{from: p.End, to: p.End}
		}
		if e.from > p.Start || e.to != p.End || e.offsets != e.to-e.from {
			return fmt.Errorf("partition %d has the offsets [%d, %d), and its copy has %d of [%d, %d): the copy "+
				"has to be discarded", i, p.Start, p.End, e.offsets, e.from, e.to)
		}
	}
	return nil
}

// lastSteps returns the statements that follow when the topic and its partitions are there.
func (a *Arrival) lastSteps() *pgx.Batch {
	var groups, texts [][]byte
	var shards, partitions, epochs []int32
	var offsets []int64
	for _, o := range a.Offsets {
		groups = append(groups, []byte(o.Group))
		shards = append(shards, o.Shard)
		partitions = append(partitions, o.Partition)
		offsets = append(offsets, o.Offset)
		epochs = append(epochs, o.LeaderEpoch)
		texts = append(texts, []byte(o.Metadata))
	}

	var b pgx.Batch
	b.Queue(`DELETE FROM kept_topic WHERE topic_id = $1`, a.ID)
	b.Queue(`INSERT INTO imported VALUES ('topic', $1) ON CONFLICT DO NOTHING`, a.ID[len(a.ID)-markBytes:])
	b.Queue(`INSERT INTO topic_config (topic_id, name, value) SELECT $1, * FROM unnest($2::text[], $3::text[])`,
		a.ID, topics.ConfigNames(a.Settings), topics.ConfigValues(a.Settings))
	for i, p := range a.Partitions { // to find late writes
		b.Queue(`INSERT INTO source_checkpoint VALUES ($1, $2, 0, $3)`, a.ID, i, mirrorstate.Checkpoint{End: p.End})
	}

	// The offsets count as committed now, so that they do not expire at once.
	b.Queue(`INSERT INTO grp (group_id, shard) SELECT DISTINCT g, s FROM unnest($1::bytea[], $2::int[]) AS c (g, s)
		ORDER BY g ON CONFLICT DO NOTHING`, groups, shards)
	b.Queue(`SELECT group_id FROM grp WHERE group_id = ANY ($1) AND share <> '' LIMIT 1`, groups).
		Query(func(rows pgx.Rows) error {
			taken, err := pgx.CollectRows(rows, pgx.RowTo[[]byte])
			if len(taken) > 0 {
				return fmt.Errorf("consumer group %q is a share group in this cluster: delete one of the two", taken[0])
			}
			return err
		})
	b.Queue(`INSERT INTO grp_offset (topic_id, committed_at, group_id, partition, off, leader_epoch, metadata)
		SELECT $1, clock_timestamp(), * FROM unnest($2::bytea[], $3::int[], $4::bigint[], $5::int[], $6::bytea[])`,
		a.ID, groups, partitions, offsets, epochs, texts)
	return &b
}

// ReloadGroups has coordinators load the shards again in which groups have offsets of these topics.
// A coordinator lists only the groups that it has loaded or heard from. The other groups of such a
// shard go on as they do when it moves to another broker.
func (s *Store) ReloadGroups(ctx context.Context, topics []metadata.TopicID) error {
	return s.db.Change(ctx, db.AdminOp("have groups loaded"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `UPDATE coordinator_shard SET epoch = epoch + 1 WHERE kind = 'group' AND shard IN (
			SELECT shard FROM coordinator_shard WHERE kind = 'group'
				AND shard IN (SELECT shard FROM grp JOIN grp_offset USING (group_id) WHERE topic_id = ANY ($1))
			ORDER BY shard FOR UPDATE)`, topics)
		return tag.RowsAffected() > 0, err
	})
}
