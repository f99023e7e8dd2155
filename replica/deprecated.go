package replica

import (
	"time"

	"varve/metadata"
)

// LeaderOwes is the earlier name of ChargeLeader.
//
// Deprecated: Use [Partition.ChargeLeader].
func (p *Partition) LeaderOwes(id metadata.BrokerID, n int, now time.Time) time.Duration {
	return p.ChargeLeader(id, n, now)
}
