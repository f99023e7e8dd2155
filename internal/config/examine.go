package config

import (
	"maps"
	"slices"
)

// Examine returns everything for which NewBroker refuses settings, apart from unknown names, which
// it leaves out. The configuration is never nil. It lacks the values that are wrong in themselves:
// InterBroker may be nil, and Listeners empty.
func Examine(set map[string]string) (b *Broker, mistakes []error) {
	b = &Broker{values: make(map[string]string, len(set))}

	// In a fixed order, the same mistakes always give the same errors.
	for _, name := range slices.Sorted(maps.Keys(set)) {
		d, known := BrokerDef(name)
		if !known {
			continue
		}

		value := d.Clean(set[name])
		if d.adjustable {
			d.Check = d.checkType
		}
		if d.Check != nil {
			if err := d.Check(value); err != nil {
				mistakes = append(mistakes, err)
				continue
			}
		}
		b.values[d.Name] = value
	}

	// Both can be one map, as WithDynamic changes only a copy of values.
	b.static = b.values
	mistakes = slices.Concat(mistakes, b.parse(), b.checkUnsupported())
	if err := b.CheckCordoned(b.values[CordonedLogDirs]); err != nil {
		mistakes = append(mistakes, err)
	}
	return b, mistakes
}

// UnknownNames returns the names that are no broker settings, sorted.
func UnknownNames(set map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(set)), func(name string) bool {
		_, known := BrokerDef(name)
		return known
	})
}

// Given returns the names of the settings that are not left to their defaults, sorted.
func (b *Broker) Given() []string { return slices.Sorted(maps.Keys(b.values)) }

// Effective returns what a broker goes by for a setting: in ms where the setting has coarser forms,
// and the value for all listeners where one has none of its own.
func (b *Broker) Effective(name string) string {
	if value, set := b.Value(name); set {
		return value
	}
	if general, of := settingOfListener(name); of {
		name = general
	}
	if value := b.inMs(name); value != "" {
		return value
	}

	// Kafka has the default of such a setting in one of its coarser forms.
	for _, u := range units[name] {
		if coarse := brokers.byName[u.Name].Default; coarse != "" {
			return u.inMs(coarse)
		}
	}
	return ""
}
