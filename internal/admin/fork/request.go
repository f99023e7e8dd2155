package fork

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"varve/internal/admin/newtopic"
	"varve/internal/bucket"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// A Request says which records of Topic the new topic As gets.
type Request struct {
	Topic  string          `json:"topic"`
	As     string          `json:"as"`
	At     *time.Time      `json:"at"`   // nil: the fork has all records
	Ends   map[int32]int64 `json:"ends"` // first offsets that partitions do not have; these go before At
	DryRun bool            `json:"dry_run"`

	// AllowGaps has the fork made although the bucket lacks some of its records, also by compaction.
	AllowGaps bool `json:"allow_gaps,omitempty"`
}

// Validate returns an error if an offset or a partition of Ends is negative.
func (r Request) Validate() error {
	for partition, end := range r.Ends {
		if partition < 0 || end < 0 {
			return fmt.Errorf("partition %d cannot end at offset %d: neither may be negative", partition, end)
		}
	}
	return nil
}

// Config has what one fork needs. All fields are required.
type Config struct {
	Store  *postgres.Store
	Broker *config.Broker // for the defaults of topic settings
	Out    io.Writer      // gets the report, for people

	// OpenBucket returns the cluster's bucket.
	OpenBucket func(context.Context) (*bucket.Handle, error)
	// Connect returns connections to the brokers of an image, which the fork uses alone until it calls end.
	Connect func(*metadata.Image) (leaders kafkaops.Leaders, end func())
	// Index finds the offsets that may have records of a time range.
	Index kafkaops.Index
	// AuthorizeRemoved returns an error unless the fork may share records that were removed from the original.
	// It is called only if there are some, perhaps concurrently.
	AuthorizeRemoved func() error
}

// Run makes the fork of a valid request, and returns what it has of each partition. It waits for the uploads of
// these records. After a failure the new topic is there whole, or not at all.
func Run(ctx context.Context, cfg Config, req Request) ([]newtopic.Range, error) {
	f := forkRun{Config: cfg, topic: req.Topic, as: req.As, until: math.MaxInt64, ends: req.Ends, dryRun: req.DryRun,
		allowGaps: req.AllowGaps}
	if req.At != nil {
		f.until = req.At.UnixMilli()
	}

	err := f.run(ctx)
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
	if err := f.AuthorizeRemoved(); err != nil {
		return fmt.Errorf("%w: %w", postgres.ErrRemovedRecords, err)
	}
	return nil
}

// makeTopic makes the fork of copies. It fails if they have removed records by now which the caller
// may not see.
func (f *forkRun) makeTopic(ctx context.Context, starts []int64, copies []metadata.SegmentCopy) error {
	err := f.Store.ForkWithoutRemoved(ctx, f.as, starts, copies)
	if !errors.Is(err, postgres.ErrRemovedRecords) {
		return err
	}

	// The audit log gets each permission that is refused. So the command asks only when it has to.
	if err := f.AuthorizeRemoved(); err != nil {
		return fmt.Errorf("records of topic %s were removed meanwhile, and the fork would share them: %w. No topic "+
			"was made; you may repeat the command", f.topic, err)
	}
	return f.Store.Fork(ctx, f.as, starts, copies)
}
