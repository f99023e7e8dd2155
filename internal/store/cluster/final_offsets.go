package cluster

import (
	"context"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"varve/internal/bucket/drain"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// MarkShutdown announces that a broker is about to stop, so that it gets no more leaderships. It keeps those
// that it has. It fails with STALE_BROKER_EPOCH if another process has taken over.
func (s *Store) MarkShutdown(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch) error {
	return s.leave(ctx, db.BrokerOp("mark shutdown"), id, epoch, func(tx pgx.Tx, _ image.BrokersByID) error {
		_, err := tx.Exec(ctx, `UPDATE broker SET in_shutdown = true WHERE broker_id = $1`, id)
		return err
	})
}

// ShrinkToLeader makes broker id the only in-sync or eligible replica of those of tps that it leads. That begins a
// leader epoch, so a follower rejoins only when it has all that the log has by then. It fails with STALE_BROKER_EPOCH
// if another process has taken over.
func (s *Store) ShrinkToLeader(ctx context.Context, id metadata.BrokerID, epoch metadata.BrokerEpoch,
	tps []metadata.TopicPartition) error {
	return s.leave(ctx, db.BrokerOp("shrink ISRs"), id, epoch, func(tx pgx.Tx, _ image.BrokersByID) error {
		led, err := image.LockSome(ctx, tx, tps)
		if err != nil {
			return err
		}
		led = slices.DeleteFunc(led, func(p *metadata.Partition) bool { return p.Leader != id })
		for _, p := range led {
			p.ISR, p.ELR = []metadata.BrokerID{id}, nil
			p.LeaderEpoch++
			p.PartitionEpoch++
		}
		return image.SavePartitions(ctx, tx, led)
	})
}

// A Resignation is what a stopping broker knows of partitions whose writes it acknowledges no more.
type Resignation struct {
	ID      metadata.BrokerID
	Epoch   metadata.BrokerEpoch
	Shipped drain.Results
	// LocalOnly are the topics that stay out of the bucket.
	LocalOnly []metadata.TopicID
	// Takeover says that the feature level lets other brokers go on from the bucket.
	Takeover bool
	// BucketInSync says that it lets the bucket join the ISR.
	BucketInSync bool
	// OnlyShipped leaves the partitions alone that are not in Shipped. The broker may still acknowledge their writes.
	OnlyShipped bool
	// ElectSuccessors has brokers that stay take the partitions of strict topics over from the bucket at once.
	ElectSuccessors bool
}

// Resign hands each partition that a stopping broker leads to an in-sync replica or, with its final offset,
// to the bucket. The broker also becomes the leader of offline partitions that it is in sync for, to ship them.
// Successors are elected in the same transaction, so these partitions are never seen without a leader.
//
// It returns the broker's partitions that have neither another leader nor a final offset. Repeating it is
// harmless. It fails with STALE_BROKER_EPOCH if another process has taken over.
func (s *Store) Resign(ctx context.Context, r Resignation) (left []*metadata.Partition, err error) {
	err = s.db.Change(ctx, db.BrokerOp("record final offsets"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		brokers, err := image.ReadBrokers(ctx, tx, `FOR UPDATE`)
		if err != nil {
			return false, err
		}
		self := brokers[r.ID]
		if self == nil || self.Epoch != r.Epoch {
			return false, staleIfNone(pgx.ErrNoRows, r.ID, r.Epoch)
		}
		partitions, err := image.LockPartitions(ctx, tx, `WHERE replicas @> ARRAY[$1::int]
			AND (leader = $1 OR leader = -1 AND final_offset IS NULL)
			AND topic_id <> ALL (coalesce($2::uuid[], '{}'))`, r.ID, r.LocalOnly)
		if err != nil {
			return false, err
		}
		partitions = slices.DeleteFunc(partitions, r.leavesAlone)
		strict, err := strictTopics(ctx, tx, partitions)
		if err != nil {
			return false, err
		}
		known, err := finalOffsets(ctx, tx, r.ID)
		if err != nil {
			return false, err
		}
		minISR, err := minISR(ctx, s.db, tx, partitions)
		if err != nil {
			return false, err
		}

		plan := r.plan(partitions, known, strict, brokers, minISR)
		if left = plan.left; len(plan.changed) == 0 && self.InShutdown {
			return false, nil
		}

		// The controller takes the leaderships of a fenced broker away.
		leads := slices.ContainsFunc(left, func(p *metadata.Partition) bool { return p.Leader == r.ID })
		_, err = tx.Exec(ctx, `UPDATE broker SET in_shutdown = true, fenced = fenced AND NOT $2 WHERE broker_id = $1`,
			r.ID, leads)
		if err == nil {
			err = image.SavePartitions(ctx, tx, plan.changed)
		}
		if err != nil {
			return false, err
		}
		err = setFinalOffsets(ctx, tx, plan.finished, plan.offsets)
		if err != nil || !r.ElectSuccessors || !r.Takeover {
			return true, err
		}

		self.InShutdown = true // it is no successor of its own
		_, err = electFromBucket(ctx, tx, plan.offlineOf(strict), brokers)
		return true, err
	})
	return left, err
}

func (r Resignation) leavesAlone(p *metadata.Partition) bool {
	_, isShipped := r.Shipped[p.TopicPartition]
	return r.OnlyShipped && !isShipped
}

type resignationPlan struct {
	changed, left, finished []*metadata.Partition
	offsets                 []int64                          // of finished
	isFinal                 map[metadata.TopicPartition]bool // the partition has a final offset afterwards
}

// offlineOf returns the partitions of these topics that have lost their leader. Each has a final offset.
func (plan resignationPlan) offlineOf(topics map[metadata.TopicID]bool) (offline []*metadata.Partition) {
	for _, p := range plan.changed {
		if p.Leader == metadata.NoBroker && plan.isFinal[p.TopicPartition] && topics[p.TopicID] {
			offline = append(offline, p)
		}
	}
	return offline
}

// plan decides a resignation. known has the final offsets of takeovers that the broker has not completed.
func (r Resignation) plan(partitions []*metadata.Partition, known map[metadata.TopicPartition]int64,
	strict map[metadata.TopicID]bool, brokers image.BrokersByID,
	minISR func(metadata.TopicID) int) (plan resignationPlan) {
	plan.isFinal = map[metadata.TopicPartition]bool{}
	as := func(stopping, fenced bool) image.BrokersByID {
		all, self := maps.Clone(brokers), *brokers[r.ID]
		self.InShutdown, self.Fenced = stopping, fenced
		all[r.ID] = &self
		return all
	}
	live, stopping, gone := as(false, false), as(true, false), as(true, true)

	for _, p := range partitions {
		need := minISR(p.TopicID)
		next := metadata.WithoutBroker(p, r.ID, stopping, need, false)
		shipped, isLed := r.Shipped[p.TopicPartition]
		_, isFinal := known[p.TopicPartition]
		plan.isFinal[p.TopicPartition] = isFinal
		hasAllAcknowledged := !shipped.IsPartial || p.BucketInSync && strict[p.TopicID]
		switch {
		case next.Leader == metadata.NoBroker && !isFinal:
			next = metadata.Elect(next, live, metadata.KeepLeader, false, need)
			plan.left = append(plan.left, next)
		case next.Leader != r.ID:
		case isFinal: // completing the takeover would clear the offset
			next = metadata.WithoutBroker(p, r.ID, gone, need, false)
		case isLed && shipped.Err == nil && shipped.LeaderEpoch == p.LeaderEpoch && hasAllAcknowledged:
			next = metadata.WithoutBroker(p, r.ID, gone, need, false)
			if shipped.HighWatermark < shipped.End && r.Takeover && slices.Contains(next.ISR, r.ID) {
				next.ISR, next.ELR = []metadata.BrokerID{r.ID}, nil // the others may lack records of acks=1
			}
			next.BucketInSync = r.BucketInSync
			plan.isFinal[p.TopicPartition] = true
			plan.finished, plan.offsets = append(plan.finished, next), append(plan.offsets, shipped.End)
		default:
			plan.left = append(plan.left, next)
		}
		if next != p {
			plan.changed = append(plan.changed, next)
		}
	}
	return plan
}

// keysOf returns the primary keys of partitions, by column.
func keysOf(partitions []*metadata.Partition) (topics []metadata.TopicID, indexes []int32) {
	for _, p := range partitions {
		topics, indexes = append(topics, p.TopicID), append(indexes, p.TopicPartition.Partition)
	}
	return topics, indexes
}

// setFinalOffsets gives partition i offset i, or none if offsets is too short.
func setFinalOffsets(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition, offsets []int64) error {
	if len(partitions) == 0 {
		return nil
	}
	topics, indexes := keysOf(partitions)
	_, err := tx.Exec(ctx, `UPDATE partition SET final_offset = f.o, takeover_epoch = NULL
		FROM unnest($1::uuid[], $2::int[], $3::bigint[]) AS f (t, p, o) WHERE topic_id = f.t AND partition = f.p`,
		topics, indexes, offsets)
	return err
}

// ClearFinalOffsets is for locked partitions whose changes Postgres has lost: they may have had a leader since.
func ClearFinalOffsets(ctx context.Context, tx pgx.Tx, partitions []*metadata.Partition) error {
	return setFinalOffsets(ctx, tx, partitions, nil)
}

// FinalOffsets returns those of the partitions that leader rebuilds from the bucket.
func (s *Store) FinalOffsets(ctx context.Context, leader metadata.BrokerID) (all map[metadata.TopicPartition]int64,
	err error) {
	err = s.db.Query(ctx, db.BrokerOp("read final offsets"), func(ctx context.Context, q db.Querier) error {
		all, err = finalOffsets(ctx, q, leader)
		return err
	})
	return all, err
}

func finalOffsets(ctx context.Context, q db.Querier, leader metadata.BrokerID) (map[metadata.TopicPartition]int64,
	error) {
	return byPartition[int64](ctx, q, `SELECT topic_id, partition, final_offset FROM partition
		WHERE leader = $1 AND final_offset IS NOT NULL`, leader)
}

// byPartition runs a query for topic id, partition and a value.
func byPartition[T any](ctx context.Context, q db.Querier, sql string, args ...any) (map[metadata.TopicPartition]T,
	error) {
	rows, err := q.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	all := map[metadata.TopicPartition]T{}
	var tp metadata.TopicPartition
	var value T
	_, err = pgx.ForEachRow(rows, []any{&tp.TopicID, &tp.Partition, &value}, func() error {
		all[tp] = value
		return nil
	})
	return all, err
}
