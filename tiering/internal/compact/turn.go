package compact

import (
	"context"
	"errors"
	"time"

	"varve/internal/bucket/compaction"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// A turn looks whether a led partition is due, and compacts it.
type turn struct {
	*Compactor
	partition tier.Partition
	epoch     int32
	live      *manifest.Index
	state     compaction.State
	backlog   backlog
}

// retryPause is how long a turn waits for an obstacle at least, and for what fraction of its segment's age.
const retryPause, retryFraction = time.Second, 8

// Compact runs a pass over p if one is due. It returns how long nothing will be due unless p changes; 0: never.
func (c *Compactor) Compact(ctx context.Context, p tier.Partition) (pause time.Duration, err error) {
	t := &turn{Compactor: c, partition: p, epoch: p.LeaderEpoch()}
	if err := t.load(ctx); err != nil || t.live.Count == 0 {
		return 0, err
	}
	retry, err := t.run(ctx)
	if err != nil || retry.IsZero() {
		return 0, err
	}
	return max(retry.Sub(t.backlog.now), time.Millisecond), nil
}

func (t *turn) load(ctx context.Context) (err error) {
	if t.live, err = t.PackedRows(ctx, t.partition); err != nil || t.live.Count == 0 {
		return err
	}
	var now time.Time
	if t.state, now, err = t.Store.CompactionState(ctx, t.partition.Key()); err != nil {
		return err
	}

	l := t.partition.Log()
	from := max(t.state.CleanOffset, l.LogStart())
	rows, err := t.live.Rows(t.Catalog.Loader(ctx, t.partition.Key()), from)
	if err != nil {
		return err
	}
	first := manifest.SegmentOf(rows, from)
	t.backlog = backlog{now: now, config: t.partition.Config(), size: t.live.LogBytes, dirty: rows[first:],
		unfinished: l.RemoteCompacted() > from}
	if first > 0 {
		t.backlog.before = &rows[first-1]
	}
	return nil
}

// run returns when to look again; zero: when the partition has changed.
func (t *turn) run(ctx context.Context) (retry time.Time, err error) {
	b := t.backlog
	n, retry := b.oldEnough()
	retry = earliest(retry, b.nextByLag())

	// Only a small partition is worth a pass for its tombstones alone.
	hasTombstones := t.state.HasTombstones && isSmall(t.live)
	if b.isDue(n) || hasTombstones {
		later, err := t.advanceHorizon(ctx)
		if err != nil {
			return retry, err
		}
		retry = earliest(retry, later)
	}
	expires := hasTombstones && t.state.Horizon.Offset > 0 && t.state.Pending.Offset == 0
	if !b.isDue(n) && !expires {
		return retry, t.noteOverdue(ctx, b.heldBackBy())
	}

	o, err := t.findObstacle(ctx, n)
	if err != nil {
		return retry, err
	}
	if !b.isDue(o.cleanable) && (!expires || o.cleanable == 0 && o.what != "") {
		return t.await(ctx, o)
	}

	t.state.Budget = earn(t.state.Budget, b.size, b.dirty, b.now)
	if t.state.Budget.Bytes <= 0 {
		return t.awaitBudget(ctx)
	}
	if !b.isDue(o.cleanable) && t.state.Budget.Bytes < dailyBytes/2 { // the rest is for new records
		return earliest(retry, b.now.Add(time.Hour)), nil
	}
	return b.now, t.compact(ctx, o.cleanable)
}

// await returns when to look at an obstacle again.
func (t *turn) await(ctx context.Context, o obstacle) (retry time.Time, err error) {
	b := t.backlog
	what := ""
	if o.isFault || b.isLate() {
		what = o.what
	}
	waited := time.Duration(0)
	if o.cleanable < len(b.dirty) {
		waited = b.now.Sub(b.dirty[o.cleanable].ChangedAt)
	}
	pause := min(max(waited/retryFraction, retryPause), t.TaskInterval)
	return b.now.Add(pause), t.noteOverdue(ctx, what)
}

func (t *turn) awaitBudget(ctx context.Context) (retry time.Time, err error) {
	b := t.backlog
	retry = b.now.Add(timeToEarn(t.state.Budget, b.size))
	if !b.isLate() {
		return earliest(retry, b.deadline()), t.noteOverdue(ctx, "")
	}
	return retry, t.noteOverdue(ctx, "its budget: passes may read four bytes for each uploaded one, and daily the "+
		"partition's size and 64 MiB")
}

// noteOverdue tells Postgres what a pass waits for that has to run; empty: none has to.
func (t *turn) noteOverdue(ctx context.Context, waitsFor string) error {
	if waitsFor == t.state.WaitsFor {
		return nil
	}
	t.setOverdue(waitsFor)
	return t.save(ctx)
}

func (t *turn) setOverdue(waitsFor string) {
	t.state.WaitsFor = waitsFor
	if waitsFor == "" {
		t.state.OverdueSince = time.Time{}
	} else if t.state.OverdueSince.IsZero() {
		t.state.OverdueSince = t.backlog.now
	}
}

func (t *turn) save(ctx context.Context) error {
	leader := metadata.Fence{Leader: t.Self, Epoch: t.epoch}
	return t.Store.SaveCompactionState(ctx, t.partition.Key(), leader, t.state)
}

// compact runs a pass that takes the first n dirty segments, or as many as the disk has room for the keys of.
func (t *turn) compact(ctx context.Context, n int) error {
	if !t.Runner.Confirm(ctx, needs) {
		return tier.ErrPostponed
	}
	p, result, err := t.runPass(ctx, n)
	for errors.Is(err, errScratchFull) && n/2 >= max(t.backlog.lastOfCopy(), 1) {
		n /= 2
		p, result, err = t.runPass(ctx, n)
	}
	if p == nil {
		return err
	}
	if err != nil {
		return errors.Join(err, t.noteFailure(ctx, p, err))
	}

	size := int64(0)
	for i := range p.inputs {
		size += p.inputs[i].LogBytes
	}
	t.state.Budget.Bytes -= max(size, minCost)
	t.state.CleanOffset = max(t.state.CleanOffset, p.end())
	t.state.HasTombstones = result.hasTombstones
	t.setOverdue("")
	if err := t.leavePending(ctx, result.cleanTo); err != nil {
		return err
	}
	if err := t.save(ctx); err != nil {
		return err
	}

	t.metrics.passes.Inc()
	t.Log.Debug("compacted in the bucket", "topic", t.partition.Topic(), "partition", t.partition.Key().Partition,
		"end_offset", p.end(), "bytes_before", size, "bytes", p.written, "removed", p.removed)
	return nil
}

// runPass returns a nil pass if none has begun.
func (t *turn) runPass(ctx context.Context, n int) (*pass, outcome, error) {
	rows, err := t.live.Rows(t.Catalog.Loader(ctx, t.partition.Key()), 0)
	if err != nil {
		return nil, outcome{}, err
	}
	rows = rows[:len(rows)-len(t.backlog.dirty)+n]
	rows = rows[manifest.SegmentOf(rows, t.partition.Offsets().LogStart):]
	horizon, err := t.horizon(ctx)
	if err != nil || len(rows) == 0 {
		return nil, outcome{}, err
	}

	p := &pass{Compactor: t.Compactor, partition: t.partition, epoch: t.epoch, limits: t.limitsFor(t.partition),
		horizon: horizon, began: t.backlog.now}
	for _, row := range rows {
		p.inputs = append(p.inputs, input{RemoteSegment: row})
	}
	result, err := p.run(ctx)
	return p, result, err
}

// noteFailure charges an unfinished pass for what it has written. An outage of the bucket must not use up the budget.
func (t *turn) noteFailure(ctx context.Context, p *pass, err error) error {
	if ctx.Err() != nil || !t.partition.Leading() {
		return nil
	}
	t.state.Budget.Bytes -= p.written
	if !errors.Is(err, tier.ErrPostponed) {
		t.setOverdue("the end of a failure: " + err.Error())
	}
	return t.save(ctx)
}
