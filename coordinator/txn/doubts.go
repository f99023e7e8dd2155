package txn

import (
	"context"
	"slices"
	"sync"

	"varve/metadata"
)

// maxQuestions bounds the partitions whose leaders are asked at a time for one request of a tool.
const maxQuestions = 16

// clearDoubts finds out which of the described ids have a transaction that began under a former
// coordinator, and replaces their descriptions. If tools did not hear of such a transaction, they
// would advise to abort it in one partition, while its producer may still commit it in the others.
//
// The machines do not hear the result. So soon after a takeover, a batch that the former
// coordinator has allowed may still be on its way into a log.
func (c *Coordinator) clearDoubts(ctx context.Context, all []Description) []Description {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	// Many ids write to the same partitions, and one answer has all producers of a partition.
	partitions := map[metadata.TopicPartition]*openInPartition{}
	for _, d := range all {
		if d.ifOpen == nil {
			continue
		}
		for _, tp := range d.ifOpen.Partitions {
			partitions[tp] = &openInPartition{}
		}
	}
	c.askLeaders(ctx, partitions)

	for i, d := range all {
		if d.ifOpen != nil && c.mayBeOpen(ctx, *d.ifOpen, partitions) {
			all[i] = *d.ifOpen
		}
	}
	return all
}

// openInPartition is what the leader of a partition has said: see openProducers.
type openInPartition struct {
	producers map[metadata.Producer]bool
	known     bool
}

// askLeaders fills in what is open in each of the partitions.
func (c *Coordinator) askLeaders(ctx context.Context, partitions map[metadata.TopicPartition]*openInPartition) {
	var asking sync.WaitGroup
	turns := make(chan struct{}, maxQuestions)
	for tp, open := range partitions {
		turns <- struct{}{}
		asking.Go(func() {
			open.producers, open.known = c.openProducers(ctx, tp)
			<-turns
		})
	}
	asking.Wait()
}

// mayBeOpen returns true if the described transaction has records in a partition, or offsets in
// Postgres. It also returns true if a leader has not answered: the records may be there.
func (c *Coordinator) mayBeOpen(ctx context.Context, d Description,
	partitions map[metadata.TopicPartition]*openInPartition) bool {
	if slices.ContainsFunc(d.Partitions, func(tp metadata.TopicPartition) bool {
		return !partitions[tp].known || partitions[tp].producers[d.Producer]
	}) {
		return true
	}

	// No tool can abort offsets. So it does no harm to leave them out while Postgres is away.
	waits, err := c.cfg.Store.AwaitsDecision(ctx, d.Producer)
	return err == nil && waits
}
