package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"varve/internal/registry/schema"
)

// These limits bound the work that grows faster than the input.
const (
	maxNameBytes = 512        // of a full name, which each member repeats
	maxElements  = 10_000     // fields or ranges of one message
	maxLookups   = 20_000_000 // of one name in one scope of one file, or work that takes as long

	maxComparedFields    = 2_000_000
	maxIncompatibilities = 100

	// Decode estimates its memory before it allocates.
	maxDecodeBytes = 64 << 20
	messageBytes   = 256
	valueBytes     = 32
)

var (
	errLongName = fmt.Errorf("%w: a full name has more than %d bytes", schema.ErrTooLarge, maxNameBytes)
	errDeep     = fmt.Errorf("%w: more than %d levels of nesting", schema.ErrTooLarge, schema.MaxDepth)
	errExpands  = fmt.Errorf("%w: decoding the payload needs more than %d MiB", schema.ErrTooLarge, maxDecodeBytes>>20)
)

// checkBrackets bounds the parser's stack, which takes about a kilobyte for each open bracket, and for each field
// of an option's value until that ends. It leaves syntax errors to the parser.
func checkBrackets(text string) error {
	depth, parts := 0, 0
	value := 0    // the depth at which an option's value has begun, or 0
	var last byte // but for spaces and comments
	for ; text != ""; text = skipToken(text) {
		c := text[0]
		switch c {
		case '{', '[', '<':
			if depth++; value == 0 && last == '=' {
				value, parts = depth, 0
			}
			parts++
		case ':':
			parts++
		case '}', ']', '>':
			if depth--; depth < value {
				value = 0
			}
		}
		if depth > schema.MaxDepth {
			return errDeep
		} else if value > 0 && parts > maxElements {
			return fmt.Errorf("%w: an option has more than %d fields", schema.ErrTooLarge, maxElements)
		}
		if c > ' ' && c != '/' {
			last = c
		}
	}
	return nil
}

// skipToken removes a comment, a string or else one byte.
func skipToken(text string) (rest string) {
	switch {
	case strings.HasPrefix(text, "//"):
		_, rest, _ = strings.Cut(text, "\n")
	case strings.HasPrefix(text, "/*"):
		_, rest, _ = strings.Cut(text[2:], "*/")
	case text[0] == '"' || text[0] == '\'':
		for i := 1; i < len(text); i++ {
			switch text[i] {
			case '\\':
				i++
			case text[0]:
				return text[i+1:]
			}
		}
	default:
		rest = text[1:]
	}
	return rest
}

// checkLimits also returns how many scopes enclose the file's innermost declaration.
func checkLimits(file *descriptorpb.FileDescriptorProto) (scopes int, err error) {
	if len(file.GetPackage()) > maxNameBytes {
		return 0, errLongName
	}
	scopes = strings.Count(file.GetPackage(), ".") + 1
	err = walk.DescriptorProtos(file, func(name protoreflect.FullName, d proto.Message) error {
		if len(name) > maxNameBytes {
			return errLongName
		}
		scopes = max(scopes, strings.Count(string(name), ".")+1)
		if m, ok := d.(*descriptorpb.DescriptorProto); ok && len(m.Field)+len(m.ExtensionRange) > maxElements {
			return fmt.Errorf("%w: %s has more than %d fields", schema.ErrTooLarge, name, maxElements)
		}
		return nil
	})
	return scopes, err
}

// A budget counts the compiler's lookups and memory for a schema and its imports.
type budget struct {
	memory       int
	lookups      int
	widest       int                            // the most fields or enum values in any type
	optionTypes  map[protoreflect.FullName]bool // the messages that extensions can contain
	widestOption int                            // the most fields or enum values in any of them
}

func (b *budget) charge(lookups int) error {
	if b.lookups += lookups; b.lookups > maxLookups {
		return fmt.Errorf("%w: too many fields, options and imports to resolve", schema.ErrTooLarge)
	}
	return nil
}

// chargeSearches counts the linear searches of fields and enum values in a file with so many parts of options.
func (b *budget) chargeSearches(file protoreflect.FileDescriptor, options int) error {
	const comparisonsPerLookup = 8
	var pending []protoreflect.FieldDescriptor
	comparisons := 0
	_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error {
		if f, ok := d.(protoreflect.FieldDescriptor); ok {
			comparisons += f.ContainingMessage().Fields().Len() + f.ContainingMessage().ExtensionRanges().Len()
			b.widest = max(b.widest, f.ContainingMessage().Fields().Len())
			if f.Enum() != nil {
				b.widest = max(b.widest, f.Enum().Values().Len())
				comparisons += f.Enum().Values().Len()
			}
			if f.IsExtension() {
				pending = append(pending, f)
			}
		}
		return nil
	})
	if b.optionTypes == nil {
		b.optionTypes = map[protoreflect.FullName]bool{}
	}
	for ; len(pending) > 0; pending = pending[1:] {
		if e := pending[0].Enum(); e != nil {
			b.widestOption = max(b.widestOption, e.Values().Len())
		} else if m := pending[0].Message(); m != nil && !b.optionTypes[m.FullName()] {
			b.optionTypes[m.FullName()] = true
			b.widestOption = max(b.widestOption, m.Fields().Len())
			pending = slices.AppendSeq(pending, each(m.Fields()))
		}
	}
	if b.optionTypes["google.protobuf.Any"] {
		b.widestOption = max(b.widestOption, b.widest)
	}
	return b.charge(comparisons/comparisonsPerLookup + options*b.widestOption)
}
