package catalog

import (
	"slices"

	"varve/internal/registry/schema"
)

// resolve sets the Targets of a new schema, and replaces Latest in its references by a number.
func (s *State) resolve(sc *Schema, authorize func(subject string) error) error {
	if len(sc.References) > schema.MaxReferences {
		return tooManyReferences()
	}
	sc.References = slices.Clone(sc.References)
	named := map[string]SchemaKey{}
	for i, ref := range sc.References {
		subject, err := ParseSubject(Qualify(sc.Context, ref.Subject))
		if err != nil || ref.Name == "" || len(ref.Name) > MaxSubjectBytes {
			return Errorf(InvalidSchema,
				"Invalid schema: reference %d needs a valid subject, and a name of 1 to %d bytes", i+1, MaxSubjectBytes)
		}
		if err := authorize(subject); err != nil { // first, so that the error does not tell what exists
			return err
		}
		v, err := s.Version(subject, ref.Version, ref.Version != Latest)
		if err != nil {
			return missingReference(ref)
		}
		if other, ok := named[ref.Name]; ok && other != v.schemaKey() {
			return Errorf(InvalidSchema, "Invalid schema: two references have the name %q", ref.Name)
		}
		named[ref.Name] = v.schemaKey()
		sc.References[i].Version = v.Version
		sc.Targets = append(sc.Targets, v.schemaKey())
	}
	return nil
}

func (s *State) requireLiveTargets(sc *Schema) error {
	for _, ref := range sc.References {
		if _, err := s.Version(Qualify(sc.Context, ref.Subject), ref.Version, false); err != nil {
			return missingReference(ref)
		}
	}
	return nil
}

func missingReference(ref schema.Reference) error {
	return missError{Errorf(InvalidSchema,
		"Invalid schema: reference %q needs version %d of subject '%s': register that first",
		ref.Name, ref.Version, ref.Subject)}
}

func tooManyReferences() error {
	return Errorf(TooLarge, "The schema has more than %d direct and indirect references", schema.MaxReferences)
}

// Source returns what a parser needs for a stored schema, also if its references are permanently deleted.
func (s *State) Source(sc *Schema) (schema.Source, error) {
	return s.AuthorizedSource(sc, func(string) error { return nil })
}

// AuthorizedSource is Source, but fails with the error of authorize for a referenced subject. It collects
// dependencies depth first. The first use of a name wins, as it does in Confluent's clients.
func (s *State) AuthorizedSource(root *Schema, authorize func(subject string) error) (schema.Source, error) {
	src := schema.Source{Type: root.Type, Text: root.Text, Lenient: true}
	seen, size := map[string]bool{}, len(root.Text)
	var visit func(*Schema) error
	visit = func(sc *Schema) error {
		for i, key := range sc.Targets {
			ref := sc.References[i]
			if seen[ref.Name] {
				continue
			}
			if seen[ref.Name] = true; len(seen) > schema.MaxReferences {
				return tooManyReferences()
			}
			if err := authorize(Qualify(sc.Context, ref.Subject)); err != nil {
				return err
			}
			target := s.Schema(key)
			if target == nil {
				return missingReference(ref)
			}
			if target.Type != root.Type {
				return Errorf(InvalidSchema, "Invalid schema: reference %q is %s, not %s",
					ref.Name, target.Type, root.Type)
			}
			if size += len(target.Text); size > schema.MaxTotalBytes {
				return Errorf(TooLarge, "The schema and its references exceed %d bytes", schema.MaxTotalBytes)
			}
			if err := visit(target); err != nil {
				return err
			}
			src.Dependencies = append(src.Dependencies, schema.Dependency{Name: ref.Name, Text: target.Text})
		}
		return nil
	}
	err := visit(root)
	return src, err
}
