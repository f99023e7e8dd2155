package broker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"varve/coordinator/txn"
	"varve/internal/protocol/commitsearch"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// endOrphans is replica.Config.EndOrphans.
func (b *broker) endOrphans(ctx context.Context, open []metadata.CutTransaction, idle time.Duration) error {
	producers := make([]int64, len(open))
	for i := range open {
		producers[i] = open[i].Producer.ID
	}
	now, _ := b.clock.Now() // the rows' times are by the same clock, right or wrong
	rows, err := b.producerLookups.Do(ctx, producers)
	if err != nil {
		return err
	}
	for i := range open {
		// The marker will be sent again, and must find nothing open.
		isLater, err := b.followsDueCommit(rows, open[i])
		if err != nil {
			return err
		}
		if isLater {
			open[i].Outcome = metadata.Aborted
			continue
		}

		open[i].Outcome = txn.EndOrphan(rows, open[i], now.Add(-idle))
		if open[i].Outcome == metadata.Aborted && txn.IsForgotten(rows, producers[i]) {
			if open[i].Outcome, err = b.findCommit(ctx, open[i].Producer, idle); err != nil {
				return err
			}
		}
	}
	return nil
}

// followsDueCommit reports whether the log already has a commit marker that rows list as missing. Then open is a later
// transaction of the same epoch, which Postgres has forgotten.
func (b *broker) followsDueCommit(rows []metadata.Transaction, open metadata.CutTransaction) (bool, error) {
	timestamp := txnrow.DueCommitTime(rows, open)
	if timestamp == 0 {
		return false, nil
	}
	p, err := b.partitions.Partition(open.TopicPartition)
	if err != nil {
		return false, err
	}
	return p.Log().HasCommitAt(open.Producer.ID, timestamp)
}

// lookUpProducers gives each request the rows of all. In a takeover, many partitions ask for the same producers.
func (b *broker) lookUpProducers(ctx context.Context, requests [][]int64) ([][]metadata.Transaction, error) {
	rows, err := b.store.TransactionsOf(ctx, slices.Concat(requests...))
	return slices.Repeat([][]metadata.Transaction{rows}, len(requests)), err
}

const (
	// commitSearchTimeout bounds one search of all leaders. It is repeated after that.
	commitSearchTimeout = 2 * time.Minute
	// commitSearchSlack is for how long a log may have taken other records after it missed a marker. It
	// matters only to logs in which the producer has expired.
	commitSearchSlack = 6 * time.Hour
)

// findCommit returns Committed if any partition has the commit marker of a producer's epoch, else Aborted.
// The partitions of one transaction share a search.
func (b *broker) findCommit(ctx context.Context, p metadata.Producer, idle time.Duration) (metadata.Outcome, error) {
	found, err, _ := b.commitSearches.Do(fmt.Sprint(p), func() (any, error) {
		ctx, cancel := context.WithTimeout(ctx, commitSearchTimeout)
		defer cancel()
		return commitsearch.Find(ctx, b.publisher.Image(), b.slowPeers.Ask, p, idle+commitSearchSlack)
	})
	if found.(bool) {
		return metadata.Committed, nil
	}
	return metadata.Aborted, err
}
