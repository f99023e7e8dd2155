package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/jobs"
	"varve/internal/base/progress"
	"varve/internal/base/spill"
	"varve/internal/bucket"
	"varve/internal/inventory"
	"varve/internal/inventory/gc"
	"varve/metadata"
	"varve/tiering"
)

// A Source is the database. internal/store/postgres has one, and says what Dump does.
type Source interface {
	Dump(ctx context.Context, segmentsSince time.Time,
		table func(name string, columns []string, rows func(w io.Writer) error) error) (metadata.Moment, error)
}

// Config of a Writer.
type Config struct {
	Bucket   tiering.Bucket
	Source   Source
	Interval time.Duration // between checkpoints
	// OnDuty returns true if this broker is to write them. Two that both do for a moment waste some
	// requests, and nothing else.
	OnDuty func(ctx context.Context) bool
	// ProveOwnership returns an error unless the store answers that no other cluster has the
	// bucket. Nothing is written or deleted then. nil: nobody takes the bucket over.
	ProveOwnership func(ctx context.Context) error
	// Now is Postgres' time. sure is false while that clock may be wrong: no checkpoint is deleted
	// for its time then.
	Now        func() (now time.Time, sure bool)
	Logger     *slog.Logger
	Registerer prometheus.Registerer // may be nil
	// Scratch holds a large checkpoint until the snapshot of Source has ended. nil: the snapshot waits for the uploads.
	Scratch spill.Disk
	// Defaults returns the settings that topics take from brokers, which Postgres lacks. None may be a secret. nil:
	// checkpoints do not have them.
	Defaults func() map[string]string
}

// A Writer writes checkpoints. Run does the work.
type Writer struct {
	cfg     Config
	gc      gc.Collector // needs last
	metrics *metrics
	runner  *jobs.Runner
	wake    jobs.Signal
	last    *Checkpoint // nil: not known
	later   bool        // the bucket may have checkpoints that seem newer than last
	thinned time.Time   // when the checkpoint was taken after which older ones were thinned out

	patience time.Duration    // thinPatience, but for tests
	behind   bool             // thinning has yet to end
	checking bool             // the self-check has yet to end
	badDisk  bool             // it has damaged a spool, so Save does without it until it succeeds
	clock    func() time.Time // time.Now, but for tests

	saved  atomic.Pointer[time.Time] // see Status
	failed atomic.Bool
}

// Status returns when Run last found the backup current, by this machine's clock, and whether an attempt
// has failed since. The time is zero until the first success on duty. It is safe for concurrent use.
func (w *Writer) Status() (saved time.Time, failed bool) {
	if at := w.saved.Load(); at != nil {
		saved = *at
	}
	return saved, w.failed.Load()
}

// New returns a Writer.
func New(cfg Config) *Writer {
	if cfg.ProveOwnership == nil {
		cfg.ProveOwnership = func(context.Context) error { return nil }
	}
	w := &Writer{cfg: cfg, metrics: newMetrics(cfg.Registerer), patience: thinPatience, wake: jobs.NewSignal(),
		runner: jobs.NewRunner(jobs.Config{IsController: cfg.OnDuty, Logger: cfg.Logger, Registerer: cfg.Registerer})}
	w.clock = time.Now
	w.gc = gc.Collector{Bucket: bucket.Of(cfg.Bucket), CheckOwner: cfg.ProveOwnership, Now: cfg.Now,
		PendingRestore: func() *metadata.PendingRestore { return w.last.PendingRestore }}
	return w
}

// thinEvery is how often older checkpoints are thinned out.
const thinEvery = time.Hour

// retryPause is short, because the cluster is not healthy until a backup succeeds again.
const retryPause = 5 * time.Second

// Run writes a checkpoint at each interval until ctx ends, while this broker is on duty.
func (w *Writer) Run(ctx context.Context) {
	w.runner.Run(ctx, jobs.Job{Name: "backup", Every: w.cfg.Interval, Scope: jobs.Controller, Delayed: true,
		Retry: retryPause, RunOnce: w.runOnce, Standby: w.standby, Wake: w.wake,
		Warning: "no backup of the metadata written", Recovery: "backups of the metadata are written again",
		Hint: "it is tried again: a restore would know less of the last minutes"})
}

// Wake has Run write a checkpoint now, if this broker is on duty. It does not block, and is safe for concurrent use.
func (w *Writer) Wake() { w.wake.Notify() }

