package bucketpath

import (
	"varve/internal/config"
	"varve/metadata"
)

// IsStrict reports whether a topic with these settings of its own replicates through the bucket without a fallback.
func IsStrict(configs map[string]string) bool {
	return configs[config.ReplicationPath] == string(Bucket) && configs[config.ReplicationFallback] == "none"
}

// StaysInSync reports whether the bucket is in the ISR of tp, and cannot leave it unless the topic's settings change.
func StaysInSync(im *metadata.Image, tp metadata.TopicPartition) bool {
	p := im.Partition(tp)
	return p != nil && p.BucketInSync && IsStrict(im.Topics[tp.TopicID].Configs)
}
