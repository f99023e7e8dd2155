// Package topiccopy copies the committed records of a topic or a file into the same partitions of a topic, each once.
//
// Its checkpoints are the offsets of a group in the target, with the source's offsets as their metadata. What the
// target has beyond a checkpoint is compared with the source, so a run may end at any moment.
package topiccopy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/client/kafkaops"
)

const partitionsAtOnce = 8

// A Topic is one end of a copy.
type Topic struct {
	Client *kgo.Client
	Name   string
}

// StartOffsets say, by partition, where a copy begins in its source. Other partitions are copied from their starts.
type StartOffsets map[int32]int64

// Options of a copy.
type Options struct {
	Source, Target Topic
	File           *Spool // in place of Source
	Append         bool   // the target may have other records, and other producers
	StartOffsets   StartOffsets
	PreviousRun    time.Time         // when the read began that has ended at StartOffsets; zero: unknown
	Partitions     []int32           // empty: all. Other runs may copy the others meanwhile
	Progress       func(records int) // is called concurrently
	Note           func(text string) // tells what a user may not expect of the target
}

// A Partition is the result of a run in one partition.
type Partition struct {
	Partition int32 `json:"partition"`
	Copied    int64 `json:"copied"` // records that this run has written
	// Superseded counts the records that were left out, because a compacted target has newer values of their keys.
	Superseded int64 `json:"superseded,omitempty"`
	// NextOffset is where a later run goes on in the source; nil: unknown, or the source is a file.
	NextOffset *int64 `json:"next_offset"`
	// Error says what the target lacks, and why; empty: nothing that the source had when this partition's turn came.
	Error string `json:"error,omitempty"`
}

// Run copies what the target lacks, and creates it if need be. After an error no record was written; failures of single
// partitions are in the result.
func Run(ctx context.Context, o Options) ([]Partition, error) {
	from, err := o.openSource(ctx)
	if err != nil {
		return nil, err
	}
	if err := o.StartOffsets.checkPartitions(len(from.partitions)); err != nil {
		return nil, err
	}
	chosen, err := from.choose(o.Partitions)
	if err != nil {
		return nil, err
	}
	targets, isCompacted, err := o.findTarget(ctx, from)
	if err != nil {
		return nil, err
	}
	saved, err := o.loadCheckpoints(ctx, from.origin)
	if err != nil {
		return nil, err
	}
	if targets == nil { // they are of a deleted topic
		saved.last = nil
	}

	copiers := make([]*copier, len(chosen))
	for i, partition := range chosen {
		copiers[i] = &copier{Options: o, partition: partition, from: from.partitions[partition], checkpoints: saved,
			source: o.snapshotConfig(from, partition), isTargetCompacted: isCompacted, rewritten: map[digest]bool{},
			next: kafkaops.Unknown, keepsNewer: isCompacted && o.Append && saved.hasRanges && o.File == nil}
	}
	if err := forEach(copiers, func(c *copier) error { return c.checkStartOffset(ctx) }); err != nil {
		return nil, err
	}

	isNew := targets == nil
	if isNew {
		if targets, err = o.createTarget(ctx, from); err != nil {
			return nil, err
		}
	}
	for _, c := range copiers {
		c.to = topicReader{&kafkaops.Reader{Client: o.Target.Client, PartitionInfo: targets[c.partition]}}
	}
	if o.Append && o.File == nil && !isNew {
		if err := o.refuseDoubling(ctx, copiers); err != nil {
			return nil, err
		}
	}

	results := make([]Partition, len(copiers))
	return results, forEach(copiers, func(c *copier) error {
		results[slices.Index(chosen, c.partition)] = c.result(c.run(ctx))
		return nil
	})
}

// forEach calls do for some copiers at a time, and returns the error of the lowest partition.
func forEach(copiers []*copier, do func(*copier) error) error {
	failures := make([]error, len(copiers))
	var running errgroup.Group
	running.SetLimit(partitionsAtOnce)
	for i, c := range copiers {
		running.Go(func() error {
			failures[i] = do(c)
			return failures[i]
		})
	}
	if running.Wait() == nil {
		return nil
	}
	return failures[slices.IndexFunc(failures, func(err error) bool { return err != nil })]
}

// checkPartitions returns an error if s names a partition that a source with count partitions lacks.
func (s StartOffsets) checkPartitions(count int) error {
	for _, partition := range slices.Sorted(maps.Keys(s)) {
		if int(partition) >= count {
			return fmt.Errorf("--start-offsets names partition %d, but the source's last one is %d", partition, count-1)
		}
	}
	return nil
}

// checkStart returns an error unless a copy can begin at offset.
func checkStart(partition int32, offset int64, source kafkaops.LogRange, compaction kafkaops.Compaction) error {
	warning := ""
	if compaction.IsKnown() {
		warning = ". Deletions among the removed records are then missing: only a whole new copy is sure to lack " +
			"their keys"
	}

	switch {
	case offset > source.End:
		return fmt.Errorf("start offset %d is beyond the end of partition %d of the source, which is %d: check "+
			"--start-offsets, and which cluster is the source", offset, partition, source.End)
	case offset < source.Start:
		return fmt.Errorf("the source no longer has start offset %d: its partition %d begins at %d. To copy what is "+
			"left, give %[2]d:%[3]d in --start-offsets%[4]s", offset, partition, source.Start, warning)
	}
	return nil
}
