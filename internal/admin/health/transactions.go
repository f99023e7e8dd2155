package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
)

// longTransaction is how long a transaction has to be open before the report names it.
const longTransaction = time.Minute

// An OpenTransaction holds a partition back: readers of committed records, uploads to the bucket
// and compaction wait behind its first record.
type OpenTransaction struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	ProducerID  int64  `json:"producerId"`
	FirstOffset int64  `json:"firstOffset"`
	// TransactionalID is empty if no coordinator has named the transaction. Then nobody will end
	// it, unless CoordinatorsMissing is true.
	TransactionalID string `json:"transactionalId,omitempty"`
	// CoordinatorsMissing says that some coordinators did not respond. One of them may know the
	// transaction.
	CoordinatorsMissing bool `json:"coordinatorsMissing,omitempty"`
	// Since is when the transaction began. If no coordinator knows that, it is when the producer
	// wrote last.
	Since time.Time `json:"since"`
	// Mirrored says that the transaction is one of a mirror's source.
	Mirrored bool `json:"mirrored,omitempty"`
}

// String says which transaction is open, and how to abort it if no coordinator will end it.
func (t OpenTransaction) String() string {
	text := fmt.Sprintf("%s-%d: a transaction is open since %s, from offset %d on: ", t.Topic, t.Partition,
		t.Since.UTC().Format(time.RFC3339), t.FirstOffset)
	if t.Mirrored {
		return text + fmt.Sprintf("producer %d of the mirror's source: see varve mirror status, or abort it there",
			t.ProducerID)
	}
	if t.TransactionalID != "" {
		return text + fmt.Sprintf("producer %d, transactional id %q", t.ProducerID, t.TransactionalID)
	}
	if t.CoordinatorsMissing {
		return text + fmt.Sprintf("producer %d, whose coordinator may be among those that did not answer", t.ProducerID)
	}
	return text + fmt.Sprintf("producer %d, which no coordinator knows: abort it with varve cluster txn abort "+
		"--topic %s --partition %d --start-offset %d", t.ProducerID, t.Topic, t.Partition, t.FirstOffset)
}

// askForTransactions returns the oldest open transaction of each partition, if it has been open for
// long. Partitions whose brokers do not respond are left out: the rest of the report names these
// brokers.
func askForTransactions(ctx context.Context, cl *kgo.Client) []OpenTransaction {
	admin := kadm.NewClient(cl)
	suspects := heldBack(ctx, admin)
	if len(suspects) == 0 {
		return nil
	}

	described, _ := admin.DescribeProducers(ctx, suspects)

	// The last stable offset stops at the first open transaction. Those behind it hold nothing
	// back yet.
	var oldest []kadm.DescribedProducer
	described.EachPartition(func(p kadm.DescribedProducersPartition) {
		if first, found := oldestTransaction(p.ActiveProducers); found {
			oldest = append(oldest, first)
		}
	})
	open := longTransactions(ctx, admin, oldest)
	markMirrored(ctx, cl, open)
	return open
}

// markMirrored leaves out the topics whose settings the client cannot read.
func markMirrored(ctx context.Context, cl *kgo.Client, open []OpenTransaction) {
	if len(open) == 0 {
		return
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, t := range open {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceName: t.Topic,
			ResourceType: kmsg.ConfigResourceTypeTopic, ConfigNames: []string{config.MirrorState}})
	}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return
	}

	mirrored := map[string]bool{}
	for _, topic := range resp.Resources {
		for _, c := range topic.Configs {
			mirrored[topic.ResourceName] = c.Value != nil && mirrorstate.State(*c.Value).IsReadOnly()
		}
	}
	for i := range open {
		open[i].Mirrored = mirrored[open[i].Topic]
	}
}

// transactionCoordinators is the part of kadm.Client that asks the coordinators of transactions.
type transactionCoordinators interface {
	ListTransactions(ctx context.Context, producers []int64, states []string) (kadm.ListedTransactions, error)
	DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error)
}

// longTransactions adds to the open transactions of producers what their coordinators know. It
// returns those that have been open for long, the oldest first.
func longTransactions(ctx context.Context, admin transactionCoordinators,
	producers []kadm.DescribedProducer) []OpenTransaction {
	var ids []int64
	for _, p := range producers {
		ids = append(ids, p.ProducerID)
	}

	coordinated, complete := coordinatedTransactions(ctx, admin, ids)
	var open []OpenTransaction
	for _, p := range producers {
		t := OpenTransaction{Topic: p.Topic, Partition: p.Partition, ProducerID: p.ProducerID,
			FirstOffset: p.CurrentTxnStartOffset, Since: time.UnixMilli(p.LastTimestamp)}
		known, found := coordinated[p.ProducerID]
		t.CoordinatorsMissing = !found && !complete
		if found {
			t.TransactionalID = known.TxnID
			if known.StartTimestamp >= 0 {
				t.Since = time.UnixMilli(known.StartTimestamp)
			}
		}
		if time.Since(t.Since) > longTransaction {
			open = append(open, t)
		}
	}

	slices.SortFunc(open, func(a, b OpenTransaction) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return open
}

// heldBack returns the partitions whose last stable offset is below their high watermark.
func heldBack(ctx context.Context, admin *kadm.Client) kadm.TopicsSet {
	committed, _ := admin.ListCommittedOffsets(ctx)
	ends, _ := admin.ListEndOffsets(ctx)

	behind := kadm.TopicsSet{}
	ends.Each(func(end kadm.ListedOffset) {
		stable, found := committed.Lookup(end.Topic, end.Partition)
		if found && stable.Err == nil && end.Err == nil && stable.Offset < end.Offset {
			behind.Add(end.Topic, end.Partition)
		}
	})
	return behind
}

// oldestTransaction returns the producer whose transaction began first. It returns false if none
// has one.
func oldestTransaction(producers kadm.DescribedProducers) (oldest kadm.DescribedProducer, found bool) {
	for _, p := range producers {
		if p.CurrentTxnStartOffset >= 0 && (!found || p.CurrentTxnStartOffset < oldest.CurrentTxnStartOffset) {
			oldest = p
			found = true
		}
	}
	return oldest, found
}

// coordinatedTransactions returns the transactions of producers that a coordinator will end, by the
// producers' ids. complete is false if a coordinator did not respond.
func coordinatedTransactions(ctx context.Context, admin transactionCoordinators,
	producers []int64) (known map[int64]kadm.DescribedTransaction, complete bool) {
	// A transaction that is decided stays open in a partition until its marker is there.
	listed, err := admin.ListTransactions(ctx, producers, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	complete = err == nil
	if len(listed) == 0 {
		return nil, complete
	}

	// The list has the id. The description, if one comes, adds when the transaction began.
	known = map[int64]kadm.DescribedTransaction{}
	for _, t := range listed {
		known[t.ProducerID] = kadm.DescribedTransaction{TxnID: t.TxnID, StartTimestamp: -1}
	}
	described, _ := admin.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	for _, t := range described {
		if t.Err == nil {
			known[t.ProducerID] = t
		}
	}
	return known, complete
}
