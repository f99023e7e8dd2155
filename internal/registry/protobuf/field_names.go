package protobuf

// FieldNames returns those of all top-level messages.
func (s *Schema) FieldNames() (names []string) {
	for i := range s.file.Messages().Len() {
		fields := s.file.Messages().Get(i).Fields()
		for j := range fields.Len() {
			names = append(names, string(fields.Get(j).Name()))
		}
	}
	return names
}
