package cluster

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/protocol/kafkaerr"
	"varve/internal/store/db"
	"varve/internal/store/image"
	"varve/metadata"
)

// AlterReassignments starts, replaces and cancels reassignments. Index i of the result belongs to
// changes[i]. A partition that is named twice is changed twice, in order. A change fails with
// UNKNOWN_TOPIC_OR_PARTITION, or as metadata.Reassign says.
func (s *Store) AlterReassignments(ctx context.Context, changes []metadata.ReassignmentChange,
	allowFactorChange bool) ([]error, error) {
	var out []error
	err := s.db.Change(ctx, db.AdminOp("alter reassignments"), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		out = make([]error, len(changes))
		brokers, err := image.ReadBrokers(ctx, tx, `FOR SHARE`)
		if err != nil {
			return false, err
		}
		tps := make([]metadata.TopicPartition, len(changes))
		for i, c := range changes {
			tps[i] = c.TopicPartition
		}
		locked, err := image.LockSome(ctx, tx, tps)
		if err != nil {
			return false, err
		}
		minISR, err := minISR(ctx, s.db, tx, locked)
		if err != nil {
			return false, err
		}

		current := make(map[metadata.TopicPartition]*metadata.Partition, len(locked))
		for _, p := range locked {
			current[p.TopicPartition] = p
		}
		for i, c := range changes {
			p := current[c.TopicPartition]
			if p == nil {
				out[i] = kafkaerr.New(kerr.UnknownTopicOrPartition, "%s", c.TopicPartition)
				continue
			}
			next, err := metadata.Reassign(p, c, brokers, allowFactorChange, minISR(c.TopicID))
			out[i] = err
			if err == nil {
				current[c.TopicPartition] = next
			}
		}

		// Only the last state of a partition is written, and only if it is another one.
		var changed []*metadata.Partition
		for _, p := range locked {
			if next := current[p.TopicPartition]; next != p {
				changed = append(changed, next)
			}
		}
		if err := MarkPlaced(ctx, tx, changed); err != nil {
			return false, err
		}
		return len(changed) > 0, image.SavePartitions(ctx, tx, changed)
	})
	return out, err
}
