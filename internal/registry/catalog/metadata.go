package catalog

import (
	"cmp"
	"maps"
	"slices"
)

// MaxMetadataBytes limits, as JSON, a config, and the metadata and rules of a schema.
const MaxMetadataBytes = 256 << 10

// versionProperty holds a schema's version, for clients that ask for that. It gives each version an id of its own.
const versionProperty = "confluent:version"

func (m *Metadata) property(name string) string {
	if m == nil {
		return ""
	}
	return m.Properties[name]
}

func (m *Metadata) hasProperties(properties map[string]string) bool {
	if m == nil {
		return false
	}
	for name, want := range properties {
		if value, ok := m.Properties[name]; !ok || value != want {
			return false
		}
	}
	return true
}

func (m *Metadata) withoutVersion() *Metadata {
	if m.property(versionProperty) == "" {
		return m
	}
	m = mergeMetadata(m)
	delete(m.Properties, versionProperty)
	return m
}

// mergeMetadata returns a new value in canonical form, in which later layers win, or nil if all are nil.
func mergeMetadata(layers ...*Metadata) *Metadata {
	if cmp.Or(layers...) == nil {
		return nil
	}
	merged := &Metadata{Tags: map[string][]string{}, Properties: map[string]string{}}
	for _, m := range layers {
		if m == nil {
			continue
		}
		for path, tags := range m.Tags {
			merged.Tags[path] = sortedSet(tags)
		}
		maps.Copy(merged.Properties, m.Properties)
		merged.Sensitive = sortedSet(append(merged.Sensitive, m.Sensitive...))
	}
	return merged
}

func sortedSet(items []string) []string {
	set := append([]string{}, items...)
	slices.Sort(set)
	return slices.Compact(set)
}

// mergeRuleSets is mergeMetadata for rules, which replace each other by name.
func mergeRuleSets(layers ...*RuleSet) *RuleSet {
	if cmp.Or(layers...) == nil {
		return nil
	}
	merged := &RuleSet{}
	for _, r := range layers {
		if r != nil {
			merged = &RuleSet{mergeRules(merged.MigrationRules, r.MigrationRules),
				mergeRules(merged.DomainRules, r.DomainRules), mergeRules(merged.EncodingRules, r.EncodingRules),
				cmp.Or(r.EnableAt, merged.EnableAt)}
		}
	}
	return merged
}

func mergeRules(rules, later []Rule) []Rule {
	replaced := map[string]bool{}
	for _, rule := range later {
		replaced[rule.Name] = true
	}
	rules = slices.DeleteFunc(rules, func(rule Rule) bool { return replaced[rule.Name] })
	for _, rule := range later {
		rule.Kind, rule.Mode = cmp.Or(rule.Kind, "TRANSFORM"), cmp.Or(rule.Mode, "WRITEREAD")
		rule.Tags = sortedSet(rule.Tags)
		rules = append(rules, rule)
	}
	return rules
}

func (r *RuleSet) all() []Rule {
	return slices.Concat(r.MigrationRules, r.DomainRules, r.EncodingRules)
}

// validate refuses rules that clients could not load.
func (r *RuleSet) validate() error {
	if r == nil {
		return nil
	}
	seen := map[string]bool{}
	for i, rule := range mergeRuleSets(r).all() {
		modes := []string{"WRITE", "READ", "WRITEREAD"}
		if i < len(r.MigrationRules) {
			modes = []string{"UPGRADE", "DOWNGRADE", "UPDOWN"}
		}
		switch {
		case rule.Name == "" || seen[rule.Name] || rule.Type == "":
			return Errorf(InvalidRuleSet, "Invalid rule %.80q: it needs a unique name and a type", rule.Name)
		case rule.Kind != "TRANSFORM" && rule.Kind != "CONDITION":
			return Errorf(InvalidRuleSet, "Invalid rule %.80q: its kind must be TRANSFORM or CONDITION", rule.Name)
		case !slices.Contains(modes, rule.Mode):
			return Errorf(InvalidRuleSet, "Invalid rule %.80q: its mode must be one of %v", rule.Name, modes)
		}
		seen[rule.Name] = true
	}
	return nil
}
