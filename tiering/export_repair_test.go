package tiering

import (
	"context"

	"varve/metadata"
	"varve/tiering/internal/tier"
)

// RepairRemote uploads a damaged segment again from the replicas of p.
func (m *Manager) RepairRemote(ctx context.Context, p tier.Repairable, row *metadata.RemoteSegment) error {
	return m.repairer.RepairRemote(ctx, p, p.LeaderEpoch(), row)
}