// runOnce writes a checkpoint. Old ones go only after that.
func (w *Writer) runOnce(ctx context.Context) error {
	began := time.Now()
	err := w.Save(ctx)
	w.failed.Store(err != nil)
	if err == nil {
		if saved, _ := w.Status(); began.After(saved) { // else saveChanges has come later
			w.saved.Store(&began)
		}
		w.thinOut(ctx)
	} else if ctx.Err() == nil {
		w.metrics.errors.Inc()
	}
	return err
}

// standby leaves the work to another broker. Operators watch the greatest time of all brokers, so
// this one reports none.
func (w *Writer) standby() {
	w.last = nil
	w.saved.Store(nil)
	w.failed.Store(false)
	w.metrics.takenAt.Set(0)
}

// thinOut thins out older checkpoints once an hour. If that takes long, it goes on at the next
// call, so that new checkpoints are written in between.
func (w *Writer) thinOut(ctx context.Context) {
	due := w.checking || w.last.TakenAt.Sub(w.thinned).Abs() >= thinEvery
	if w.gc.Check(inventory.Backups) != nil || !due && !w.behind {
		return
	}

	if due {
		// This is noted before it is done, so that a store that refuses is asked once an hour.
		if !w.checking {
			w.thinned = w.last.TakenAt
		}
		w.behind = false

		// Older checkpoints may be the only sound ones.
		if !w.checkLast(ctx) {
			return
		}
	}

	// The sweep reads all indexes, so it is left out of the calls between the first and the last.
	var err error
	w.behind, err = w.thin(ctx)
	if err == nil && (due || !w.behind) {
		err = w.sweepParts(ctx)
	}
	if err != nil && ctx.Err() == nil {
		w.cfg.Logger.Warn("old backups of the metadata not deleted", "error", err,
			"hint", "it is tried again in an hour: they only take up space")
	}
}

// Save stores the present state of the database, unless the last checkpoint has it.
func (w *Writer) Save(ctx context.Context) error {
	if err := w.prepare(ctx); err != nil {
		return err
	}

	base := w.last
	if base != nil && base.isDueForRenewal(w.cfg.Now()) {
		base = nil
	}

	ctx = progress.WithLogger(ctx, w.cfg.Logger)
	var next *Checkpoint
	var err error
	plan := planTables(base, planReading)
	if len(plan) < len(planTables(w.last, planChanges)) {
		next, err = w.makeFull(ctx, base, plan)
	} else {
		next, err = w.makeCheckpoint(ctx, base, plan, nil)
	}

	// If the database was put back to an earlier state, its changes since the last
	// checkpoint do not lead to what it is now. Then all of it is read.
	if err == nil && !plan.isSound(base, next) {
		next, err = w.makeCheckpoint(ctx, base, nil, nil)
	}
	w.badDisk = errors.Is(err, spill.ErrDamaged) || w.badDisk && err != nil
	if err != nil {
		return err
	}
	return w.publish(ctx, next)
}

// Flush is Save for a broker that stops, on duty or not. It adds only changes to the bucket's newest checkpoint, even
// if a full one is due, and several brokers may do so at once. Run must have returned.
func (w *Writer) Flush(ctx context.Context) error {
	w.last, w.later = nil, false
	if err := w.prepare(ctx); err != nil {
		return err
	}

	plan := planTables(w.last, planChanges)
	next, err := w.makeCheckpoint(ctx, w.last, plan, nil)
	if err == nil && !plan.isSound(w.last, next) {
		next, err = w.makeCheckpoint(ctx, w.last, nil, nil)
	}
	w.badDisk = w.badDisk || errors.Is(err, spill.ErrDamaged)
	if err != nil {
		return err
	}

	// After a first checkpoint, publish would delete the newer ones of the brokers that stop with this one.
	if w.last == nil {
		_, err = next.write(ctx, w.cfg.Bucket)
		return err
	}
	return w.publish(ctx, next)
}

// prepare makes sure that the bucket is this cluster's, and reads w.last from it if that is not known.
func (w *Writer) prepare(ctx context.Context) error {
	// A restore would take a checkpoint of a cluster that was replaced for the newest one.
	if err := w.cfg.ProveOwnership(ctx); err != nil {
		return fmt.Errorf("asking whose the bucket is: %w", err)
	}
	if w.last != nil {
		return nil
	}

	last, err := newest(ctx, w.cfg.Bucket)
	if err == nil {
		w.last = last
	}
	return err
}

