package fork

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"varve/commitlog"
	"varve/internal/client/kafkaops"
	"varve/metadata"
	"varve/tiering"
)

// alignTimeout bounds the search for transactions that a fork would split.
const alignTimeout = 2 * time.Minute

// alignEnds ends partitions before the commits that other partitions of the fork lack.
func (f *forkRun) alignEnds(ctx context.Context, im *metadata.Image, partitions []*forkedPartition) error {
	if len(partitions) < 2 || len(partitionsThatLack(partitions)) > 0 { // a dry run does not know their ends
		return nil
	}
	cuts := make([]*kafkaops.LogCut, len(partitions))
	var transactional atomic.Bool
	err := f.each(ctx, partitions, func(ctx context.Context, p *forkedPartition) error {
		cut := &kafkaops.LogCut{PartitionInfo: f.infoOf(p), Start: p.start, End: max(p.start, p.end)}
		if cuts[cut.Partition] = cut; f.mayHaveCommits(ctx, p) {
			transactional.Store(true)
		} else {
			cut.Start = cut.End
		}
		return ctx.Err()
	})
	if err != nil || !transactional.Load() {
		return err
	}

	leaders, end := f.Connect(im)
	defer end()
	reading, cancel := context.WithTimeout(ctx, alignTimeout)
	defer cancel()
	if err := kafkaops.AlignCuts(reading, leaders, cuts); err != nil {
		f.say("warning: a transaction may count in only some partitions of the fork: %v", err)
	}
	for i, p := range partitions {
		if cuts[i].End < p.end {
			f.say("partition %d ends before offset %d instead of %d: another one lacks the commit there",
				i, cuts[i].End, p.end)
			p.end, p.cut = cuts[i].End, true
		}
	}
	return ctx.Err()
}

// mayHaveCommits spares a topic without transactions all reads of records.
func (f *forkRun) mayHaveCommits(ctx context.Context, p *forkedPartition) bool {
	i := slices.IndexFunc(p.rows, func(s metadata.RemoteSegment) bool { return s.EndOffset >= p.end })
	if i < 0 || p.end <= p.start {
		return false
	}
	producers, _, err := tiering.ProducersAt(ctx, f.bucket, &p.rows[i]) // a shared segment has none
	// The cut of another partition may split a transaction of this one.
	hasCuts := f.until != math.MaxInt64 || len(f.ends) > 0
	return err != nil || p.rows[i].Shares != nil && hasCuts ||
		slices.ContainsFunc(producers, func(p commitlog.ProducerInfo) bool { return p.CoordinatorEpoch >= 0 })
}

func (f *forkRun) infoOf(p *forkedPartition) kafkaops.PartitionInfo {
	return kafkaops.PartitionInfo{TopicID: p.TopicID, Leader: int32(p.Leader),
		PartitionName: kafkaops.PartitionName{Topic: f.topic, Partition: p.TopicPartition.Partition}}
}
