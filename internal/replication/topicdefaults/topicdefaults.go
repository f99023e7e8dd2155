// Package topicdefaults gives topics the replication path and fallback that the brokers' settings ask for.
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

// Defaults are the values that a topic gets in place of a path or fallback of its own. They are keyed by the brokers'
// settings Path and Fallback. A missing one is direct, which needs no entry in a topic's settings.
type Defaults map[string]string

// Behind maps the settings of topics to those of brokers that have their defaults. Callers must not change it.
var Behind = map[string]string{config.ReplicationPath: Path, config.ReplicationFallback: Fallback}

// For returns the defaults of a topic that has these settings. One that stays out of the bucket has no default path.
func For(b *config.Broker, own map[string]string) Defaults {
	d := Defaults{}
	if ViaBucket(b) && !b.Topic(own).Replication.NoTail {
		d[Path] = viaBucket
	}
	if b.BucketPath.DefaultFallback == noFallback {
		d[Fallback] = noFallback
	}
	return d
}

// Add returns the settings of a new topic, with the defaults for those that given lacks. It does not change given.
// A topic that stays out of the bucket gets none. The caller checks the result: a topic that the cluster cannot give
// the path now has to be refused, because it would be less safe than its creator expects.
func Add(b *config.Broker, given map[string]string) map[string]string {
	// It is like a direct topic whose settings are replaced.
	return For(b, given).Apply(map[string]string{config.ReplicationPath: "direct"}, given)
}

// Apply returns the settings of a topic that a change takes from before to after. A path or fallback that the change
// removes becomes the default, and a topic that enters the bucket path gets the default fallback. Other changes add
// nothing, so a topic that is older than the defaults stays as it is.
//
// It changes neither argument. The caller checks the result, as that of Add.
func (d Defaults) Apply(before, after map[string]string) map[string]string {
	result := map[string]string{}
	maps.Copy(result, after)

	_, hadPath := before[config.ReplicationPath]
	_, hasPath := after[config.ReplicationPath]
	if hadPath && !hasPath && d[Path] == viaBucket {
		result[config.ReplicationPath] = viaBucket
	}

	_, hasFallback := after[config.ReplicationFallback]
	if hasFallback || result[config.ReplicationPath] != viaBucket || d[Fallback] != noFallback {
		return result
	}
	_, hadFallback := before[config.ReplicationFallback]
	if hadFallback || before[config.ReplicationPath] != viaBucket {
		result[config.ReplicationFallback] = noFallback
	}
	return result
}

// Edit is Apply for a change that sets and unsets settings of a topic that has own.
func (d Defaults) Edit(own, set map[string]string, unset []string) map[string]string {
	after := map[string]string{}
	maps.Copy(after, own)
	maps.Copy(after, set)
	for _, name := range unset {
		delete(after, name)
	}
	return d.Apply(own, after)
}

// Check returns an error if b's other settings keep a topic without settings of its own from having the defaults.
func Check(b *config.Broker) error {
	if ViaBucket(b) && (b.Topic(nil).Replication.NoTail || b.TailInterval == 0) {
		return fmt.Errorf("%s: bucket needs tail objects: set varve.bucket.url and a varve.tail.interval.ms above 0, "+
			"and leave uploads on", Path)
	}
	return nil
}
