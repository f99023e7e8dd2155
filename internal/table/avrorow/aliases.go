package avrorow

import (
	"slices"

	"varve/internal/table/columns"
)

// FormerNames has the aliases of fields in earlier schemas, by the names of record and field.
type FormerNames map[[2]string][]string

// Extend adds the former names to the aliases in a shape, and remembers the result for later schemas.
func (f FormerNames) Extend(s *columns.Shape) {
	for _, name := range append([]string{s.Name}, s.Aliases...) {
		for _, former := range f[[2]string{s.Message, name}] {
			if former != s.Name && !slices.Contains(s.Aliases, former) && len(s.Aliases) < maxAliases {
				s.Aliases = append(slices.Clip(s.Aliases), former)
			}
		}
	}
	if len(s.Aliases) > 0 {
		f[[2]string{s.Message, s.Name}] = s.Aliases
	}
	for _, child := range s.Fields {
		f.Extend(child)
	}
}
