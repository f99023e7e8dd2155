package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/jobs"
	"varve/internal/inventory"
	"varve/tiering"
)

// DrillerConfig of a Driller.
type DrillerConfig struct {
	Drill    Drill
	Interval time.Duration // between drills; 0: there are none
	// OnDuty returns true if this broker is to do them.
	OnDuty func(ctx context.Context) bool
	// Now is Postgres' time. While sure is false, no drill begins: that clock may be wrong.
	Now        func() (now time.Time, sure bool)
	Logger     *slog.Logger
	Registerer prometheus.Registerer // may be nil
}

// A Driller repeats a drill. Run does the work.
type Driller struct {
	cfg     DrillerConfig
	metrics *drillMetrics
	runner  *jobs.Runner
	last    *drillNote // nil: not known
}

// NewDriller returns a Driller.
func NewDriller(cfg DrillerConfig) *Driller {
	return &Driller{cfg: cfg, metrics: newDrillMetrics(cfg.Registerer),
		runner: jobs.NewRunner(jobs.Config{IsController: cfg.OnDuty, Logger: cfg.Logger, Registerer: cfg.Registerer})}
}

const (
	// lookEvery is how often a Driller looks at most whether a drill is due.
	lookEvery = time.Minute
	// repeatFailed is how long after a drill that failed the next one begins at the latest.
	repeatFailed = time.Hour
)

// Run does a drill at each interval until ctx ends, while this broker is on duty. It returns when
// nothing of the last one is left.
func (d *Driller) Run(ctx context.Context) {
	if d.cfg.Interval > 0 {
		d.runner.Run(ctx, jobs.Job{Name: "drill", Every: min(d.cfg.Interval, lookEvery), Scope: jobs.Controller,
			Delayed: true, RunOnce: d.drillIfDue, Standby: d.standby})
	}
}

// standby leaves the work to another broker. Operators watch the greatest values of all brokers, so
// this one reports none.
func (d *Driller) standby() {
	d.last = nil
	d.metrics.show(drillNote{})
}

// drillIfDue does a drill if it is time for one. It returns jobs.ErrSkipped if it is not.
func (d *Driller) drillIfDue(ctx context.Context) error {
	if d.last == nil {
		// While the store does not answer, nobody knows when the last drill was. Uploads and
		// backups tell the operator of the outage.
		last, err := readNote(ctx, d.cfg.Drill.Bucket)
		if err != nil {
			return err
		}
		d.last = &last
	}
	d.metrics.show(*d.last)

	now, sure := d.cfg.Now()
	if !sure || !d.last.due(now, d.cfg.Interval) {
		return jobs.ErrSkipped
	}

	// A new cluster may have no backup yet.
	keys, err := list(ctx, d.cfg.Drill.Bucket)
	if err != nil || len(keys) == 0 {
		return cmp.Or(err, jobs.ErrSkipped)
	}

	out, err := d.cfg.Drill.Run(ctx, now)
	if ctx.Err() != nil {
		return ctx.Err() // the next controller does it
	}
	d.report(out, err)
	ended, _ := d.cfg.Now()
	d.last = d.last.next(ended, out, err)
	d.metrics.show(*d.last)

	// Without the note, another controller only does the next drill sooner.
	if err := d.last.write(ctx, d.cfg.Drill.Bucket); err != nil && ctx.Err() == nil {
		d.cfg.Logger.Warn("time of the last drill not written", "error", err,
			"hint", "nothing to do: another controller may repeat the drill")
	}
	return err
}

// report tells the operator how a drill ended.
func (d *Driller) report(out Outcome, err error) {
	took := out.Took.Round(time.Millisecond)
	switch {
	case err != nil:
		d.cfg.Logger.Warn("a drill of the restore failed", "error", err,
			"hint", "it is repeated within an hour; `varve restore --drill` does it at once")
	case len(out.Findings) > 0:
		d.cfg.Logger.Warn("a restore would lack something", "partitions", out.Partitions, "segments", out.Segments,
			"example", out.Findings[0], "took", took,
			"hint", "`varve restore --drill` names all of it; docs/runbooks.md says what to do if the bucket has "+
				"lost an object")
	default:
		d.cfg.Logger.Info("a drill of the restore found nothing wrong", "took", took,
			"not_checked", d.cfg.Drill.untried())
	}
}

// untried returns the kinds of state whose restore d does not try.
func (d Drill) untried() (kinds []inventory.Name) {
	ok := inventory.Checked()
	tried := inventory.Reports{inventory.Backups: ok, inventory.Segments: ok, inventory.Schemas: ok}
	if d.Reconcile != nil {
		tried[inventory.Tails] = ok
	}
	if d.Compare != nil {
		tried[inventory.Topics] = ok
	}
	for _, u := range tried.Unchecked(inventory.Restore) {
		kinds = append(kinds, u.Kind)
	}
	return kinds
}

// noteKey is the object that says when the last drill was. Its name does not begin as those of
// checkpoints do, so nobody finds it among them.
const noteKey = "backup-drill.json"

// maxNote bounds what is read of that object, in bytes.
const maxNote = 64 << 10

// A drillNote tells the controllers to come of the last drill (docs/internals/format/checkpoint.md).
type drillNote struct {
	Ended      time.Time // by Postgres' clock, as Sound
	Sound      time.Time `json:",omitzero"` // when the last drill ended that found nothing wrong
	Seconds    float64   // how long the restore took
	AgeSeconds float64   // how old its metadata was
	Partitions int       // those that would have less history
	Segments   int       // those that are lost or damaged
	Error      string    `json:",omitempty"` // why the drill failed
}

// next is the note about the drill after n.
func (n drillNote) next(ended time.Time, out Outcome, err error) *drillNote {
	next := &drillNote{Ended: ended, Sound: n.Sound, Seconds: out.Took.Seconds(), AgeSeconds: out.Age.Seconds(),
		Partitions: out.Partitions, Segments: out.Segments}
	switch {
	case err != nil:
		next.Error = err.Error()
	case len(out.Findings) == 0:
		next.Sound = ended
	}
	return next
}

// due returns true if it is time for the drill after n.
func (n drillNote) due(now time.Time, interval time.Duration) bool {
	if n.Error != "" {
		interval = min(interval, repeatFailed)
	}

	// If Postgres' clock was ahead and was put right, n is from the future.
	return now.Sub(n.Ended).Abs() >= interval
}

// readNote returns what the bucket says of the last drill, the zero drillNote if that is nothing.
func readNote(ctx context.Context, bucket tiering.Bucket) (n drillNote, err error) {
	text, err := get(ctx, bucket, noteKey, maxNote)

	// A note that makes no sense is as good as none: the next drill replaces it.
	if isBroken(err) || err == nil && json.Unmarshal(text, &n) != nil {
		return drillNote{}, nil
	}
	return n, err
}

func (n drillNote) write(ctx context.Context, bucket tiering.Bucket) error {
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return put(ctx, bucket, noteKey, text)
}
