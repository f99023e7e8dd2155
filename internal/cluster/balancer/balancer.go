// Package balancer is the controller's job that moves replicas: it gathers the input of package
// planner, applies its moves, and has leadership follow them.
package balancer

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/jobs"
	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/metadata"
)

const (
	// tick is the pause between runs. Most only find that nothing has changed.
	tick = time.Second
	// maxElapsed is the most that one run adds to an absence. In a longer gap nobody was watching.
	maxElapsed = 3 * tick
	// settleTime is how long the brokers must stay the same before balancing starts.
	settleTime = 6 * time.Second
	// idleInterval and busyInterval are the longest pauses between plans, without and with running
	// moves. Loads change without a new image.
	idleInterval = time.Minute
	busyInterval = 10 * time.Second
	// slowPlan is from which duration plans wait for the tick, so that they do not occupy a core.
	slowPlan = 50 * time.Millisecond
)

// Store is where moves are applied. Implemented by internal/store/postgres.
type Store interface {
	Source
	SaveAbsences(ctx context.Context, controllerEpoch int64, absences map[metadata.BrokerID]metadata.Absence) error
	SaveStalled(ctx context.Context, controllerEpoch int64, tps []metadata.TopicPartition) error
	ApplyMoves(ctx context.Context, controllerEpoch int64, moves []metadata.Move) ([]metadata.Move, error)
	ElectLeaders(ctx context.Context, kind metadata.ElectionType, tps []metadata.TopicPartition) ([]error, error)
}

// Images has this broker's view of the metadata. Implemented by membership.Publisher.
type Images interface {
	Image() *metadata.Image
	Refresh(ctx context.Context) error
}

// Config of a Balancer. Only Registerer may be nil.
type Config struct {
	Store           Store
	Images          Images
	Static          *config.Broker // the settings of file and environment
	ControllerEpoch func() int64   // 0: this broker is not the controller
	Now             func() time.Time
	Logger          *slog.Logger
	Registerer      prometheus.Registerer
}

// A Balancer is the state of the job. Only OnImage may be called while the job runs.
type Balancer struct {
	cfg     Config
	metrics metrics
	wake    jobs.Signal
	term    *term // nil while another broker is the controller
}

// term is what a controller remembers within one epoch. Losing it only delays moves.
type term struct {
	epoch int64
	seen  *metadata.Image // by the last run
	stale bool            // the image may lack what the job has written

	observedAt time.Time // zero after a failure
	counting   bool      // absences may change

	settledAt, nextPlan, restUntil time.Time

	progress  progress
	elections map[metadata.TopicPartition]bool // moved or rebuilt, and perhaps not led by the preferred leader
	blocked   map[string]bool                  // the causes that were logged
}

// New returns a Balancer, and registers its metrics.
func New(cfg Config) *Balancer {
	return &Balancer{cfg: cfg, metrics: newMetrics(cfg.Registerer), wake: jobs.NewSignal()}
}

// Job returns the job to run.
func (b *Balancer) Job() jobs.Job {
	return jobs.Job{Name: "balance", Every: tick, Scope: jobs.Controller, Wake: b.wake, RunOnce: b.runOnce,
		Standby: b.standBy}
}

// OnImage wakes the job: a move may have finished. It never blocks.
func (b *Balancer) OnImage(*metadata.Image) { b.wake.Notify() }

func (b *Balancer) standBy() {
	b.term = nil
	b.metrics.reset()
}

func (b *Balancer) runOnce(ctx context.Context) error {
	epoch := b.cfg.ControllerEpoch()
	if epoch == 0 {
		return jobs.ErrSkipped
	}
	if b.term == nil || b.term.epoch != epoch {
		b.term = &term{epoch: epoch, seen: &metadata.Image{}, stale: true,
			elections: map[metadata.TopicPartition]bool{}}
	}
	err := b.run(ctx, b.term)
	if err != nil {
		b.term.observedAt = time.Time{}
	}
	return err
}

func (b *Balancer) run(ctx context.Context, t *term) error {
	if t.stale {
		if err := b.cfg.Images.Refresh(ctx); err != nil {
			return err
		}
		t.stale = false
	}

	im, now := b.cfg.Images.Image(), b.cfg.Now()
	if !sameBrokers(t.seen, im) {
		t.settledAt, t.restUntil = now.Add(settleTime), now
	}
	if !samePlacement(t.seen, im) {
		t.nextPlan, t.counting = now, true
		t.noteRebuilds(im)
	}
	t.seen = im
	if now.Before(t.restUntil) {
		return nil
	}

	if err := b.observe(ctx, t, now); err != nil || now.Before(t.nextPlan) {
		return err
	}
	if err := b.electLeaders(ctx, t, now); err != nil || t.stale {
		return err // the image with the new leaders wakes the job
	}
	return b.round(ctx, t, now)
}

