// Package topicdefaults gives new topics the replication path and fallback that the brokers' settings ask for.
//
// Other defaults are looked up when they are needed. These are written into a topic's own settings: all brokers and
// Postgres must agree on a partition's path, and a new default must not change that of existing topics.
package topicdefaults

import (
	"fmt"
	"maps"

	"varve/internal/config"
)

// The settings of brokers.
const (
	Path     = "varve.default.replication.path"
	Fallback = "varve.default.replication.fallback"
)

const viaBucket, noFallback = "bucket", "none"

// ViaBucket reports whether new topics replicate through the bucket unless they say otherwise.
func ViaBucket(b *config.Broker) bool { return b.BucketPath.DefaultPath == viaBucket }

// Add returns the settings of a new topic, with the defaults for those that given lacks. It does not change given.
// A topic that stays out of the bucket gets none. The caller checks the result: a topic that the cluster cannot give
// the path now has to be refused, because it would be less safe than its creator expects.
func Add(b *config.Broker, given map[string]string) map[string]string {
	if b.Topic(given).Replication.NoTail {
		return given
	}

	all := map[string]string{}
	if ViaBucket(b) {
		all[config.ReplicationPath] = viaBucket
	}
	maps.Copy(all, given)

	_, hasFallback := given[config.ReplicationFallback]
	if !hasFallback && all[config.ReplicationPath] == viaBucket && b.BucketPath.DefaultFallback == noFallback {
		all[config.ReplicationFallback] = noFallback
	}
	return all
}

// Check returns an error if b's other settings keep a topic without settings of its own from having the defaults.
func Check(b *config.Broker) error {
	if ViaBucket(b) && (b.Topic(nil).Replication.NoTail || b.TailInterval == 0) {
		return fmt.Errorf("%s: bucket needs tail objects: set varve.bucket.url and a varve.tail.interval.ms above 0, "+
			"and leave uploads on", Path)
	}
	return nil
}
