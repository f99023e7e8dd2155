package catalog

import (
	"cmp"
	"slices"
	"strings"

	"varve/internal/registry/schema"
)

// lineage returns a scope and those that it inherits from, narrowest first.
func lineage(scope string) []string {
	return slices.Compact([]string{scope, Qualify(ContextOf(scope), ""), GlobalScope})
}

// hasDefaults reports whether a scope shows the defaults while nothing is set for it.
func hasDefaults(scope string) bool { return scope == "" || scope == GlobalScope }

// Or returns c with its unset fields taken from other, which may be nil.
func (c Config) Or(other *Config) Config {
	if other == nil {
		return c
	}
	return Config{
		Alias:            cmp.Or(c.Alias, other.Alias),
		Normalize:        cmp.Or(c.Normalize, other.Normalize),
		ValidateFields:   cmp.Or(c.ValidateFields, other.ValidateFields),
		ValidateRules:    cmp.Or(c.ValidateRules, other.ValidateRules),
		Level:            cmp.Or(c.Level, other.Level),
		Policy:           cmp.Or(c.Policy, other.Policy),
		Group:            cmp.Or(c.Group, other.Group),
		DefaultMetadata:  cmp.Or(c.DefaultMetadata, other.DefaultMetadata),
		OverrideMetadata: cmp.Or(c.OverrideMetadata, other.OverrideMetadata),
		DefaultRuleSet:   cmp.Or(c.DefaultRuleSet, other.DefaultRuleSet),
		OverrideRuleSet:  cmp.Or(c.OverrideRuleSet, other.OverrideRuleSet),
	}
}

func (s *State) effectiveConfig(scope string) Config {
	var c Config
	for _, from := range lineage(scope) {
		c = c.Or(get(s, s.configs, from))
	}
	return c.Or(&Config{Level: Backward})
}

// Config returns what is set for a scope, or with inherit, what applies to it.
func (s *State) Config(scope string, inherit bool) (Config, error) {
	if inherit || hasDefaults(scope) {
		return s.effectiveConfig(scope), nil
	}
	if c := get(s, s.configs, scope); c != nil {
		return *c, nil
	}
	return Config{}, Errorf(ConfigNotFound, "Subject '%s' has no config of its own", scope)
}

// ResolveAlias returns the subject that an alias stands for, and any other subject as it is. Aliases do not chain.
func (s *State) ResolveAlias(subject string) string {
	if c := get(s, s.configs, subject); c != nil && c.Alias != nil {
		return Qualify(ContextOf(subject), *c.Alias)
	}
	return subject
}

// SetConfig changes the fields that are set in update.
func SetConfig(s *State, scope string, update Config) ([]Change, error) {
	old := get(s, s.configs, scope)
	c := update.Or(old)
	c.Level, c.Policy = upper(c.Level), upper(c.Policy)
	for _, field := range []**string{&c.Alias, &c.Group} {
		if *field != nil && **field == "" {
			*field = nil
		}
	}
	if err := cmp.Or(c.validate(scope), s.requireWritable(scope)); err != nil || encode(&c) == encode(old) {
		return nil, err
	}
	if c == (Config{}) {
		return []Change{{Config: &ConfigChange{Scope: scope}}}, nil
	}
	return []Change{{Config: &ConfigChange{scope, &c}}}, nil
}

func upper[T ~string](name T) T { return T(strings.ToUpper(string(name))) }

func (c Config) validate(scope string) error {
	switch {
	case c.Level != "" && !slices.Contains(Levels, c.Level):
		return Errorf(InvalidLevel, "Invalid compatibility level %.40q: use one of %v", c.Level, Levels)
	case c.Policy != "" && c.Policy != schema.Strict && c.Policy != schema.Lenient:
		return Errorf(InvalidLevel, "Invalid compatibility policy %.40q: use STRICT or LENIENT", c.Policy)
	case len(encode(&c)) > MaxMetadataBytes:
		return Errorf(TooLarge, "The config exceeds the limit of %d bytes", MaxMetadataBytes)
	case c.Alias != nil && !IsSubject(scope):
		return Errorf(InvalidSubject, "Only a subject can be an alias")
	case c.Alias != nil:
		if _, err := ParseSubject(Qualify(ContextOf(scope), *c.Alias)); err != nil {
			return err
		}
	}
	return cmp.Or(c.DefaultRuleSet.validate(), c.OverrideRuleSet.validate())
}

