package tier

import (
	"context"
	"errors"
	"iter"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/jobs"
	"varve/metadata"
)

// ErrPostponed ends the work on a partition without a failure. A later pass goes on.
var ErrPostponed = errors.New("the work is postponed")

// A Condition is what has to hold while a job works. Conditions combine with |.
type Condition uint8

const (
	// CurrentDatabase means that Postgres is neither another database nor an older one than before. What such a one
	// says is no reason to give up records: the right one may come back.
	CurrentDatabase Condition = 1 << iota
	// OwnedBucket means that no restored cluster has taken the bucket, and so relies on the objects that it has found.
	OwnedBucket
)

// BucketOwnership is what a Runner needs of an objstore.Ownership.
type BucketOwnership interface {
	Evicted() bool
	Confirm(ctx context.Context) bool
}

// A Runner has the rules that all LeaderJobs of a broker share. All fields are required. It is safe for concurrent use.
type Runner struct {
	Led       iter.Seq[LedPartition] // the partitions that this broker leads
	Refused   func() bool            // Config.Refused
	Ownership BucketOwnership
	Errors    *prometheus.CounterVec // by LeaderJob.Name
	Log       *slog.Logger
}

// Allows reports whether needs hold as far as is known. It sends no request, so long work can ask often.
func (r *Runner) Allows(needs Condition) bool {
	if needs&CurrentDatabase != 0 && r.Refused() {
		return false
	}
	return needs&OwnedBucket == 0 || !r.Ownership.Evicted()
}

// Confirm is Allows, but asks the store whose the bucket is. A job calls it before it replaces segments.
func (r *Runner) Confirm(ctx context.Context, needs Condition) bool {
	if !r.Allows(needs &^ OwnedBucket) {
		return false
	}
	return needs&OwnedBucket == 0 || r.Ownership.Confirm(ctx)
}

// A LeaderJob works on each partition that this broker leads, one after another. S is what it remembers of one
// partition. It is zero at the start of every leader epoch, because another leader may have changed anything.
//
// Its methods must not be called concurrently.
type LeaderJob[S any] struct {
	Runner *Runner
	Name   string // in the log, and the label of the metric of errors
	Needs  Condition
	// Attempts shows other jobs where this one is at work, and has its backoff. Jobs that share it exclude each other.
	Attempts *Attempts
	// StopsAtFailure ends a pass when a partition begins to fail, since the next one would most likely fail, too. One
	// that fails again ends no pass, so it cannot starve the others.
	StopsAtFailure bool

	// Wants selects the partitions. The state of any other is forgotten. nil: all.
	Wants func(LedPartition) bool
	// Run does the work on p. What it leaves in state is kept, also after an error.
	Run func(ctx context.Context, p LedPartition, epoch int32, state *S) error

	partitions map[metadata.TopicPartition]*partitionState[S]
}

// A partitionState is what is remembered of a partition in one leader epoch.
type partitionState[S any] struct {
	epoch   int32
	failing bool // the last attempt has failed
	state   S
}

// Pass runs the job once, and is a jobs.Job's RunOnce. Its error tells of the partitions that have failed or back off.
// Otherwise it is jobs.ErrSkipped if Needs did not hold for all of them.
func (j *LeaderJob[S]) Pass(ctx context.Context) error {
	// An eviction ends if the restore is taken back, which only the store can tell.
	if !j.Runner.Allows(j.Needs) && !j.Runner.Confirm(ctx, j.Needs) {
		return jobs.ErrSkipped
	}

	round := j.Attempts.Round()
	led := map[metadata.TopicPartition]bool{}
	wanted := map[metadata.TopicPartition]*partitionState[S]{}
	var skipped, stopped bool
	for p := range j.Runner.Led {
		led[p.Key()] = true
		if j.Wants != nil && !j.Wants(p) {
			continue
		}
		s := j.stateOf(p)
		wanted[p.Key()] = s

		// A pass may last for days. Once it has ended, the loop only goes on to keep the states.
		skipped = skipped || !j.Runner.Allows(j.Needs)
		if skipped || stopped {
			continue
		}
		wasFailing := s.failing
		round.Do(ctx, p.Key(), s.epoch, func() error { return j.attempt(ctx, p, s) })
		stopped = j.StopsAtFailure && s.failing && !wasFailing
	}

	j.partitions = wanted
	j.Attempts.RetainOnly(func(tp metadata.TopicPartition) bool { return led[tp] })

	err := round.Wait(ctx)
	if err == nil && skipped {
		return jobs.ErrSkipped
	}
	return err
}

// State returns what the last pass has left of tp; zero if it has not selected tp.
func (j *LeaderJob[S]) State(tp metadata.TopicPartition) (state S) {
	if s := j.partitions[tp]; s != nil {
		return s.state
	}
	return state
}

func (j *LeaderJob[S]) stateOf(p LedPartition) *partitionState[S] {
	epoch := p.LeaderEpoch()
	if s := j.partitions[p.Key()]; s != nil && s.epoch == epoch {
		return s
	}
	return &partitionState[S]{epoch: epoch}
}

// attempt returns the error of Run if that is a failure. What a former leader has left undone, the next one does.
func (j *LeaderJob[S]) attempt(ctx context.Context, p LedPartition, s *partitionState[S]) error {
	err := j.Run(ctx, p, s.epoch, &s.state)
	s.failing = err != nil && !errors.Is(err, ErrPostponed) && ctx.Err() == nil && !Overtaken(p, s.epoch, err)
	if !s.failing {
		return nil
	}

	// The jobs.Runner warns, with one partition as an example.
	j.Runner.Errors.WithLabelValues(j.Name).Inc()
	j.Runner.Log.Debug("a job has failed for a partition, and will try again", "job", j.Name, "topic", p.Topic(),
		"partition", p.Key().Partition, "error", err)
	return err
}
