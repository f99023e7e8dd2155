package topiccopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// A Layout is what a new target takes from its source.
type Layout struct {
	Partitions int32             `json:"partitions"`
	Settings   map[string]string `json:"settings"`
}

// An Exporter writes a topic into a file.
type Exporter interface {
	Begin(Layout) error
	Write(*kgo.Record) error
}

// Export gives the committed records of o.Source to an Exporter, in place of o.Target, partition by partition. After
// an error, the file is of no use. What the topic did not give, as behind an open transaction, is in the result.
func Export(ctx context.Context, o Options, to Exporter) ([]Partition, error) {
	topic, starts := o.Source, o.StartOffsets
	from, err := topic.open(ctx)
	if err != nil {
		return nil, err
	}
	if err := starts.checkPartitions(len(from.partitions)); err != nil {
		return nil, err
	}
	chosen, err := from.choose(o.Partitions)
	if err != nil {
		return nil, err
	}
	settings, _, err := topic.inheritedSettings(ctx)
	if err != nil {
		return nil, err
	}
	lacking, err := topic.decodingSettings(ctx)
	if err != nil {
		return nil, err
	}
	if lacking != "" {
		o.Note(fmt.Sprintf("the file does not get the source's %s: set that after an import to decode the records "+
			"in the same way", lacking))
	}
	if err := to.Begin(Layout{Partitions: int32(len(from.partitions)), Settings: settings}); err != nil {
		return nil, err
	}

	results := make([]Partition, len(chosen))
	for i, partition := range chosen {
		e := &export{from: from.partitions[partition], to: to, result: Partition{Partition: partition}}
		if err := e.run(ctx, o, o.snapshotConfig(from, partition)); err != nil {
			return nil, err
		}
		results[i] = e.result
	}
	return results, nil
}

// An export writes one partition.
type export struct {
	from     reader
	to       Exporter
	snapshot *kafkaops.Snapshot

	next    int64
	removed int64 // offsets that the source has lost before they were read
	result  Partition
}

func (e *export) run(ctx context.Context, o Options, cfg kafkaops.SnapshotConfig) error {
	all, allErr := e.from.LogRange(ctx, false)
	stable, stableErr := e.from.LogRange(ctx, true)
	if err := cmp.Or(allErr, stableErr); err != nil {
		return err
	}
	e.next = all.Start
	if start, isGiven := o.StartOffsets[e.result.Partition]; isGiven {
		e.next = start
		cfg.Resumes = o.resumptionAt(ctx, cfg, stable, start)
	}
	if cfg.Resumes != nil {
		cfg.Remedy = "export the whole topic, without --start-offsets. A higher delete.retention.ms brings no " +
			"tombstone back, and would only hide this error"
	}
	if cfg.Resumes != nil && o.PreviousRun.IsZero() {
		cfg.Remedy = "say with --previous-run when the last export began, or " + cfg.Remedy
	}
	if err := checkStart(e.result.Partition, e.next, all, cfg.Compaction); err != nil {
		return err
	}

	e.snapshot = kafkaops.NewSnapshot(cfg)
	var doubt error
	for end := stable.End; e.next < end && doubt == nil; {
		if err := e.writeUpTo(ctx, end); err != nil {
			return err
		}
		end, doubt = e.snapshot.Extend(ctx, end)
	}

	// No earlier value of the setting is known, so only the user can tell.
	if doubt == nil && e.snapshot.IsResumed() && e.snapshot.Compacts() && e.snapshot.HasGaps() {
		o.Note(fmt.Sprintf("compaction has removed records of partition %d behind its start offset. If "+
			"delete.retention.ms was raised since the last export, deletions may be missing: export the whole topic",
			e.result.Partition))
	}

	e.result.NextOffset = kafkaops.OrNil(e.next)
	switch {
	case doubt != nil && !errors.Is(doubt, kafkaops.ErrUncheckedDeletions): // no import may take the file for whole
		return fmt.Errorf("partition %d: %w", e.result.Partition, doubt)
	case e.removed > 0:
		e.result.Error = fmt.Sprintf("%d offsets left the source before they were copied", e.removed)
	case doubt != nil:
		e.result.Error = doubt.Error()
	case e.next < all.End:
		e.result.Error = fmt.Sprintf("offsets %d to %d wait for an open transaction, and are not in the file", e.next,
			all.End-1)
	}
	return nil
}

func (e *export) writeUpTo(ctx context.Context, end int64) error {
	for e.next < end {
		f, err := e.from.Fetch(ctx, e.next, true)
		if err != nil {
			return err
		}
		f = f.Below(end)
		if f.Bytes == 0 {
			e.removed += f.Next - e.next
		}
		e.snapshot.Take(f)

		for _, r := range f.Records {
			if err := checkTimestamp(r); err != nil {
				return fmt.Errorf("partition %d: %w", e.result.Partition, err)
			}
			if err := e.to.Write(r); err != nil {
				return err
			}
			e.result.Copied++
		}
		e.next = f.Next
	}
	return nil
}