// publish writes the index of next, unless the last checkpoint has the same state.
func (w *Writer) publish(ctx context.Context, next *Checkpoint) error {
	if w.last != nil {
		next.checked = w.last.checked
	}

	// sameAs passes over tables that change all the time. Their rows are stored once an hour.
	if w.last == nil || !next.sameAs(w.last) || next.TakenAt.Sub(w.last.TakenAt) >= thinEvery {
		size, err := next.write(ctx, w.cfg.Bucket)
		if err != nil {
			return err
		}
		w.metrics.bytes.Add(float64(size))

		w.later = w.later || w.last == nil || w.last.TakenAt.After(next.TakenAt)
		w.last = next
	}

	// Checkpoints in the bucket may seem newer than this one, for two reasons. If the clock of
	// Postgres was ahead and was put right, they are older, and a restore would wrongly take them.
	// If the clock is behind now, they are good: somebody may have put back an old disk of
	// Postgres, and need them. So Save deletes them only when it is sure of the clock.
	if w.later && w.gc.Check(inventory.Backups) == nil {
		if err := w.dropLater(ctx); err != nil {
			return err
		}
		w.later = w.last.PendingRestore.Holds(w.last.TakenAt) // those from before a restore go once it is accepted
	}

	w.metrics.takenAt.Set(float64(next.TakenAt.UnixMilli()) / 1000)
	return nil
}

// newest returns the newest checkpoint. It returns nil if there is none, or if the newest one
// cannot be read. It does not try an older one.
func newest(ctx context.Context, bucket tiering.Bucket) (*Checkpoint, error) {
	keys, err := list(ctx, bucket)
	if err != nil || len(keys) == 0 {
		return nil, err
	}

	c, err := read(ctx, bucket, keys[0])
	if isUnreadable(err) {
		return nil, nil // the next one does not build on it
	}
	return c, err
}

// makeCheckpoint reads the database, and stores what last does not have of it. last may be nil. The
// result counts once it is written. beforePart is that of spool.upload.
func (w *Writer) makeCheckpoint(ctx context.Context, last *Checkpoint, plan readings,
	beforePart func() error) (*Checkpoint, error) {
	id, began := uuid.New(), w.clock()
	parts := &spool{cfg: &w.cfg}
	if !w.badDisk {
		parts.buffer.Disk = w.cfg.Scratch
	}
	defer parts.buffer.Close()

	var cutters []*cutter
	moment, err := w.cfg.Source.Dump(ctx, plan[segmentTable].since,
		func(name string, columns []string, rows func(io.Writer) error) error {
			cut := &cutter{ctx: ctx, spool: parts, id: id, table: &Table{Name: name, Columns: columns},
				known: map[string]Part{}, before: last.table(name), planned: plan[name],
				step: progress.Begin(ctx, "backing up the rows of "+name, 0)}
			defer cut.step.End()
			cutters = append(cutters, cut)

			// A part with the same rows is in the bucket already: the new checkpoint refers to it.
			if cut.before != nil {
				for _, part := range cut.before.Parts {
					cut.known[part.Sum] = part
				}
			}
			if name == segmentTable { // every Source reads it as planned
				cut.Resume(time.Time{})
			}
			if err := rows(cut); err != nil {
				return err
			}
			return cut.end()
		})
	if err == nil {
		err = parts.upload(ctx, beforePart)
	}
	if err != nil {
		return nil, err
	}

	c := &Checkpoint{Format: formatVersion, Moment: moment, Renewed: moment.TakenAt}
	if last != nil {
		c.Renewed = last.Renewed
	}
	if w.cfg.Defaults != nil {
		c.Defaults = w.cfg.Defaults()
	}
	for _, cut := range cutters {
		if slices.Contains(incrementalTables, cut.table.Name) {
			cut.table.mark(cut.before, c.TakenAt, cut.read, cut.parts > 0)
		}
		c.Tables = append(c.Tables, *cut.table)
		w.metrics.bytes.Add(float64(cut.wrote))
	}
	return c, w.recheck(ctx, c, w.clock().Sub(began))
}

// mark notes from when on the next checkpoint has to read t, for which read was added to before. stored is true if
// rows went into parts.
func (t *Table) mark(before *Table, takenAt time.Time, read reading, stored bool) {
	if read.since.IsZero() {
		t.Since = &Incremental{Whole: takenAt, Changes: len(t.Parts), Stored: takenAt}
		return
	}

	since := *before.Since

	// Changes that are only in the index are read again for the next checkpoint. So Stored stays,
	// or goes back if no part with changes is kept.
	switch {
	case stored:
		since.Stored = takenAt
	case read.keep == since.Changes:
		since.Stored = since.Whole
	}
	t.Since = &since
}
