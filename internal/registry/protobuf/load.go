package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"varve/internal/registry/schema"
)

// A loader compiles one schema and its imports.
type loader struct {
	lenient           bool
	dropCustomOptions bool
	texts             map[string]string // of the dependencies, by name
	units             map[string]*unit  // nil while a file's imports are loading
	symbols           linker.Symbols
	files             *protoregistry.Files
	budget            budget
}

// A unit is a compiled file.
type unit struct {
	linked     linker.File                 // to compile its importers; it searches fields linearly
	file       protoreflect.FileDescriptor // for all else
	serialized []byte
	entries    map[protoreflect.FullName]bool // the map entries that the text spells out
	publicCost int                            // of searching its public imports for one name
}

// load compiles and prints a schema. The result for a descriptor has no serialized form.
func load(source schema.Source) (*Schema, error) {
	s, err := (&loader{lenient: source.Lenient}).root(source)
	if err != nil && source.Lenient && !errors.Is(err, schema.ErrTooLarge) {
		// Confluent's registry does not resolve custom options, and payloads do not depend on them.
		return (&loader{lenient: true, dropCustomOptions: true}).root(source)
	}
	return s, err
}

func (l *loader) root(source schema.Source) (*Schema, error) {
	l.texts, l.units, l.files = map[string]string{}, map[string]*unit{rootName: nil}, &protoregistry.Files{}
	for _, d := range source.Dependencies {
		l.texts[d.Name] = d.Text
	}
	u := &unit{}
	var err error
	if raw, ok := fromBase64(source.Text); ok {
		u.file, err = l.descriptor(rootName, raw)
	} else {
		u, err = l.compile(rootName, source.Text)
	}
	if err == nil {
		err = l.files.RegisterFile(u.file)
	}
	if err != nil {
		return nil, withoutPrefix(err)
	}
	s := &Schema{file: u.file, files: l.files, types: dynamicpb.NewTypes(l.files), serialized: u.serialized}
	p := printer{types: s.types, symbols: symbolsOf(l.files), entries: u.entries, limit: schema.MaxBytes}
	if l.lenient {
		p.limit = schema.MaxTotalBytes
	}
	s.textMemory = maxMemory - l.budget.memory + Memory(source.Text)
	if s.text, err = p.print(s.file); err == nil && textMemory(s.text) > s.textMemory {
		return nil, errMemory // it could be stored, but not parsed again
	}
	return s, err
}

// fromBase64 tells the two forms apart: a declaration has characters that base64 lacks. Only a comment may not.
func fromBase64(text string) ([]byte, bool) {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "="))
	return raw, err == nil && !strings.HasPrefix(text, "//")
}

// imports loads what a file imports, and charges for resolving so many names in them.
func (l *loader) imports(file *descriptorpb.FileDescriptorProto, names int) (linker.Files, error) {
	var files linker.Files
	cost := 1
	for _, name := range file.Dependency {
		u, err := l.imported(name)
		if err != nil {
			return nil, err
		}
		files = append(files, u.linked)
		cost = min(cost+1+u.publicCost, maxLookups)
	}
	return files, l.budget.charge(cost * (names + 1))
}

func (l *loader) imported(name string) (*unit, error) {
	if u, seen := l.units[name]; seen {
		if u == nil {
			return nil, fmt.Errorf("the import %q is part of a cycle", name)
		}
		return u, nil
	}
	l.units[name] = nil
	u, err := l.find(name)
	if err != nil {
		return nil, err
	}
	for i := range each(u.file.Imports()) {
		next, err := l.imported(i.Path()) // only those of a standard import are not loaded yet
		if err != nil {
			return nil, err
		}
		if i.IsPublic { // the libraries follow every path, and each step costs more than the one before
			u.publicCost = min(u.publicCost+1+next.publicCost*9/8, maxLookups)
		}
	}
	l.units[name] = u
	return u, l.files.RegisterFile(u.file)
}

func (l *loader) find(name string) (*unit, error) {
	// These win over references, since options and the JSON form depend on their exact fields.
	if standard, err := standardImports.FindFileByPath(name); err == nil {
		linked, err := linker.NewFileRecursive(standard.Desc)
		return &unit{linked: linked, file: standard.Desc}, err
	}
	text, ok := l.texts[name]
	if !ok {
		if text, ok = builtIn(name); !ok {
			return nil, fmt.Errorf("the import %q is not built in: add a reference with this name", name)
		}
	}
	if raw, ok := fromBase64(text); ok {
		file, err := l.descriptor(name, raw)
		if err != nil {
			return nil, err
		}
		p := printer{types: &protoregistry.Types{}, limit: schema.MaxTotalBytes}
		if text, err = p.print(file); err != nil {
			return nil, err
		}
	}
	return l.compile(name, text)
}

// unmarshalFile leaves custom options as unknown fields, whatever this program links in.
func unmarshalFile(raw []byte) (*descriptorpb.FileDescriptorProto, error) {
	file := &descriptorpb.FileDescriptorProto{}
	reader := proto.UnmarshalOptions{Resolver: &protoregistry.Types{}, RecursionLimit: schema.MaxDepth}
	return file, withoutPrefix(reader.Unmarshal(raw, file))
}

func (l *loader) descriptor(name string, raw []byte) (protoreflect.FileDescriptor, error) {
	if err := l.budget.reserve(descriptorMemory(raw)); err != nil {
		return nil, err
	}
	file, err := unmarshalFile(raw)
	if err != nil || len(file.ProtoReflect().GetUnknown()) == len(raw) {
		return nil, errors.New("the schema is neither a .proto file nor a FileDescriptorProto in base64")
	}
	if file.GetSyntax() == "editions" && file.GetEdition() != descriptorpb.Edition_EDITION_2023 {
		return nil, fmt.Errorf("%v is not supported: use proto2, proto3 or edition 2023", file.GetEdition())
	}
	file.Name, file.SourceCodeInfo = &name, nil
	if _, err := checkLimits(file); err != nil {
		return nil, err
	}
	if _, err := l.imports(file, 0); err != nil {
		return nil, err
	}
	return protodesc.NewFile(file, l.files)
}

func (l *loader) compile(name, text string) (*unit, error) {
	if err := l.budget.reserve(textMemory(text)); err != nil {
		return nil, err
	}
	handler := reporter.NewHandler(reporter.NewReporter(positioned, nil))
	parsed, err := parseText(name, text, l.dropCustomOptions, handler)
	if err != nil {
		return nil, err
	}
	imports, err := l.imports(parsed.FileDescriptorProto(), parsed.names)
	if err != nil {
		return nil, err
	}
	linked, err := linker.Link(parsed.Result, imports, &l.symbols, handler)
	if err != nil {
		return nil, err
	}
	if err := l.budget.chargeSearches(linked, parsed.options); err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(linked, handler); err != nil {
		return nil, err
	}
	if !l.lenient {
		if err := linked.ValidateOptions(handler, &l.symbols); err != nil {
			return nil, err
		}
	}
	u := &unit{linked: linked, entries: parsed.restoreMapEntries()}
	linked.RemoveAST()
	if u.serialized, err = deterministic.Marshal(linked.FileDescriptorProto()); err != nil {
		return nil, err
	}
	file, err := unmarshalFile(u.serialized)
	if err != nil {
		return nil, err
	}
	u.file, err = protodesc.NewFile(file, l.files)
	return u, err
}

func positioned(err reporter.ErrorWithPos) error {
	at := err.GetPosition()
	if at.Filename != rootName {
		return err
	}
	return fmt.Errorf("line %d, column %d: %w", at.Line, at.Col, err.Unwrap())
}
