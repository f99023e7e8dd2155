package broker

import (
	"context"

	"varve/metadata"
)

// reportIfEmpty removes the last records from the disks of a stopping broker that the controller will
// unregister, and tells Postgres. No erasure reaches these disks later. REQUIRES: replicas and readers
// are closed.
func (b *broker) reportIfEmpty() error {
	if b.node == nil || b.node.Epoch() == 0 {
		return nil
	}
	self := b.publisher.Image().Brokers[metadata.BrokerID(b.cfg.NodeID)]
	if self == nil || !self.AutoID && !self.Draining {
		return nil
	}

	empty, err := b.disks.PurgeIfUnused()
	if !empty {
		return err
	}
	if err := b.cache.Clear(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveGrace)
	defer cancel()
	return b.store.ReportEmpty(ctx, self.ID, b.node.Epoch())
}
