package kafkaops

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// TransactionAdmin is the part of kadm.Client that deals with transactions.
type TransactionAdmin interface {
	DescribeProducers(context.Context, kadm.TopicsSet) (kadm.DescribedProducersTopics, error)
	DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error)
	ListTransactions(ctx context.Context, producers []int64, states []string) (kadm.ListedTransactions, error)
	WriteTxnMarkers(context.Context, ...kadm.TxnMarkers) (kadm.TxnMarkersResponses, error)
}

// Producers returns the active producers of partitions. It fails if one partition does.
func Producers(ctx context.Context, admin TransactionAdmin, set kadm.TopicsSet) ([]kadm.DescribedProducer, error) {
	described, err := admin.DescribeProducers(ctx, set)
	if err != nil {
		return nil, err
	}
	for _, p := range described.SortedPartitions() {
		if p.Err != nil {
			return nil, partitionError(PartitionName{p.Topic, p.Partition}, WithMessage(p.Err, p.ErrMessage))
		}
	}
	return described.SortedProducers(), nil
}

// HangingProducers is Producers for those with an open transaction that no coordinator will end. It
// fails if a coordinator does not respond, or the caller may not describe every transactional id.
func HangingProducers(ctx context.Context, admin TransactionAdmin,
	set kadm.TopicsSet) ([]kadm.DescribedProducer, error) {
	// ListTransactions silently leaves out what ACLs hide. Only a wildcard allows a random id.
	if _, err := admin.DescribeTransactions(ctx, rand.Text()); err != nil {
		return nil, fmt.Errorf("this needs all coordinators, and Describe on all transactional ids: %w", err)
	}
	before, err := Producers(ctx, admin, set)
	if err != nil {
		return nil, err
	}
	listed, err := admin.ListTransactions(ctx, nil,
		[]string{"Ongoing", "PrepareCommit", "PrepareAbort", "PrepareEpochFence"})
	if err != nil {
		return nil, fmt.Errorf("not all transaction coordinators respond: %w", err)
	}
	coordinated := map[int64]bool{}
	listed.Each(func(t kadm.ListedTransaction) { coordinated[t.ProducerID] = true })

	// A transaction that has ended or begun between the requests does not hang.
	after, err := Producers(ctx, admin, set)
	return slices.DeleteFunc(after, func(p kadm.DescribedProducer) bool {
		return p.CurrentTxnStartOffset < 0 || coordinated[p.ProducerID] || !slices.Contains(before, p)
	}), err
}

// AbortHanging aborts the transaction that begins at startOffset, if HangingProducers has it. Any
// other one could still commit in its other partitions.
func AbortHanging(ctx context.Context, admin TransactionAdmin, at PartitionName, startOffset int64) error {
	set := kadm.TopicsSet{}
	set.Add(at.Topic, at.Partition)
	hanging, err := HangingProducers(ctx, admin, set)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(hanging, func(p kadm.DescribedProducer) bool {
		return p.CurrentTxnStartOffset == startOffset
	})
	if i < 0 {
		return fmt.Errorf("no hanging transaction begins at offset %d: check the offset. If varve cluster txn list "+
			"has the producer, stop it and wait for its transaction's timeout", startOffset)
	}

	p := hanging[i]
	written, err := admin.WriteTxnMarkers(ctx, kadm.TxnMarkers{ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch,
		CoordinatorEpoch: max(p.CoordinatorEpoch, 0), Topics: set})
	result := ErrNoResponse
	written.EachPartition(func(r kadm.TxnMarkersPartitionResponse) { result = r.Err })
	return cmp.Or(err, result)
}
