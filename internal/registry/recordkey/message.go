package recordkey

import "google.golang.org/protobuf/reflect/protoreflect"

// isFirst reports whether m is the first message of its file, which is what a schema id alone stands for.
func isFirst(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Messages().Get(0) == m
}

// sharesFieldNames reports whether another top-level message of m's file has fields of just the same names.
func sharesFieldNames(m protoreflect.MessageDescriptor) bool {
	messages := m.ParentFile().Messages()
	for i := range messages.Len() {
		if other := messages.Get(i); other != m && sameNames(m.Fields(), other.Fields()) {
			return true
		}
	}
	return false
}

func sameNames(a, b protoreflect.FieldDescriptors) bool {
	if a.Len() != b.Len() {
		return false
	}
	for i := range a.Len() {
		if b.ByName(a.Get(i).Name()) == nil {
			return false
		}
	}
	return true
}
