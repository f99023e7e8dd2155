package disks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"varve/commitlog"
	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/replica"
)

// keptSweep is how often a broker looks for logs of topics that cannot be restored any more.
const keptSweep = time.Minute

// Store is what a Sweeper needs of Postgres. internal/store documents the methods.
type Store interface {
	NeededTopics(ctx context.Context, ids []metadata.TopicID) ([]metadata.TopicID, error)
	ArchiveTopics(ctx context.Context, ids []metadata.TopicID) error
	PutAwayErased(ctx context.Context) error
}

// SweeperConfig configures a Sweeper. All fields are required.
type SweeperConfig struct {
	Dirs       []*commitlog.Dir
	Store      Store
	Partitions *replica.Manager
	Image      func() *metadata.Image
	// Visible returns an image without its deleted topics: the same one if it has none.
	Visible func(*metadata.Image) *metadata.Image
	// Refused returns true while the database lacks commits that this broker has seen.
	Refused func() bool
	Logger  *slog.Logger
}

// A Sweeper removes the logs of deleted topics. It is safe for concurrent use.
type Sweeper struct {
	cfg          SweeperConfig
	wake         jobs.Signal
	shortOfSpace sync.Map // paths of the log directories that need the space of deleted topics
}

// NewSweeper returns a Sweeper, whose Job the caller runs.
func NewSweeper(cfg SweeperConfig) *Sweeper { return &Sweeper{cfg: cfg, wake: jobs.NewSignal()} }

// Job returns the periodic work, for every broker.
func (s *Sweeper) Job() jobs.Job {
	return jobs.Job{Name: "deleted-logs", Every: keptSweep, Wake: s.wake, RunOnce: s.sweepKept,
		Warning: "logs of deleted topics not removed, will be tried again"}
}

// sweepKept removes the logs of deleted topics that cannot be restored any more, and has those
// archived whose space a disk needs.
func (s *Sweeper) sweepKept(ctx context.Context) (failed error) {
	if im := s.cfg.Image(); s.cfg.Visible(im) != im && !s.cfg.Refused() {
		failed = errors.Join(s.archiveForSpace(ctx), s.cfg.Store.PutAwayErased(ctx))
	}
	for _, d := range s.cfg.Dirs {
		if d.Failure() != nil || d.Stuck() { // it would hold up the others
			continue
		}
		if err := s.dropUnneeded(ctx, d); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", d.Path(), err))
		}
	}
	return failed
}

// dropUnneeded removes those logs of a directory whose topics are gone for good.
func (s *Sweeper) dropUnneeded(ctx context.Context, d *commitlog.Dir) error {
	// The logs are listed before Postgres is asked: a topic that is deleted in between is not in
	// the response, and its log must not be taken for an old one.
	logs := d.Kept()
	if len(logs) == 0 || s.cfg.Refused() { // the right database may come back, and need them
		return nil
	}
	ids := make([]metadata.TopicID, len(logs))
	for i, log := range logs {
		ids[i] = log.TopicID
	}

	needed, err := s.cfg.Store.NeededTopics(ctx, ids)
	if err != nil {
		return err
	}
	_, err = d.DropKept(slices.DeleteFunc(logs, func(log commitlog.KeptLog) bool {
		return slices.Contains(needed, log.TopicID)
	}))
	return err
}

// archiveForSpace archives the deleted topics that have logs in nearly full directories. That closes
// these logs, and the next DropKept removes them.
func (s *Sweeper) archiveForSpace(ctx context.Context) error {
	var ids []metadata.TopicID
	for _, d := range s.cfg.Dirs {
		if _, short := s.shortOfSpace.LoadAndDelete(d.Path()); !short {
			continue
		}
		s.cfg.Partitions.All(func(p *replica.Partition) {
			if l := p.Log(); metadata.IsHidden(p.Topic()) && l.DirPath() == d.Path() && l.Size() > 0 {
				ids = append(ids, p.Key().TopicID)
			}
		})

		// A full disk may have had no room to open a log under its hidden name.
		for _, log := range d.Kept() {
			ids = append(ids, log.TopicID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return s.cfg.Store.ArchiveTopics(ctx, ids)
}

// DropKept removes the closed logs of deleted topics in a log directory, because its disk is nearly
// full, and returns how many. It does not wait for Postgres, which has to agree to closing others.
func (s *Sweeper) DropKept(path string) int {
	s.shortOfSpace.Store(path, true)
	s.wake.Notify()

	i := slices.IndexFunc(s.cfg.Dirs, func(d *commitlog.Dir) bool { return d.Path() == path })
	if i < 0 {
		return 0
	}

	d := s.cfg.Dirs[i]

	// The log of a topic that was restored may not be back yet, on a full disk in particular.
	topics := s.cfg.Image().Topics
	logs := slices.DeleteFunc(d.Kept(), func(log commitlog.KeptLog) bool { return topics[log.TopicID] != nil })
	dropped, err := d.DropKept(logs)
	if err != nil {
		s.cfg.Logger.Warn("logs of deleted topics not removed, will be tried again", "dir", path, "error", err)
	}
	return dropped
}
