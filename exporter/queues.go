package exporter

import (
	"context"
	"errors"
	"strconv"
	"time"

	"varve/internal/base/metriclabel"
	"varve/internal/client/kafkaops"
	"varve/internal/cluster/recordage"
	"varve/internal/share/sharestats"
	"varve/metadata"
)

// A queue is a share partition that this broker leads.
type queue struct {
	sharestats.Partition
	age time.Duration // of the oldest unfinished record, or kafkaops.Unknown
}

// surveyQueues finds the share partitions that this broker leads, also those without consumers.
func (e *Exporter) surveyQueues(ctx context.Context, found *survey) error {
	if e.cfg.ShareStats == nil {
		return nil
	}
	asked := e.now()
	all, failure := e.cfg.ShareStats(ctx, sharestats.AllGroups)
	for _, at := range all {
		q := queue{at, kafkaops.Unknown}
		if p := e.led(at.TopicPartition); p != nil && at.Oldest >= 0 {
			if age, err := found.times.Age(ctx, p, at.Oldest, asked); err == nil {
				q.age = age
			} else if !errors.Is(err, recordage.ErrUnknown) {
				failure = err
			}
		}
		found.queues = append(found.queues, q)
	}
	return failure
}

// addQueues adds the series of share partitions. What is unknown has none.
func (e *Exporter) addQueues(s *scrape, im *metadata.Image, found *survey) {
	for _, q := range found.queues {
		if state := im.Partition(q.TopicPartition); state == nil || state.Leader != e.cfg.Self {
			continue
		}
		group, topic := metriclabel.Of(q.Group), im.Topics[q.TopicID].Name
		partition := strconv.Itoa(int(q.TopicPartition.Partition))
		l := s.labelsOf(shareBacklog, group, topic, partition)
		if q.Backlog >= 0 {
			s.add(shareBacklog, l, float64(q.Backlog))
		}
		if q.age >= 0 {
			s.add(shareOldest, l, q.age.Seconds())
		}
		s.add(shareInFlight, l, float64(q.InFlight))
		s.add(shareAwaitingRedelivery, l, float64(q.AwaitingRedelivery))
		s.add(shareRedeliveries, l, float64(q.Redeliveries))
		s.add(shareAwaitingDeadLetter, l, float64(q.AwaitingDeadLetter))
		s.add(shareDeadLettersFailing, l, oneIf(q.DeadLetterError != ""))
		s.add(shareWindowFull, l, oneIf(q.WindowFull))

		if q.Lost == nil {
			continue
		}
		for reason, n := range q.Lost.ByReason() {
			if n > 0 {
				s.add(shareLost, s.labelsOf(shareLost, group, topic, partition, reason), float64(n))
			}
		}
		if !q.Lost.Latest.IsZero() {
			s.add(shareLastLoss, l, float64(q.Lost.Latest.Unix()))
		}
	}
}
