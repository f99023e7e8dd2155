package protobuf

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"varve/internal/registry/schema"
)

// The peak memory of compiling, in bytes, as measured for each part of a file.
const (
	memoryPerByte      = 16
	memoryPerToken     = 130
	memoryPerField     = 1100
	memoryPerBlock     = 2000
	memoryPerMap       = 7000 // for its entry, key and value
	memoryPerScopeByte = 8    // which each declaration repeats in its full name and in that of its type

	memoryPerDescriptorByte = 300 // at worst

	maxMemory = 128 << 20 // of a schema and its imports
)

var errMemory = fmt.Errorf("%w: compiling the schema and its imports needs more than %d MiB: remove unused messages",
	schema.ErrTooLarge, maxMemory>>20)

// Memory estimates the peak bytes of parsing one file in either form.
func Memory(text string) int {
	if raw, ok := fromBase64(text); ok {
		return min(descriptorMemory(raw), maxMemory)
	}
	return min(textMemory(text), maxMemory)
}

func (b *budget) reserve(bytes int) error {
	if b.memory += bytes; b.memory > maxMemory {
		return errMemory
	}
	return nil
}

func descriptorMemory(raw []byte) int {
	const copies = 4 // a descriptor is decoded, linked, printed and compiled
	v := validator{types: dynamicpb.NewTypes(&protoregistry.Files{}), decoding: true}
	if v.message((&descriptorpb.FileDescriptorProto{}).ProtoReflect().Descriptor(), raw, 1) != nil {
		return memoryPerDescriptorByte * len(raw)
	}
	return copies*v.size + memoryPerByte*len(raw)
}

// textMemory needs no syntax tree, which alone can take a hundred times the text.
func textMemory(text string) int {
	e, total := estimator{scopes: []int{0}}, 0
	for text != "" && total <= maxMemory {
		rest := strings.TrimLeftFunc(text, isInName)
		if len(rest) == len(text) {
			rest = skipToken(text)
		}
		token := text[:len(text)-len(rest)]
		bytes := memoryPerByte * len(token)
		if isInName(rune(token[0])) {
			bytes += e.word(token)
		} else if token[0] > ' ' {
			bytes += memoryPerToken + e.punctuation(token[0])
		}
		if e.brackets > 0 { // in "extensions 1, 3, 5 [options]", each range gets a copy of the options
			bytes *= 1 + e.commas
		}
		total, text = total+bytes, rest
	}
	return total + e.declarations*min(e.packageBytes, maxNameBytes)*memoryPerScopeByte
}

// An estimator follows as much of the grammar as the memory of a token depends on.
type estimator struct {
	scopes      []int  // the lengths of the enclosing full names, without the package
	first, last string // words of the current statement
	commas      int    // of the current statement, outside of brackets
	brackets    int    // open square ones

	packageBytes, declarations int
}

func (e *estimator) word(text string) int {
	if e.first == "package" && len(e.scopes) == 1 {
		e.packageBytes += len(text)
	}
	e.first, e.last = cmp.Or(e.first, text), text
	perDot := 2 * memoryPerToken
	if e.first == "option" || e.brackets > 0 { // each part of an option's name is a message
		perDot += memoryPerField
	}
	return memoryPerToken + perDot*strings.Count(text, ".")
}

func (e *estimator) punctuation(c byte) (bytes int) {
	scope, declared := e.scopes[len(e.scopes)-1], 0
	switch c {
	case '=':
		bytes, declared = memoryPerField, 1
	case '<':
		bytes, declared = memoryPerMap, 3
	case '{':
		bytes, declared = memoryPerBlock, 1
		e.scopes = append(e.scopes, min(scope+len(e.last), maxNameBytes))
	case '}':
		e.scopes = e.scopes[:max(1, len(e.scopes)-1)]
	case '[':
		e.brackets++
	case ']':
		e.brackets = max(0, e.brackets-1)
	case ',':
		if e.brackets == 0 && e.first == "extensions" {
			bytes, e.commas = memoryPerField, e.commas+1
		}
	}
	if e.brackets == 0 && (c == ';' || c == '{' || c == '}') {
		e.first, e.commas = "", 0
	}
	e.declarations += declared
	return bytes + declared*scope*memoryPerScopeByte
}

func isInName(r rune) bool {
	return r == '.' || r == '_' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
}
