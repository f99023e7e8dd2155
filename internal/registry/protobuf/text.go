package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"varve/internal/registry/schema"
)

// parsedText is a file before linking. It takes two things that Confluent's Java client writes and protoc refuses:
// maps as messages with the option map_entry, and Confluent's options without their import.
type parsedText struct {
	parser.Result
	names    int // to resolve, times the scopes that each may be in
	options  int // names and values in options
	entries  map[ast.Node]bool
	usesMeta bool
}

func parseText(name, text string, dropCustomOptions bool, handler *reporter.Handler) (*parsedText, error) {
	if err := checkBrackets(text); err != nil {
		return nil, err
	}
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	p := &parsedText{entries: map[ast.Node]bool{}}
	if err := p.inspect(tree); err != nil {
		return nil, err
	}
	// Validation builds every full name, so the limits come first.
	if p.Result, err = parser.ResultFromAST(tree, false, handler); err != nil {
		return nil, err
	}
	scopes, err := checkLimits(p.FileDescriptorProto())
	if err != nil {
		return nil, err
	}
	p.names *= scopes
	if p.Result, err = parser.ResultFromAST(tree, true, handler); err != nil {
		return nil, err
	}
	file := p.FileDescriptorProto()
	importsMeta := slices.ContainsFunc(file.Dependency, func(d string) bool { return strings.HasSuffix(d, metaImport) })
	if dropCustomOptions {
		removeCustomOptions(file.ProtoReflect())
	} else if p.usesMeta && !importsMeta && name != metaImport {
		file.Dependency = append(file.Dependency, metaImport)
	}
	return p, nil
}

// inspect bounds and counts the parts of the tree, and hides the option map_entry from the compiler.
func (p *parsedText) inspect(node ast.Node) error {
	switch n := node.(type) {
	case ast.IdentValueNode:
		if len(n.AsIdentifier()) > maxNameBytes {
			return errLongName
		}
	case *ast.MessageNode:
		before := len(n.Decls)
		n.Decls = slices.DeleteFunc(n.Decls, isMapEntryOption)
		p.entries[n] = len(n.Decls) < before
	case *ast.MessageLiteralNode:
		p.options++
	case *ast.ArrayLiteralNode:
		p.options += len(n.Elements)
	case *ast.OptionNameNode:
		if len(n.Parts) > schema.MaxDepth {
			return errDeep
		}
	case *ast.FieldReferenceNode:
		p.names++
		p.options++
		name := strings.TrimPrefix(string(n.Name.AsIdentifier()), ".")
		p.usesMeta = p.usesMeta || strings.HasPrefix(name, "confluent.") && strings.HasSuffix(name, "_meta")
	case *ast.FieldNode, *ast.MapFieldNode, *ast.RPCTypeNode:
		p.names++
	}
	if parent, ok := node.(ast.CompositeNode); ok {
		if len(parent.Children()) > 2*maxElements { // with their separators
			return fmt.Errorf("%w: more than %d elements in one declaration", schema.ErrTooLarge, maxElements)
		}
		for _, child := range parent.Children() {
			if err := p.inspect(child); err != nil {
				return err
			}
		}
	}
	return nil
}

func isMapEntryOption(element ast.MessageElement) bool {
	o, ok := element.(*ast.OptionNode)
	return ok && len(o.Name.Parts) == 1 && o.Name.Parts[0].Value() == "map_entry" &&
		o.Val.Value() == ast.Identifier("true")
}

// restoreMapEntries puts back the options that inspect hid, and returns the names of their messages.
func (p *parsedText) restoreMapEntries() map[protoreflect.FullName]bool {
	names := map[protoreflect.FullName]bool{}
	_ = walk.DescriptorProtos(p.FileDescriptorProto(), func(name protoreflect.FullName, d proto.Message) error {
		if m, ok := d.(*descriptorpb.DescriptorProto); ok && p.entries[p.Node(m)] {
			names[name] = true
			m.Options, m.OneofDecl = &descriptorpb.MessageOptions{MapEntry: new(true)}, nil
			for _, f := range m.Field {
				f.Proto3Optional, f.OneofIndex = nil, nil
			}
		}
		return nil
	})
	return names
}

func removeCustomOptions(m protoreflect.Message) {
	for f, value := range m.Range {
		switch {
		case f.Message() == nil:
		case f.IsList():
			items, kept := value.List(), 0
			for item := range each(items) {
				o, ok := item.Message().Interface().(*descriptorpb.UninterpretedOption)
				if !ok || !o.Name[0].GetIsExtension() {
					removeCustomOptions(item.Message())
					items.Set(kept, item)
					kept++
				}
			}
			items.Truncate(kept)
		default:
			removeCustomOptions(value.Message())
		}
	}
}
