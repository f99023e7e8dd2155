package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// symbols is the set of all declarations and packages, any of which can shadow a name.
type symbols map[symbol]bool

type symbol struct {
	scope protoreflect.FullName
	name  protoreflect.Name
}

// keywords mean something else at the start of a type's name.
var keywords = strings.Fields(`bool bytes double enum extend extensions fixed32 fixed64 float group int32 int64 map
	message oneof option optional repeated required reserved sfixed32 sfixed64 sint32 sint64 stream string
	uint32 uint64`)

func symbolsOf(files *protoregistry.Files) symbols {
	all := symbols{}
	for file := range files.RangeFiles {
		for name := file.Package(); name != ""; name = name.Parent() {
			all[symbol{name.Parent(), name.Name()}] = true
		}
		_ = walk.Descriptors(file, func(d protoreflect.Descriptor) error {
			all[symbol{d.FullName().Parent(), d.Name()}] = true
			return nil
		})
	}
	return all
}

// name returns how to refer to target inside from: without the messages and the package that enclose both, or with
// a leading dot where that could mean something else.
func (s symbols) name(from, target protoreflect.Descriptor) string {
	full := string(target.FullName())
	short, shared := full, protoreflect.FullName("")
	for d := from; d != nil; d = d.Parent() {
		if rest, ok := strings.CutPrefix(full, string(d.FullName())+"."); ok {
			short, shared = rest, d.FullName()
			break
		}
	}
	first, _, _ := strings.Cut(short, ".")
	if s == nil || slices.Contains(keywords, first) {
		return "." + full
	}
	for scope := from.FullName(); scope != shared && scope != ""; scope = scope.Parent() {
		if s[symbol{scope, protoreflect.Name(first)}] {
			return "." + full
		}
	}
	return short
}
