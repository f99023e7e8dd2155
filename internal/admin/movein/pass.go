package movein

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"varve/internal/client/kafkasource"
)

// A pass copies what Kafka had when a plan was made.
type pass struct {
	*Move
	scratch *scratch
	turns   *semaphore.Weighted // of partitions, over all topics
	listed  time.Time           // of the plan
}

// copyAll makes a pass, and shows its progress.
func (m *Move) copyAll(ctx context.Context, p *plan) (err error) {
	s, err := openScratch(m.Scratch)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	defer m.showProgress(p.behind())()

	this := pass{Move: m, scratch: s, turns: semaphore.NewWeighted(int64(m.Parallel)), listed: p.listed}
	work, ctx := errgroup.WithContext(ctx)
	work.SetLimit(m.Parallel)
	for _, t := range p.topics {
		work.Go(func() error {
			if err := this.copyTopic(ctx, t); err != nil {
				return fmt.Errorf("topic %s: %w", t.name, err)
			}
			return nil
		})
	}
	return work.Wait()
}

// errOverdue says that compaction in Kafka may have removed a tombstone, or the marker of a
// transaction, before it was copied. The copy would have records for good that Kafka has deleted.
var errOverdue = errors.New("the copy may have missed tombstones")

// isOverdue reports whether Kafka may have removed tombstones of t that its copy needs.
func (t *topic) isOverdue(now time.Time) bool {
	return t.compacted && kafkasource.IsOverdue(now.Sub(t.caughtUp), t.tombstonesKept)
}

// copyTopic brings the copy of t up to date. One that is overdue is given up, and begins anew.
func (s *pass) copyTopic(ctx context.Context, t *topic) error {
	resumed := t.id != uuid.Nil
	err := s.copyPartitions(ctx, t)
	if !errors.Is(err, errOverdue) {
		return err
	}

	if err := s.Store.GiveUpIncoming(ctx, t.id); err != nil {
		return err
	}
	if !resumed {
		return fmt.Errorf("its tombstones stay for %s, and the copy must take less than half of that: raise its "+
			"delete.retention.ms in Kafka", t.tombstonesKept)
	}

	s.say("topic %s: Kafka may have removed tombstones since the last pass (delete.retention.ms), so the copy "+
		"begins anew", t.name)
	t.id = uuid.Nil
	for _, p := range t.partitions {
		p.last = nil
	}
	return s.copyTopic(ctx, t)
}

// copyPartitions copies all partitions of t, and notes that the copy has caught up.
func (s *pass) copyPartitions(ctx context.Context, t *topic) error {
	if t.id == uuid.Nil {
		t.id = t.mark.newID()
		t.caughtUp = time.Now()
		if err := s.Store.BeginIncoming(ctx, t.id, t.name); err != nil {
			return err
		}
	}

	work, working := errgroup.WithContext(ctx)
	work.SetLimit(s.Parallel)
	for _, p := range t.partitions {
		work.Go(func() error {
			if err := s.turns.Acquire(working, 1); err != nil {
				return err
			}
			defer s.turns.Release(1)

			c := partitionCopy{pass: s, topic: t, partition: p}
			if err := c.run(working); err != nil {
				return fmt.Errorf("partition %d: %w", p.Number, err)
			}
			return nil
		})
	}
	if err := work.Wait(); err != nil {
		return err
	}
	return s.Store.NoteCaughtUp(ctx, t.id, time.Since(s.listed))
}
