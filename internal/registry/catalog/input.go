package catalog

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"varve/internal/registry/schema"
)

// OneOf returns the level or mode that a person has written, in any case.
func OneOf[T ~string](text string, known []T) (T, error) {
	if value := T(strings.ToUpper(strings.ReplaceAll(text, "-", "_"))); slices.Contains(known, value) {
		return value, nil
	}
	return "", fmt.Errorf("%q is not one of %v", text, known)
}

// TypeOf returns the type with a name. Without one, the extension of path decides; it returns "" if that says nothing.
func TypeOf(name, path string) (schema.Type, error) {
	types := map[string]schema.Type{".avro": schema.Avro, ".avsc": schema.Avro, ".proto": schema.Protobuf,
		".protobuf": schema.Protobuf, ".json": schema.JSON}
	if name == "" {
		return types[strings.ToLower(filepath.Ext(path))], nil
	}
	if found, ok := types["."+strings.ToLower(name)]; ok {
		return found, nil
	}
	return "", fmt.Errorf("%q is no type: take avro, protobuf or json", name)
}
