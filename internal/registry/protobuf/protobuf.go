// Package protobuf parses, prints and compares Protobuf schemas, and converts their payloads to and from JSON.
package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"varve/internal/registry/schema"
)

// rootName is the file name of a schema, which has none of its own. Confluent's clients use the same.
const rootName = "default"

// Schema is one .proto file with its imports. It implements [schema.Schema].
type Schema struct {
	file       protoreflect.FileDescriptor
	files      *protoregistry.Files // file and all that it imports
	types      *dynamicpb.Types     // of files
	text       string
	serialized []byte
	textMemory int // what the imports leave of maxMemory
}

// Parse reads the text of a .proto file, or a FileDescriptorProto in base64. Dependencies may have either form too.
func Parse(source schema.Source) (parsed *Schema, err error) {
	// Only protocompile's Compiler recovers from the panics of its stages, and this package calls them directly.
	defer func() {
		if cause := recover(); cause != nil {
			parsed, err = nil, fmt.Errorf("malformed schema: %v", cause)
		}
	}()
	if strings.TrimSpace(source.Text) == "" {
		return nil, errors.New("the schema is empty")
	}
	given, err := load(source)
	if err != nil {
		return nil, err
	}
	if given.serialized != nil && (source.Lenient || given.text == source.Text) {
		return given, nil
	}
	// The reprinted text is what gets stored, so it must parse, and give each message the same index.
	source.Text = given.text
	if parsed, err = load(source); err != nil {
		return nil, err
	}
	if !sameIndexes(given.file.Messages(), parsed.file.Messages()) {
		return nil, errors.New("the order of groups cannot be kept: declare extensions after fields")
	}
	return parsed, nil
}

func sameIndexes(a, b protoreflect.MessageDescriptors) bool {
	for m := range each(a) {
		if m.IsMapEntry() {
			continue
		}
		other := b.ByName(m.Name())
		if other == nil || other.Index() != m.Index() || !sameIndexes(m.Messages(), other.Messages()) {
			return false
		}
	}
	return true
}

// Text returns the file without comments, in one layout. Messages and fields keep their order.
func (s *Schema) Text() string { return s.text }

// Normalized returns Text with fully qualified type names, and all but messages sorted. If that would exceed
// a limit, and so could not be parsed again, it returns Text.
func (s *Schema) Normalized() string {
	text, err := (&printer{types: s.types, normalize: true, limit: schema.MaxBytes}).print(s.file)
	if err != nil || textMemory(text) > s.textMemory {
		return s.text
	}
	return text
}

// Serialized returns the FileDescriptorProto in base64. It names its imports, and does not contain them.
func (s *Schema) Serialized() string { return base64.StdEncoding.EncodeToString(s.serialized) }

// Name returns the full name of a message, or "" if the index path leads to none.
func (s *Schema) Name(message []int) string {
	m, _, err := s.candidates(message)
	if err != nil {
		return ""
	}
	return string(m.FullName())
}

// MessageIndex returns the index path of one of this file's messages. The name may omit the package.
func (s *Schema) MessageIndex(name string) ([]int, bool) {
	for _, full := range []string{strings.TrimPrefix(name, "."), string(s.file.Package()) + "." + name} {
		d, _ := s.files.FindDescriptorByName(protoreflect.FullName(full))
		if m, ok := d.(protoreflect.MessageDescriptor); !ok || m.IsMapEntry() || m.ParentFile() != s.file {
			continue
		}
		return indexPath(d), true
	}
	return nil, false
}
