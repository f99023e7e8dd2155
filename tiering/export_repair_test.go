package tiering

import (
	"context"

	"github.com/google/uuid"

	"varve/tiering/internal/tier"
)

// RepairRemote uploads a damaged segment again from the replicas of p.
func (m *Manager) RepairRemote(ctx context.Context, p tier.Repairable, id uuid.UUID) error {
	return m.repairer.RepairRemote(ctx, p, p.LeaderEpoch(), id)
}
