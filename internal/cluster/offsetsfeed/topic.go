package offsetsfeed

import (
	"varve/internal/config/feature"
	"varve/metadata"
)

const maxReplicas = 3

// CanCreate reports whether all brokers know the topic. An older one would write nothing to the
// partitions that it leads, and let clients do so.
func CanCreate(im *metadata.Image) bool {
	for _, b := range im.Brokers {
		if !b.Supports(feature.Enforced) {
			return false
		}
	}
	return true
}

// Configs returns the settings with which the topic is created.
func Configs() map[string]string {
	configs := metadata.OffsetsTopicConfigs()
	configs["min.insync.replicas"] = "1"
	// Only sealed segments are compacted, and each new reader or leader reads the whole log.
	configs["segment.bytes"] = "8388608"
	configs["segment.ms"] = "3600000"
	return configs
}

// ReplicationFactor follows the cluster's other topics. With fewer replicas, this topic alone would be
// offline during a restart. With more, it alone would keep the cluster from shrinking.
func ReplicationFactor(im *metadata.Image, byDefault int) int {
	factor, brokers := byDefault, 0
	for _, t := range im.Topics {
		if t.IsVisible() && len(t.Partitions) > 0 {
			factor = max(factor, t.Partitions[0].ReplicationFactor())
		}
	}
	for _, b := range im.Brokers {
		if b.AcceptsReplicas() {
			brokers++
		}
	}
	return max(min(factor, brokers, maxReplicas), 1)
}
