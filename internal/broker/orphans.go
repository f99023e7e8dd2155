package broker

import (
	"context"
	"time"

	"varve/coordinator/txn"
	"varve/metadata"
)

// endOrphans is replica.Config.EndOrphans.
func (b *broker) endOrphans(ctx context.Context, open []metadata.CutTransaction, idle time.Duration) error {
	producers := make([]int64, len(open))
	for i := range open {
		producers[i] = open[i].Producer.ID
	}
	now, _ := b.clock.Now() // the rows' times are by the same clock, right or wrong
	rows, err := b.store.TransactionsOf(ctx, producers)
	if err != nil {
		return err
	}
	for i := range open {
		open[i].Outcome = txn.EndOrphan(rows, open[i], now.Add(-idle))
	}
	return nil
}
