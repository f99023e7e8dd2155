// Package formats parses a schema of any format, within the limits that all formats share.
package formats

import (
	"fmt"

	"varve/internal/registry/avro"
	"varve/internal/registry/jsonschema"
	"varve/internal/registry/protobuf"
	"varve/internal/registry/schema"
)

// Parse parses source by its Type. The error of a schema past a limit wraps schema.ErrTooLarge.
func Parse(source schema.Source) (schema.Schema, error) {
	if err := checkSize(source); err != nil {
		return nil, err
	}
	switch source.Type {
	case schema.Avro:
		return asSchema(avro.Parse(source))
	case schema.Protobuf:
		return asSchema(protobuf.Parse(source))
	case schema.JSON:
		return asSchema(jsonschema.Parse(source))
	default:
		return nil, fmt.Errorf("unknown schema type %.40q: use AVRO, PROTOBUF or JSON", source.Type)
	}
}

// asSchema keeps a nil pointer out of the interface.
func asSchema(parsed schema.Schema, err error) (schema.Schema, error) {
	if err != nil {
		return nil, err
	}
	return parsed, nil
}

func checkSize(source schema.Source) error {
	total := len(source.Text)
	for _, dependency := range source.Dependencies {
		total += len(dependency.Text)
	}
	switch {
	case len(source.Text) > schema.MaxBytes:
		return fmt.Errorf("the schema is %w: it has %d bytes, and the limit is %d",
			schema.ErrTooLarge, len(source.Text), schema.MaxBytes)
	case len(source.Dependencies) > schema.MaxReferences:
		return fmt.Errorf("the schema is %w: it has %d direct and indirect references, and the limit is %d",
			schema.ErrTooLarge, len(source.Dependencies), schema.MaxReferences)
	case total > schema.MaxTotalBytes:
		return fmt.Errorf("the schema is %w: it has %d bytes with its references, and the limit is %d",
			schema.ErrTooLarge, total, schema.MaxTotalBytes)
	}
	return nil
}
