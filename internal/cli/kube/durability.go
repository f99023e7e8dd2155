package kube

import (
	"errors"
	"fmt"
	"slices"

	"varve/internal/cluster/clusterconfig"
	"varve/internal/config"
	"varve/metadata"
)

// checkDurability returns an error if the brokers that remain are too few for new topics, or in too
// few racks for existing ones. The drain itself refuses to lower a replication factor.
func (u Upgrade) checkDurability(im *metadata.Image, cfg *config.Broker, leaving []metadata.BrokerID) error {
	if u.LowDefaults {
		return errors.New("fewer than 3 replicas would lower default.replication.factor or min.insync.replicas: " +
			"set both in settings if you want that")
	}
	leaves := func(id metadata.BrokerID) bool { return slices.Contains(leaving, id) }
	var remaining []metadata.BrokerID
	for id, b := range im.Brokers {
		if !leaves(id) && !b.Draining {
			remaining = append(remaining, id)
		}
	}

	cfg = clusterconfig.Of(cfg, im)
	if need := max(int(cfg.DefaultReplicationFactor), int(cfg.Topic(nil).MinInsyncReplicas)); need > len(remaining) {
		return fmt.Errorf("default.replication.factor and min.insync.replicas need %d brokers, and %d would remain: "+
			"keep more replicas, or lower these settings", need, len(remaining))
	}

	racks := countRacks(im, remaining)
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if !t.IsVisible() || !slices.ContainsFunc(p.Replicas, leaves) {
				continue
			}
			if has := min(countRacks(im, p.Replicas), len(p.Replicas)-len(p.Removing)); has > racks {
				return fmt.Errorf("%s-%d is in %d racks, and the remaining brokers are in %d: keep more replicas, or "+
					"accept that by moving the replicas off brokers %v first", t.Name, p.Partition, has, racks, leaving)
			}
		}
	}
	return nil
}

func countRacks(im *metadata.Image, ids []metadata.BrokerID) int {
	racks := map[string]bool{}
	for _, id := range ids {
		if b := im.Brokers[id]; b != nil {
			racks[b.Rack] = true
		}
	}
	return len(racks)
}
