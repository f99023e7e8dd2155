package kafkaops

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Move is a running or planned reassignment of a partition.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`     // the preferred leader first
	Reason    string  `json:"reason"` // the planner's, ManualMove or UnknownReason
	Bytes     *int64  `json:"bytes"`  // estimate of what all new replicas copy; nil: unknown
}

// Reasons of moves, beside the planner's.
const (
	ManualMove    = "manual"
	UnknownReason = "unknown"
)

// Name returns the partition that moves.
func (m Move) Name() PartitionName { return PartitionName{m.Topic, m.Partition} }

// Adding returns the brokers that gain a replica.
func (m Move) Adding() []int32 { return Without(m.To, m.From) }

// Removing returns the brokers that lose their replica.
func (m Move) Removing() []int32 { return Without(m.From, m.To) }

// Without returns a copy of ids that lacks those in drop.
func Without[ID ~int32](ids, drop []ID) []ID {
	return slices.DeleteFunc(append([]ID{}, ids...), func(id ID) bool { return slices.Contains(drop, id) })
}

// ListMoves returns the running reassignments by topic and partition, without reasons and sizes. Those of deleted
// topics are listed only if they are among only, which limits the list unless it is empty. It needs Describe on the
// cluster.
func ListMoves(ctx context.Context, client kmsg.Requestor, only kadm.TopicsSet) ([]Move, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	for _, t := range only.Sorted() {
		req.Topics = append(req.Topics,
			kmsg.ListPartitionReassignmentsRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	var moves []Move
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			moves = append(moves, Move{Topic: t.Topic, Partition: p.Partition, Reason: UnknownReason,
				From: Without(p.Replicas, p.AddingReplicas), To: Without(p.Replicas, p.RemovingReplicas)})
		}
	}
	slices.SortFunc(moves, func(a, b Move) int { return a.Name().Compare(b.Name()) })
	return moves, kerr.ErrorForCode(resp.ErrorCode)
}

// CurrentReplicas returns the replicas of the partitions of topics. Unlike FindTopics, it uses no cache.
func CurrentReplicas(ctx context.Context, client kmsg.Requestor, topics []string) (map[PartitionName][]int32, error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	replicas := map[PartitionName][]int32{}
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return nil, fmt.Errorf("topic %s: %w", *t.Topic, WithMessage(err, Reason(err)))
		}
		for _, p := range t.Partitions {
			replicas[PartitionName{*t.Topic, p.Partition}] = p.Replicas
		}
	}
	return replicas, nil
}

// ReplicationFactors returns for each topic how many replicas its first partition has, or will have after its move.
// Metadata lists both old and new replicas meanwhile. If moves cannot be listed, the shortest list stands in.
func ReplicationFactors(ctx context.Context, client kmsg.Requestor, topics kadm.TopicDetails) map[string]int {
	factors := map[string]int{}
	var mayMove kadm.TopicsSet
	for name, t := range topics {
		if factors[name] = len(t.Partitions[0].Replicas); len(t.Partitions[0].ISR) < factors[name] {
			mayMove.Add(name, 0)
			for _, p := range t.Partitions {
				factors[name] = min(factors[name], len(p.Replicas))
			}
		}
	}
	if len(mayMove) > 0 {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		moves, _ := ListMoves(ctx, client, mayMove)
		for _, m := range moves {
			factors[m.Topic] = len(m.To)
		}
	}
	return factors
}

// MoveProgress says how far a running move has come.
type MoveProgress struct {
	Move
	CopiedBytes *int64 `json:"copied_bytes"` // by all new replicas; nil: one of their brokers does not respond
}

// Percent returns an estimate below 100, or Unknown. It is unknown once more was copied than Bytes, which shrinks
// when the leader uploads a segment.
func (p MoveProgress) Percent() int64 {
	if p.Bytes == nil || p.CopiedBytes == nil || *p.CopiedBytes > *p.Bytes {
		return Unknown
	}
	return min(*p.CopiedBytes*100/max(*p.Bytes, 1), 99)
}

// MeasureMoves asks the brokers that gain replicas how much they have copied, all at once.
func MeasureMoves(ctx context.Context, admin *kadm.Client, moves []Move) []MoveProgress {
	gains := map[int32]kadm.TopicsSet{}
	for _, m := range moves {
		for _, id := range m.Adding() {
			set := gains[id]
			set.Add(m.Topic, m.Partition)
			gains[id] = set
		}
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	dirs := map[int32]kadm.DescribedLogDirs{}
	var mu sync.Mutex // guards dirs
	var requests sync.WaitGroup
	for id, set := range gains {
		requests.Go(func() {
			described, _ := admin.DescribeBrokerLogDirs(ctx, id, set) // without directories the size is unknown
			mu.Lock()
			defer mu.Unlock()
			dirs[id] = described
		})
	}
	requests.Wait()

	progress := []MoveProgress{}
	for _, m := range moves {
		progress = append(progress, MoveProgress{m, copiedBytes(m, dirs)})
	}
	return progress
}

func copiedBytes(m Move, dirs map[int32]kadm.DescribedLogDirs) *int64 {
	var sum int64
	for _, id := range m.Adding() {
		if len(dirs[id]) == 0 {
			return nil
		}
		replica, _ := dirs[id].LookupPartition(m.Topic, m.Partition) // it may not have been created yet
		sum += replica.Size
	}
	return &sum
}
