package catalog

import (
	"slices"
	"strings"
)

// SchemasWithID returns what an id means in each context that has it, in the order in which ByID tries them.
func (s *State) SchemasWithID(id int32) (found []*Schema) {
	if sc := s.Schema(SchemaKey{DefaultContext, id}); sc != nil {
		found = append(found, sc)
	}
	found = append(found, get(s, s.byID, id)...)
	slices.SortFunc(found, func(a, b *Schema) int { return strings.Compare(a.Context, b.Context) })
	return found
}

// SchemasWithGUID returns the schemas with a guid, which is in lower case.
func (s *State) SchemasWithGUID(guid string) []*Schema { return get(s, s.byGUID, guid) }

// InSubject reports whether sc is a live or soft-deleted version of a subject of its context, which may be an alias.
func (s *State) InSubject(sc *Schema, name string) bool {
	subject := s.ResolveAlias(Qualify(sc.Context, name))
	return ContextOf(subject) == sc.Context && len(get(s, s.uses, useKey{subject, sc.ID})) > 0
}
