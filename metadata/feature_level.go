package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"varve/internal/config/feature"
)

// The feature level is stored as the setting feature.Name of this id, which no broker has and no
// client can name. A column would need a migration, and the released versions cannot restore a
// backup of a newer schema. They ignore this setting, and keep it through backups and failovers.
const featureLevelID BrokerID = -2

// Supports reports whether b can run at a feature level.
func (b *Broker) Supports(level feature.Level) bool { return b.maxLevel() >= level }

// maxLevel infers the level of the two releases that register none.
func (b *Broker) maxLevel() feature.Level {
	switch {
	case b.MaxFeatureLevel > 0:
		return b.MaxFeatureLevel
	case len(b.Endpoints) > 0:
		return feature.Transactions
	}
	return feature.Initial
}

// FeatureLevel returns the cluster's feature level. A cluster that no broker has joined is at the
// newest one.
func (im *Image) FeatureLevel() feature.Level {
	stored, _ := strconv.ParseInt(im.BrokerConfigs[featureLevelID][feature.Name], 10, 16) // 0: none
	if stored == 0 && len(im.Brokers) == 0 {
		return feature.Newest
	}

	// A broker that knows of no levels uses all that it supports, whatever is stored.
	level := max(feature.Level(stored), feature.Initial)
	for _, b := range im.Brokers {
		if b.MaxFeatureLevel == 0 {
			level = max(level, b.maxLevel())
		}
	}
	return level
}

// CheckLevel returns nil if the formats of a feature level may be written: the cluster is at that
// level, and all registered brokers support it. A broker that is away counts, because it may come
// back as it is. The error says what to do.
func (im *Image) CheckLevel(level feature.Level) error {
	return im.checkLevel(level, func(BrokerID) bool { return true })
}

// CheckLevelOfLive is CheckLevel for what must not wait for a broker that is away.
func (im *Image) CheckLevelOfLive(level feature.Level) error { return im.checkLevel(level, im.Live) }

func (im *Image) checkLevel(level feature.Level, counts func(BrokerID) bool) error {
	// Below feature.Enforced, a broker may support less than the cluster's level.
	for _, id := range slices.Sorted(maps.Keys(im.Brokers)) {
		if counts(id) && !im.Brokers[id].Supports(level) {
			return fmt.Errorf("broker %d runs a version without feature level %d: upgrade all brokers first", id, level)
		}
	}
	if current := im.FeatureLevel(); current < level {
		return fmt.Errorf("the cluster is at feature level %d, and this needs %d: run `varve cluster upgrade`",
			current, level)
	}
	return nil
}
