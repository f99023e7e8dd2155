package importer

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"varve/internal/registry/catalog"
)

// A scope is a subject, a context or the whole registry, with its own settings.
type scope struct {
	versions []catalog.Entry // oldest first
	config   catalog.Config
	mode     catalog.Mode
	err      error // why a subject cannot be read; only from ReadAvailable
}

// A Snapshot is what a registry holds.
type Snapshot struct {
	scopes  map[string]scope
	retired map[catalog.SchemaKey]catalog.Entry // permanently deleted; only from ReadTarget

	// Only from Read.
	excluded map[string]excluded // by subject
	maxIDs   map[string]int32    // by context
}

// Scopes returns the names of the subjects and contexts, sorted.
func (s Snapshot) Scopes() []string { return slices.Sorted(maps.Keys(s.scopes)) }

func (s Snapshot) version(subject string, number int32) (catalog.Entry, bool) {
	versions := s.scopes[subject].versions
	i, found := slices.BinarySearchFunc(versions, number, func(e catalog.Entry, n int32) int {
		return int(e.Version) - int(n)
	})
	if !found {
		return catalog.Entry{}, false
	}
	return versions[i], true
}

// contextScope returns the scope of a subject's context.
func contextScope(subject string) string { return catalog.Qualify(catalog.ContextOf(subject), "") }

// withoutInherited drops the settings that only repeat the global ones, if the registry reports some for every
// subject: several cannot say that a subject has none.
func (s Snapshot) withoutInherited() Snapshot {
	allConfigs, allModes := true, true
	for name, own := range s.scopes {
		if catalog.IsSubject(name) && own.err == nil {
			allConfigs = allConfigs && own.config != catalog.Config{}
			allModes = allModes && own.mode != ""
		}
	}
	result := s
	result.scopes = map[string]scope{}
	for name, own := range s.scopes {
		parent, isGlobal := s.scopes[contextScope(name)], name == catalog.GlobalScope
		if isGlobal {
			parent = s.scopes[""]
		}
		if catalog.IsSubject(name) || isGlobal {
			if allConfigs && reflect.DeepEqual(own.config, parent.config) {
				own.config = catalog.Config{}
			}
			isOverridden := own.mode == catalog.ReadOnlyOverride && own.mode == parent.mode
			if isOverridden || allModes && own.mode == cmp.Or(parent.mode, s.scopes[""].mode) {
				own.mode = ""
			}
		}
		result.scopes[name] = own
	}
	return result
}

// Into returns s with its default context renamed, and without the settings that all contexts share.
func (s Snapshot) Into(context string) (Snapshot, error) {
	result := Snapshot{scopes: map[string]scope{}, excluded: map[string]excluded{}, maxIDs: maps.Clone(s.maxIDs)}
	delete(result.maxIDs, catalog.DefaultContext)
	result.maxIDs[context] = s.maxIDs[catalog.DefaultContext]
	for name, x := range s.excluded {
		result.excluded[catalog.Qualify(context, name)] = x
	}

	for name, own := range s.scopes {
		if catalog.ContextOf(name) == context {
			return result, fmt.Errorf("the source has the context %s itself: choose another", context)
		}
		own.versions = slices.Clone(own.versions)
		for i, e := range own.versions {
			own.versions[i].Subject = catalog.Qualify(context, e.Subject)
		}
		result.scopes[catalog.Qualify(context, name)] = own
	}
	delete(result.scopes, catalog.GlobalScope)
	return result, nil
}

type versionKey struct {
	subject string
	number  int32
}

func referencesOf(e catalog.Entry) (keys []versionKey) {
	for _, r := range e.References {
		keys = append(keys, versionKey{catalog.Qualify(catalog.ContextOf(e.Subject), r.Subject), r.Version})
	}
	return keys
}

// ordered returns all versions, each after its references. The highest id of each context comes first: whatever
// clients register during or after an interrupted import then gets an id above all imported ones.
func (s Snapshot) ordered() (ordered []catalog.Entry) {
	var all []catalog.Entry
	highest := map[string]catalog.Entry{}
	for _, name := range s.Scopes() {
		for _, e := range s.scopes[name].versions {
			all = append(all, e)
			if context := catalog.ContextOf(name); e.ID > highest[context].ID {
				highest[context] = e
			}
		}
	}

	seen := map[versionKey]bool{}
	var visit func(e catalog.Entry)
	visit = func(e catalog.Entry) {
		key := versionKey{e.Subject, e.Version}
		if seen[key] {
			return
		}
		seen[key] = true
		for _, r := range referencesOf(e) {
			if target, found := s.version(r.subject, r.number); found {
				visit(target)
			}
		}
		ordered = append(ordered, e)
	}
	for _, context := range slices.Sorted(maps.Keys(highest)) {
		visit(highest[context])
	}
	for _, e := range all {
		visit(e)
	}
	return ordered
}
