package tiering

import (
	"context"

	"varve/replica"
)

// EraseOnce runs both jobs once. It returns the error of the one that polls.
func (e *Eraser) EraseOnce(ctx context.Context) error {
	if err := e.poll(ctx); err != nil {
		return err
	}
	_ = e.pass(ctx) // tests look at what it has done
	return nil
}

// RetainOnce applies retention to every partition that is led here, while Run does not.
func (m *Manager) RetainOnce(ctx context.Context) { _ = m.retainPass(ctx) }

// RepairOnce repairs the damaged segments of p from the bucket, as far as that is allowed.
func (m *Manager) RepairOnce(ctx context.Context, p *replica.Partition) error {
	return m.repairPartition(ctx, p)
}
