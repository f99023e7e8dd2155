package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/metadata/postgres"
)

// A ForkTask makes a topic that has the records of another one up to a moment.
type ForkTask struct {
	Topic  string          `json:"topic"`
	As     string          `json:"as"`
	At     *time.Time      `json:"at"`   // nil: the fork has all records
	Ends   map[int32]int64 `json:"ends"` // first offsets that partitions do not have; these go before At
	DryRun bool            `json:"dry_run"`

	// AllowGaps has the fork made although the bucket lacks some of its records.
	AllowGaps bool `json:"allow_gaps,omitempty"`
}

func (*ForkTask) Path() string { return "topics/fork" }

func (t *ForkTask) Do(ctx context.Context, at Environment) (any, error) {
	if err := CheckNames(t.As); err != nil {
		return nil, err
	}
	for partition, end := range t.Ends {
		if partition < 0 || end < 0 {
			return nil, fmt.Errorf("partition %d cannot end at offset %d: neither may be negative", partition, end)
		}
	}

	// The fork gets the records and the settings of the original.
	if err := requireOnTopic(at.Caller, t.Topic, kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs); err != nil {
		return nil, err
	}
	if err := requireToFill(at.Caller, t.As); err != nil {
		return nil, err
	}

	f := forkRun{topic: t.Topic, as: t.As, until: math.MaxInt64, ends: t.Ends, dryRun: t.DryRun, out: at.Out,
		allowGaps: t.AllowGaps, cfg: at.Cfg, store: at.Store, caller: at.Caller}
	if t.At != nil {
		f.until = t.At.UnixMilli()
	}
	err := f.run(ctx)
	if !t.DryRun {
		at.Caller.Made(t.As, "a fork of "+t.Topic, err)
	}
	return f.shown, err
}

// requireToShare returns an error if the fork would share removed records which the caller may not
// see. The owner of a fork can restore all of the segment in which its log begins.
//
// It goes by the log start that the command has read, and saves the work. makeTopic decides.
func (f *forkRun) requireToShare(p *forkedPartition) error {
	hasRemoved := func(s metadata.RemoteSegment) bool { return s.BaseOffset < p.start && p.start < s.EndOffset }
	if !slices.ContainsFunc(p.rows, hasRemoved) {
		return nil
	}
	if err := requireToUndo(f.caller, f.topic); err != nil {
		return fmt.Errorf("%w: %w", postgres.ErrRemovedRecords, err)
	}
	return nil
}

// makeTopic makes the fork of copies. It fails if they have removed records by now which the caller
// may not see.
func (f *forkRun) makeTopic(ctx context.Context, starts []int64, copies []metadata.SegmentCopy) error {
	err := f.store.ForkWithoutRemoved(ctx, f.as, starts, copies)
	if !errors.Is(err, postgres.ErrRemovedRecords) {
		return err
	}

	// The audit log gets each right that is refused. So the command asks only when it has to.
	if err := requireToUndo(f.caller, f.topic); err != nil {
		return fmt.Errorf("records of topic %s were removed meanwhile, and the fork would share them: %w. No topic "+
			"was made; you may repeat the command", f.topic, err)
	}
	return f.store.Fork(ctx, f.as, starts, copies)
}