// DeleteConfig makes a scope inherit its config, and returns the old one.
func DeleteConfig(s *State, scope string) (Config, []Change, error) {
	old, err := s.Config(scope, false)
	if err != nil {
		return old, nil, Errorf(SubjectNotFound, "%v", err)
	}
	if err := s.requireWritable(scope); err != nil {
		return Config{}, nil, err
	}
	return old, s.dropConfig(scope), nil
}

func (s *State) dropConfig(scope string) []Change {
	if get(s, s.configs, scope) == nil {
		return nil
	}
	return []Change{{Config: &ConfigChange{Scope: scope}}}
}

func (s *State) effectiveMode(scope string) Mode {
	if get(s, s.modes, "") == ReadOnlyOverride { // this one reaches the other contexts, too
		return ReadOnlyOverride
	}
	var mode Mode
	for _, from := range lineage(scope) {
		if m := get(s, s.modes, from); mode == "" || m == ReadOnlyOverride {
			mode = m
		}
	}
	return cmp.Or(mode, ReadWrite)
}

// Mode returns the mode that applies to a scope. Without inherit, it fails if the scope only inherits it.
func (s *State) Mode(scope string, inherit bool) (Mode, error) {
	mode := s.effectiveMode(scope)
	if inherit || hasDefaults(scope) || mode == ReadOnlyOverride || get(s, s.modes, scope) != "" {
		return mode, nil
	}
	return "", Errorf(ModeNotFound, "Subject '%s' has no mode of its own", scope)
}

func (s *State) requireWritable(scope string) error {
	if mode := s.effectiveMode(scope); mode == ReadOnly || mode == ReadOnlyOverride {
		return Errorf(NotPermitted, "%s is in read-only mode (%s): set the mode READWRITE first", describe(scope), mode)
	}
	return nil
}

func describe(scope string) string {
	if IsSubject(scope) {
		return "Subject '" + scope + "'"
	}
	return "Context '" + ContextOf(scope) + "'"
}

// SetMode sets the mode of a scope. Without force, entering IMPORT needs a scope without live versions, and deletes
// the soft-deleted ones permanently, so that their numbers are free.
func SetMode(s *State, scope string, mode Mode, force bool) ([]Change, error) {
	if mode = upper(mode); !slices.Contains(Modes, mode) {
		return nil, Errorf(InvalidMode, "Invalid mode %.40q: use one of %v", mode, Modes)
	}
	if get(s, s.modes, scope) == mode {
		return nil, nil
	}
	changes := []Change{{Mode: &ModeChange{scope, mode}}}
	if mode != Import || force || s.effectiveMode(scope) == Import {
		return changes, nil
	}
	subjects := []string{scope}
	if scope == GlobalScope {
		subjects = s.Subjects(Filter{Prefix: AllContexts, Deleted: true})
	} else if !IsSubject(scope) {
		subjects = s.Subjects(Filter{Prefix: scope, Deleted: true})
	}
	for _, subject := range subjects {
		for v := range s.newestFirst(subject, Filter{Deleted: true}) {
			if v.Deleted == Live || len(s.Referrers(v, Live)) > 0 {
				return nil, Errorf(NotPermitted, "%s is not empty: to import into it, use force=true", describe(scope))
			}
			changes = append(changes, v.deleted(Permanent))
		}
	}
	return changes, nil
}

// DeleteMode makes a scope inherit its mode, and returns the old one.
func DeleteMode(s *State, scope string) (Mode, []Change, error) {
	old, err := s.Mode(scope, false)
	if err != nil {
		return "", nil, Errorf(SubjectNotFound, "%v", err)
	}
	return old, s.dropMode(scope), nil
}

func (s *State) dropMode(scope string) []Change {
	if get(s, s.modes, scope) == "" {
		return nil
	}
	return []Change{{Mode: &ModeChange{Scope: scope}}}
}
