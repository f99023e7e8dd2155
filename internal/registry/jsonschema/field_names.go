package jsonschema

// FieldNames returns the names of the top-level properties. The caller must not modify them.
func (s *Schema) FieldNames() []string { return s.root.names }
