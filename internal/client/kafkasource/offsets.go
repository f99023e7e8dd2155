package kafkasource

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// What ListOffsets takes in the place of a time, and as an isolation level.
const (
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

const partitionsAtOnce = 2000

type partitionName struct {
	topic  string
	number int32
}

func (p *Partition) name() partitionName { return partitionName{p.Topic.Name, p.Number} }

func byTopic(partitions []*Partition) map[string][]*Partition {
	topics := map[string][]*Partition{}
	for _, p := range partitions {
		topics[p.Topic.Name] = append(topics[p.Topic.Name], p)
	}
	return topics
}

// TakeEnd notes where the source says that the partition ends at a time.
func (p *Partition) TakeEnd(end int64, now time.Time) {
	if end != p.End || p.EndSince.IsZero() {
		p.EndSince = now
	}
	p.End = end
}

// UpdateBounds sets the offsets or else the Err of each partition, and returns one such error. from is a Source, or the
// leader of all.
func UpdateBounds(ctx context.Context, from kmsg.Requestor, all []*Partition) error {
	for _, p := range all {
		p.Err = nil
	}
	list := func(isolation int8, at int64, found func(*Partition, int64)) error {
		return listOffsets(ctx, from, all, isolation, func(*Topic) int64 { return at }, found)
	}
	return cmp.Or(list(readUncommitted, earliest, func(p *Partition, offset int64) { p.Start = offset }),
		list(readCommitted, latest, func(p *Partition, offset int64) { p.Stable = offset }),
		list(readUncommitted, latest, func(p *Partition, offset int64) { p.TakeEnd(offset, time.Now()) }))
}

// OffsetsAt calls found with the first offset that each partition has at a time (ms) or later, or with -1.
func (s Source) OffsetsAt(ctx context.Context, all []*Partition, at func(*Topic) int64,
	found func(*Partition, int64)) error {
	return listOffsets(ctx, s, all, readUncommitted, at, found)
}

// listOffsets leaves out the partitions with an Err.
func listOffsets(ctx context.Context, from kmsg.Requestor, all []*Partition, isolation int8, at func(*Topic) int64,
	found func(*Partition, int64)) (failed error) {
	all = slices.DeleteFunc(slices.Clone(all), func(p *Partition) bool { return p.Err != nil })
	for some := range slices.Chunk(all, partitionsAtOnce) {
		req := kmsg.NewPtrListOffsetsRequest()
		req.IsolationLevel = isolation
		for name, partitions := range byTopic(some) {
			asked := kmsg.ListOffsetsRequestTopic{Topic: name}
			for _, p := range partitions {
				one := kmsg.NewListOffsetsRequestTopicPartition()
				one.Partition, one.Timestamp = p.Number, at(p.Topic)
				asked.Partitions = append(asked.Partitions, one)
			}
			req.Topics = append(req.Topics, asked)
		}

		resp, err := req.RequestWith(ctx, from)
		answers := map[partitionName]kmsg.ListOffsetsResponseTopicPartition{}
		for _, t := range cmp.Or(resp, &kmsg.ListOffsetsResponse{}).Topics {
			for _, p := range t.Partitions {
				answers[partitionName{t.Topic, p.Partition}] = p
			}
		}
		for _, p := range some {
			answer, answered := answers[p.name()]
			if p.fail("offsets", answered, answer.ErrorCode, err); p.Err == nil {
				found(p, answer.Offset)
			}
			failed = cmp.Or(failed, p.Err)
		}
	}
	return failed
}

// fail sets Err unless a response had the partition without an error code. err is that of the request.
func (p *Partition) fail(what string, answered bool, code int16, err error) {
	if err = cmp.Or[error](err, kerr.LeaderNotAvailable); answered {
		err = kerr.ErrorForCode(code)
	}
	if p.Err = nil; err != nil {
		p.Err = fmt.Errorf("asking Kafka for %s of topic %s, partition %d: %w", what, p.Topic.Name, p.Number, err)
	}
}

// A Position is the end of a copy, and the source's leader epoch of the last offset before it.
type Position struct {
	End   int64
	Epoch int32
}

// StillHas reports for each partition of a leader whether its log has the history of a copy, or else sets its Err. Two
// logs that have the same leader epoch at an offset are the same up to there (KIP-320).
func StillHas(ctx context.Context, leader kmsg.Requestor, copies map[*Partition]Position) map[*Partition]bool {
	if len(copies) == 0 {
		return nil
	}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for name, partitions := range byTopic(slices.Collect(maps.Keys(copies))) {
		asked := kmsg.OffsetForLeaderEpochRequestTopic{Topic: name}
		for _, p := range partitions {
			asked.Partitions = append(asked.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: p.Number, CurrentLeaderEpoch: p.Epoch, LeaderEpoch: copies[p].Epoch})
		}
		req.Topics = append(req.Topics, asked)
	}
	resp, err := req.RequestWith(ctx, leader)
	answers := map[partitionName]kmsg.OffsetForLeaderEpochResponseTopicPartition{}
	for _, t := range cmp.Or(resp, &kmsg.OffsetForLeaderEpochResponse{}).Topics {
		for _, p := range t.Partitions {
			answers[partitionName{t.Topic, p.Partition}] = p
		}
	}
	same := map[*Partition]bool{}
	for p, copied := range copies {
		answer, answered := answers[p.name()]
		if p.fail("epochs", answered, answer.ErrorCode, err); p.Err == nil {
			same[p] = answer.LeaderEpoch == copied.Epoch && answer.EndOffset >= copied.End
		}
	}
	return same
}
