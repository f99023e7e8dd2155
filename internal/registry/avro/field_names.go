package avro

// FieldNames returns those of the top-level record, if the schema is one.
func (s *Schema) FieldNames() (names []string) {
	for _, f := range s.root.fields {
		names = append(names, f.name)
	}
	return names
}
