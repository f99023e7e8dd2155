package tiering

import (
	"context"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/bucket/drain"
	"varve/tiering/internal/ship"
)

// lastShipTimeout is how long Run waits for its last tail object, after any drain.Hook.
const lastShipTimeout = 3 * time.Second

// wireTail makes what ships and deletes tail objects, if the Config asks for that.
func (m *Manager) wireTail() {
	if m.state.Tail != nil && !m.state.Unsupported.Tails {
		m.shipper, m.tailSweeper = ship.NewShipper(m.state), ship.NewSweeper(m.state)
	}
}

func (m *Manager) tailJobs() []jobs.Job {
	if m.shipper == nil {
		return nil
	}
	return append(m.shipper.Jobs(),
		jobs.Job{Name: "tail-limit", Every: time.Second, MaxBackoff: time.Second, RunOnce: m.limitTail,
			Warning: "early uploads fail, so a takeover would take longer", Recovery: "early uploads go on"},
		jobs.Job{Name: "fence-probe", Every: time.Second, RunOnce: m.probeFence},
		jobs.Job{Name: "tail-sweep", Every: m.state.Config.RetentionInterval, RunOnce: m.CollectTail,
			Warning: "old tail objects not deleted, will be tried again"})
}

// ShipTail ships the committed records of all partitions that are led here, and waits until the
// bucket has them. While tails are off it does nothing.
func (m *Manager) ShipTail(ctx context.Context) error {
	if m.shipper == nil {
		return nil
	}
	return m.shipper.Flush(ctx)
}

// CollectTail deletes the tail objects that no recovery needs. It must not be called during Run,
// which does so at each RetentionInterval.
func (m *Manager) CollectTail(ctx context.Context) error {
	if m.tailSweeper == nil {
		return nil
	}
	return m.tailSweeper.Sweep(ctx)
}

// closeTail ships once more after ctx has ended. hook may be nil.
func (m *Manager) closeTail(ctx context.Context, hook *drain.Hook) {
	if m.shipper == nil {
		return
	}

	ctx = context.WithoutCancel(ctx)
	if hook != nil {
		m.drain(*hook)
		ctx = hook.Deadline
	}

	ctx, cancel := context.WithTimeout(ctx, lastShipTimeout)
	defer cancel()
	if err := m.shipper.Close(ctx); err != nil && hook == nil { // the hook reports what is missing
		m.state.Log.Warn("the newest records have not reached the bucket before the stop", "error", err,
			"hint", "keep the disks: the next leaders ship them")
	}
}
