package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/store/postgres"
	"varve/metadata"
)

// A ForkRequest says which records of Topic the new topic As gets.
type ForkRequest struct {
	Topic  string          `json:"topic"`
	As     string          `json:"as"`
	At     *time.Time      `json:"at"`   // nil: the fork has all records
	Ends   map[int32]int64 `json:"ends"` // first offsets that partitions do not have; these go before At
	DryRun bool            `json:"dry_run"`

	// AllowGaps has the fork made although the bucket lacks some of its records.
	AllowGaps bool `json:"allow_gaps,omitempty"`
}

// Fork makes a topic that has the records of another one up to a moment. It waits for the uploads
// of these records. After a failure the new topic is there whole, or not at all.
func (s *Service) Fork(ctx context.Context, who Caller, req ForkRequest, progress Progress) ([]ShownRange, error) {
	if err := CheckNames(req.As); err != nil {
		return nil, err
	}
	for partition, end := range req.Ends {
		if partition < 0 || end < 0 {
			return nil, fmt.Errorf("partition %d cannot end at offset %d: neither may be negative", partition, end)
		}
	}

	// The fork gets the records and the settings of the original.
	if err := requireOnTopic(who, req.Topic, kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs); err != nil {
		return nil, err
	}
	if err := requireToFill(who, req.As); err != nil {
		return nil, err
	}

	f := forkRun{topic: req.Topic, as: req.As, until: math.MaxInt64, ends: req.Ends, dryRun: req.DryRun,
		out: progress.Lines(), allowGaps: req.AllowGaps, service: s, store: s.Store, caller: who}
	if req.At != nil {
		f.until = req.At.UnixMilli()
	}
	err := f.run(ctx)
	if !req.DryRun {
		who.Audit(kmsg.ACLOperationCreate, TopicResource(req.As), "a fork of "+req.Topic, err)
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

	// The audit log gets each permission that is refused. So the command asks only when it has to.
	if err := requireToUndo(f.caller, f.topic); err != nil {
		return fmt.Errorf("records of topic %s were removed meanwhile, and the fork would share them: %w. No topic "+
			"was made; you may repeat the command", f.topic, err)
	}
	return f.store.Fork(ctx, f.as, starts, copies)
}
