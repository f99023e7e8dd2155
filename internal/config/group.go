package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// Settings of a group. Each wins over the broker's setting of the same name with "group." before
// it.
const (
	GroupSession   = "consumer.session.timeout.ms"
	GroupHeartbeat = "consumer.heartbeat.interval.ms"
)

var groups = newTable(ownGroupTable())

// ownGroupTable is the settings that a group may have of its own.
func ownGroupTable() []Def {
	defs := shareGroupTable()
	for _, name := range []string{GroupHeartbeat, GroupSession} {
		d := brokers.byName["group."+name]
		d.Name = name
		defs = append(defs, d)
	}
	for i := range defs {
		d := &defs[i]
		d.Broker, d.Dynamic, d.TopicOf = false, true, brokers.byName["group."+d.Name].Name
	}
	return defs
}

// GroupDefs lists the settings that a group may have of its own, by name. The caller must not
// change the slice.
func GroupDefs() []Def { return groups.listed }

// GroupDef finds a setting that a group may have of its own.
func GroupDef(name string) (Def, bool) { d, ok := groups.byName[name]; return d, ok }

// CheckGroup reports why a group may not have these settings, given the broker's for those that are
// not set.
func (b *Broker) CheckGroup(overrides map[string]string) error {
	// In a fixed order, the same mistakes always give the same error.
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		d, known := GroupDef(name)
		if !known {
			//lint:ignore ST1005 clients show it as Kafka says it
			return fmt.Errorf("Unknown group config name: %s", name)
		}

		if err := d.Check(overrides[name]); err != nil {
			return err
		}
	}

	mistakes := checkGroupTimes("", groupTime(overrides, GroupHeartbeat, b.GroupConsumerHeartbeatInterval.Default),
		groupTime(overrides, GroupSession, b.GroupConsumerSessionTimeout.Default), b)
	if len(mistakes) > 0 {
		return mistakes[0] // the client's answer has room for one
	}
	return b.checkShareGroup(overrides)
}

// checkGroupTimes checks a heartbeat interval and a session timeout against each other and against
// the broker's bounds. prefix stands before their names in errors.
func checkGroupTimes(prefix string, heartbeat, session time.Duration, b *Broker) (mistakes []error) {
	for _, c := range []struct {
		name, bound string
		value       time.Duration
		of          GroupTimes
	}{
		{GroupHeartbeat, "heartbeat.interval.ms", heartbeat, b.GroupConsumerHeartbeatInterval},
		{GroupSession, "session.timeout.ms", session, b.GroupConsumerSessionTimeout},
	} {
		if c.value < c.of.Min {
			mistakes = append(mistakes, fmt.Errorf("%s%s must be greater than or equal to group.consumer.min.%s",
				prefix, c.name, c.bound))
		}
		if c.value > c.of.Max {
			mistakes = append(mistakes, fmt.Errorf("%s%s must be less than or equal to group.consumer.max.%s", prefix,
				c.name, c.bound))
		}
	}

	if session <= heartbeat {
		mistakes = append(mistakes, fmt.Errorf("%s%s must be greater than %s%s", prefix, GroupSession, prefix,
			GroupHeartbeat))
	}
	return mistakes
}

// GroupTimes are the broker's default for a time that a group may set itself, and the bounds for
// the group's own value.
type GroupTimes struct{ Default, Min, Max time.Duration }

// Of returns the group's own value of the setting name, or the default if it has none. The value is
// kept within the bounds, which may have changed since it was set.
func (t GroupTimes) Of(overrides map[string]string, name string) time.Duration {
	if own := groupTime(overrides, name, -1); own >= 0 {
		return max(t.Min, min(own, t.Max))
	}
	return t.Default
}

// groupTime returns the group's own value of the setting name, or otherwise if it has none.
func groupTime(overrides map[string]string, name string, otherwise time.Duration) time.Duration {
	if ms, err := strconv.ParseInt(overrides[name], 10, 64); err == nil {
		return Milliseconds(ms)
	}
	return otherwise
}
