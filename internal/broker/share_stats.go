package broker

import (
	"context"
	"time"

	"varve/internal/admin/health"
	"varve/internal/base/textfmt"
	"varve/internal/cluster/recordage"
	"varve/internal/share/sharestate"
	"varve/internal/share/sharestats"
	"varve/metadata"
)

// shareStats is a sharestats.Source. It begins with the stored states, because a share partition
// without consumers is not in memory.
func (b *broker) shareStats(ctx context.Context, group string) (led []sharestats.Partition, err error) {
	var states []sharestate.State
	if group == sharestats.AllGroups {
		states, err = b.store.LedShareStates(ctx, metadata.BrokerID(b.cfg.NodeID))
	} else {
		states, err = b.store.ShareStates(ctx, group)
	}
	for _, state := range states {
		p, err := b.partitions.Partition(state.TopicPartition)
		if err != nil || !p.Leading() {
			continue
		}
		offsets := p.Offsets()
		found := sharestats.FromState(state, offsets.LogStart, offsets.HighWatermark, time.Now())
		if !p.Caught() { // a new leader's high watermark may be behind
			found.Oldest, found.Backlog = -1, -1
		}
		if live, loaded := b.shares.Stats(state.Key); loaded {
			// The machine follows the log start a moment late, but only it knows of expired records in flight.
			if live.StartOffset >= offsets.LogStart || live.Acquired > 0 {
				found.Lost = &live.Lost
			}
			found.Stats = sharestats.Stats{InFlight: live.Acquired, AwaitingRedelivery: live.AwaitingRedelivery,
				Redeliveries: live.Redelivered, AwaitingDeadLetter: live.Archiving, WindowFull: live.Full,
				Lost: found.Lost}
			if live.DeadLetterErr != nil && live.Archiving > 0 {
				found.DeadLetterError = textfmt.OneLine(live.DeadLetterErr)
			}
		}
		led = append(led, found)
	}
	return led, err
}

// queueFacts sums up the share partitions that this broker leads.
func (b *broker) queueFacts(ctx context.Context) (*health.QueueFacts, error) {
	led, err := b.shareStats(ctx, sharestats.AllGroups)
	if err != nil {
		return nil, err
	}
	ages := recordage.New(nil, nil)
	if b.reader != nil {
		ages = recordage.New(b.tier, nil)
	}
	facts := &health.QueueFacts{Partitions: len(led)}
	for _, q := range led {
		facts.Lost += q.Lost.Total()
		if time.Since(q.Lost.Latest) < health.QueueLossPeriod {
			facts.Losing++
		}
		if q.DeadLetterError != "" {
			facts.StuckDeadLetters += q.AwaitingDeadLetter
		}
		if p, err := b.partitions.Partition(q.TopicPartition); err != nil || q.Oldest < 0 {
			facts.AgeUnknown++
		} else if age, err := ages.Age(ctx, p, q.Oldest, time.Now()); err != nil {
			facts.AgeUnknown++
		} else if age > health.MaxQueueAge {
			facts.Old++
		}
	}
	return facts, nil
}
