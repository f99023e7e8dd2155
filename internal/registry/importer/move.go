package importer

import (
	"regexp"
	"slices"

	"varve/internal/registry/catalog"
)

// Subjects that begin with a topic's name end in -key, -value or a record's name. Those of references are often files.
var (
	ofTopic = regexp.MustCompile(`^[\w.-]+-[A-Za-z_][\w.]*$`)
	ofFile  = regexp.MustCompile(`\.(proto|avsc|json)$`)
)

// A Place says where a mirror has the subjects of its source.
type Place struct {
	Root   string // the context for the source's default one, below which its others lie
	Prefix string // of the topics, and so of their subjects
}

// scope returns the name here of a subject or context of the source.
func (p Place) scope(name string) string {
	context, name := catalog.Split(name)
	if ofTopic.MatchString(name) && !ofFile.MatchString(name) {
		name = p.Prefix + name
	}
	return catalog.Qualify(catalog.Below(p.Root, context), name)
}

// mention is scope for a subject that another one names, as a reference or an alias does.
func (p Place) mention(subject string) string {
	context, name := catalog.Split(p.scope(subject))
	if !catalog.IsQualified(subject) {
		return name
	}
	return ":" + context + ":" + name
}

// At returns s with the names that it has at a place. Outside of the default context it lacks the settings that all
// contexts share.
func (s Snapshot) At(p Place) Snapshot {
	result := Snapshot{scopes: map[string]scope{}, maxIDs: map[string]int32{}}
	for context, id := range s.maxIDs {
		result.maxIDs[catalog.Below(p.Root, context)] = id
	}

	for name, own := range s.scopes {
		if name == catalog.GlobalScope && p.Root != catalog.DefaultContext {
			continue
		}
		if alias := own.config.Alias; alias != nil && *alias != "" {
			own.config.Alias = new(p.mention(*alias))
		}
		own.versions = slices.Clone(own.versions)
		for i := range own.versions {
			e := &own.versions[i]
			e.Subject, e.References = p.scope(e.Subject), slices.Clone(e.References)
			for j, ref := range e.References {
				e.References[j].Subject = p.mention(ref.Subject)
			}
		}
		result.scopes[p.scope(name)] = own
	}
	return result
}

// HasAll reports whether s has each of some schemas, under the same id.
func (s Snapshot) HasAll(schemas []*catalog.Schema) bool {
	entries := map[catalog.SchemaKey]catalog.Entry{}
	for _, e := range s.ordered() {
		entries[e.Key()] = e
	}
	return !slices.ContainsFunc(schemas, func(sc *catalog.Schema) bool { return !isCopy(sc, entries[sc.Key()]) })
}

// isCopy reports whether sc, which may be nil, has the very text and references of e.
func isCopy(sc *catalog.Schema, e catalog.Entry) bool {
	return sc != nil && sc.Type == e.Type && sc.Text == e.Text && slices.Equal(sc.References, e.References)
}