// observe adds the time since the last run to the stored absences.
func (b *Balancer) observe(ctx context.Context, t *term, now time.Time) (err error) {
	var elapsed time.Duration
	if !t.observedAt.IsZero() {
		elapsed = min(now.Sub(t.observedAt), maxElapsed)
	}
	t.observedAt = now
	if !t.counting {
		return nil
	}

	in := baseInput(t.seen, settingsOf(t.seen, b.cfg.Static))
	if in.Absences, err = b.cfg.Store.Absences(ctx); err != nil {
		return err
	}
	next := planner.Observe(in, elapsed)
	if maps.Equal(next, in.Absences) {
		t.counting = elapsed == 0 && len(next) > 0
		return nil
	}
	return b.cfg.Store.SaveAbsences(ctx, t.epoch, next)
}

// round plans once, and applies the moves.
func (b *Balancer) round(ctx context.Context, t *term, now time.Time) error {
	in, err := Gather(ctx, b.cfg.Store, t.seen, b.cfg.Static)
	if err != nil {
		return err
	}
	in.Settling = now.Before(t.settledAt)
	stored := in.Stalled // for plan, drain and status
	t.progress.update(&in, now)
	if !maps.Equal(stored, in.Stalled) {
		if err := b.cfg.Store.SaveStalled(ctx, t.epoch, slices.Collect(maps.Keys(in.Stalled))); err != nil {
			return err
		}
	}

	began := b.cfg.Now()
	result := planner.Plan(in)
	took := b.cfg.Now().Sub(began)
	if took > slowPlan {
		t.restUntil = now.Add(tick / 2).Add(took)
	}
	t.progress.recordHot(result.Hot, now)
	b.metrics.show(&t.progress, in, result, now)
	b.logBlocked(t, result.Blocked)

	for tp := range t.progress.moves { // a former controller may have started them
		t.elections[tp] = true
	}
	if len(result.Moves) == 0 {
		t.nextPlan = now.Add(t.pause(result, now))
		return nil
	}

	t.stale = true
	for _, m := range result.Moves { // also after an error they may have been applied
		t.elections[m.TopicPartition] = true
	}
	applied, err := b.cfg.Store.ApplyMoves(ctx, t.epoch, result.Moves)
	b.reportRound(applied, len(t.progress.moves), took)
	return err
}

// pause returns after how long time alone may change a plan without moves.
func (t *term) pause(result planner.Result, now time.Time) time.Duration {
	pause := idleInterval
	if len(t.progress.moves) > 0 {
		pause = busyInterval
	}
	if now.Before(t.settledAt) {
		pause = t.settledAt.Sub(now)
	}
	for _, blocked := range result.Blocked {
		if blocked.Remaining > 0 {
			pause = min(pause, blocked.Remaining)
		}
	}
	return pause
}

// noteRebuilds has the partitions that are rebuilt from the bucket go to their preferred leaders
// afterwards: the first broker to start takes them all.
func (t *term) noteRebuilds(im *metadata.Image) {
	for id, topic := range im.Topics {
		if topic == t.seen.Topics[id] {
			continue
		}
		for _, p := range topic.Partitions {
			if p.Recovery == metadata.Recovering {
				t.elections[p.TopicPartition] = true
			}
		}
	}
}

// electLeaders hands the partitions whose moves or rebuilds have finished to their preferred leaders.
// Where these are absent, the periodic check of leader imbalance does it.
func (b *Balancer) electLeaders(ctx context.Context, t *term, now time.Time) error {
	var due []metadata.TopicPartition
	for tp := range t.elections {
		switch p := t.seen.Partition(tp); {
		case p != nil && p.MoveReason != "":
		case p == nil || p.Reassigning() || p.Leader == p.Replicas[0] || b.cfg.Static.ImbalanceCheckInterval == 0:
			delete(t.elections, tp)
		case slices.Contains(p.ISR, p.Replicas[0]):
			due = append(due, tp)
		case !t.seen.Live(p.Replicas[0]) && !now.Before(t.settledAt):
			delete(t.elections, tp)
		}
	}
	if len(due) == 0 {
		return nil
	}

	t.stale = true
	if _, err := b.cfg.Store.ElectLeaders(ctx, metadata.ElectPreferred, due); err != nil {
		return err
	}
	for _, tp := range due {
		delete(t.elections, tp)
	}
	return nil
}
