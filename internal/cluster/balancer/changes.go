package balancer

import (
	"maps"
	"slices"

	"varve/metadata"
)

// sameBrokers reports whether no broker has come, gone or changed what it accepts.
func sameBrokers(a, b *metadata.Image) bool {
	return maps.EqualFunc(a.Brokers, b.Brokers, func(x, y *metadata.Broker) bool {
		return (x.Epoch == y.Epoch || y.Fenced) && a.Live(x.ID) == b.Live(y.ID) && x.Draining == y.Draining &&
			x.Fenced == y.Fenced && slices.Equal(x.Dirs, y.Dirs) && slices.Equal(x.Cordoned, y.Cordoned)
	})
}

// samePlacement reports whether two images give the same plan. Most new images of a large cluster
// only raise a log start. It skips the topics that the images share.
func samePlacement(a, b *metadata.Image) bool {
	return a == b || sameBrokers(a, b) && a.History == b.History && a.Regressions == b.Regressions &&
		(a.PendingRestore == nil) == (b.PendingRestore == nil) &&
		maps.EqualFunc(a.BrokerConfigs, b.BrokerConfigs, maps.Equal[map[string]string, map[string]string]) &&
		maps.EqualFunc(a.Topics, b.Topics, sameTopic)
}

func sameTopic(a, b *metadata.Topic) bool {
	return a == b || a.Name == b.Name && maps.Equal(a.Configs, b.Configs) &&
		slices.EqualFunc(a.Partitions, b.Partitions, func(p, q *metadata.Partition) bool {
			return p == q || p.PartitionEpoch == q.PartitionEpoch
		})
}
