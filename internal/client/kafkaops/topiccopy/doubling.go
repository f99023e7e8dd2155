package topiccopy

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/kafkaops"
	"varve/internal/config"
)

// A DoublingError refuses to append a topic to one that has had its first records, as a promoted mirror, a migrated
// topic or a fork has.
type DoublingError struct {
	Partition int32 // the first such one
	// StartOffsets are where the topics part; nil: that cannot be told.
	StartOffsets StartOffsets
}

// Error says why nothing was copied.
func (e *DoublingError) Error() string {
	return fmt.Sprintf("nothing was copied, because the target has had the source's older records, and its consumers "+
		"would get those of partition %d twice", e.Partition)
}

// An overlap says what a partition of the target has had of the source.
type overlap struct {
	doubles   bool  // a copy from the start would repeat records
	start     int64 // from which to copy; Unknown: the source's start
	isUnknown bool  // that start
}

// refuseDoubling returns a *DoublingError if a partition that is copied from its start would get records again.
func (o Options) refuseDoubling(ctx context.Context, copiers []*copier) error {
	mayHaveMoved := o.Source.Name == o.Target.Name ||
		o.Source.Client != o.Target.Client && (o.Source.wasMirror(ctx) || o.Target.wasMirror(ctx))

	overlaps := slices.Repeat([]overlap{{start: kafkaops.Unknown}}, int(copiers[len(copiers)-1].partition)+1)
	err := forEach(copiers, func(c *copier) (err error) {
		overlaps[c.partition], err = c.findOverlap(ctx, mayHaveMoved)
		return err
	})
	first := slices.IndexFunc(overlaps, func(found overlap) bool { return found.doubles })
	if err != nil || first < 0 {
		return err
	}

	refusal := &DoublingError{Partition: int32(first), StartOffsets: StartOffsets{}}
	for partition, found := range overlaps {
		if found.isUnknown {
			return &DoublingError{Partition: int32(partition)}
		}
		if found.start != kafkaops.Unknown {
			refusal.StartOffsets[int32(partition)] = found.start
		}
	}
	return refusal
}

// wasMirror reports whether Varve says that the topic is or was a mirror.
func (t Topic) wasMirror(ctx context.Context) bool {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: t.Name, ConfigNames: []string{config.MirrorState}}}
	resp, err := req.RequestWith(ctx, t.Client)
	if err != nil || len(resp.Resources) == 0 {
		return false
	}
	return slices.ContainsFunc(resp.Resources[0].Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == config.MirrorState && c.Value != nil && *c.Value != ""
	})
}

func (c *copier) findOverlap(ctx context.Context, mayHaveMoved bool) (overlap, error) {
	if start, isGiven := c.StartOffsets[c.partition]; isGiven {
		return overlap{start: start}, nil
	}
	source, sourceErr := c.from.LogRange(ctx, false)
	target, targetErr := c.to.LogRange(ctx, false)
	if err := cmp.Or(sourceErr, targetErr); err != nil {
		return overlap{}, err
	}
	if last, resumes := c.lastCheckpoint(source); resumes {
		return overlap{start: max(last.Next, source.Start)}, nil
	}

	last, err := c.lastShared(ctx, max(source.Start, target.Start), min(source.End, target.End))
	if err != nil {
		return overlap{}, err
	}
	if last == kafkaops.Unknown { // the target may have removed all that they shared
		cannotTell := mayHaveMoved && source.Start < min(target.Start, source.End)
		return overlap{doubles: cannotTell, start: kafkaops.Unknown, isUnknown: cannotTell}, nil
	}

	// If the target has nothing at the source's next offset, it may have compacted that record away.
	next, sourceErr := (&cursor{from: c.from, end: min(source.End, target.End)}).seek(ctx, last+1)
	own, targetErr := (&cursor{from: c.to, end: target.End}).seek(ctx, last+1)
	isUnknown := next != nil && (own == nil || own.Offset > next.Offset)
	return overlap{doubles: true, start: last + 1, isUnknown: isUnknown}, cmp.Or(sourceErr, targetErr)
}

// lastShared returns the last offset of those from start on at which both have the same record, or Unknown.
func (c *copier) lastShared(ctx context.Context, start, end int64) (int64, error) {
	last, err := c.nextShared(ctx, start, end)
	if err != nil || last == kafkaops.Unknown {
		return kafkaops.Unknown, err
	}

	for last+1 < end {
		middle := last + (end-last)/2
		switch found, err := c.nextShared(ctx, middle, end); {
		case err != nil:
			return kafkaops.Unknown, err
		case found == kafkaops.Unknown:
			end = middle
		default:
			last = found
		}
	}
	return last, nil
}

// nextShared returns the first offset of a range at which both have a record, if that is the same, and else Unknown.
func (c *copier) nextShared(ctx context.Context, offset, end int64) (int64, error) {
	source, target := cursor{from: c.from, end: end}, cursor{from: c.to, end: end}
	for {
		a, sourceErr := source.seek(ctx, offset)
		b, targetErr := target.seek(ctx, offset)
		if err := cmp.Or(sourceErr, targetErr); err != nil || a == nil || b == nil {
			return kafkaops.Unknown, err
		}

		switch {
		case a.Offset != b.Offset:
			offset = max(a.Offset, b.Offset)
		case isCopy(a, b):
			return a.Offset, nil
		default:
			return kafkaops.Unknown, nil
		}
	}
}
