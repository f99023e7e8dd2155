package protobuf

import (
	"fmt"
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
	maxLookups   = 20_000_000 // of one name in one scope of one file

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
