package tiering

import (
	"context"

	"varve/replica"
)

// EraseOnce does one pass of Run, and returns when that has ended. It fails only if Postgres does
// not list the erasures.
func (e *Eraser) EraseOnce(ctx context.Context) error {
	if err := e.poll(ctx); err != nil {
		return err
	}
	_ = e.pass(ctx)
	return nil
}

// RetainOnce applies retention to every partition that is led here, while Run does not.
func (m *Manager) RetainOnce(ctx context.Context) { m.retainPass(ctx) }

// RepairOnce repairs the damaged segments of p from the bucket, as far as that is allowed.
func (m *Manager) RepairOnce(ctx context.Context, p *replica.Partition) error {
	return m.repairPartition(ctx, p)
}
