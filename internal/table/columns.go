package table

import (
	"slices"
	"strings"

	"varve/internal/table/iceberg"
)

// The field ids of the columns that every table has.
const (
	FieldPartition = iota + 1
	FieldOffset
	FieldTimestamp
	FieldKey
	FieldHeaders
	FieldSchemaID
	FieldTombstone
	FieldError
	FieldRaw
	FieldHeader
	FieldHeaderKey
	FieldHeaderValue
)

// RestColumn has the JSON members that their columns do not hold exactly.
const RestColumn = "kafka_rest"

// KeyColumn has the decoded key, as recordkey.Key.JSON. A table gets it with the first key that decodes.
const KeyColumn = "kafka_key_json"

// keySource marks KeyColumn as package columns marks a column of ours.
const keySource = `reserved:"` + KeyColumn + `"`

// KeyField returns the field id of KeyColumn, or 0 if s lacks it.
func KeyField(s iceberg.Schema) int {
	for _, f := range s.Fields {
		if slices.Contains(f.Sources, keySource) {
			return f.ID
		}
	}
	return 0
}

// WithKeyField returns a schema that has KeyColumn. It does not modify s. The limit on columns does not apply, since
// that of a full table would compare keys by their bytes.
func WithKeyField(s iceberg.Schema) iceberg.Schema {
	if KeyField(s) != 0 {
		return s
	}
	name := KeyColumn
	for slices.ContainsFunc(s.Fields, func(f iceberg.Field) bool { return strings.EqualFold(f.Name, name) }) {
		name += "_2" // a field of the values has taken it under an earlier release
	}

	s.ID++
	s.LastFieldID++
	s.Fields = append(slices.Clip(s.Fields),
		iceberg.Field{ID: s.LastFieldID, Name: name, Kind: iceberg.String, Sources: []string{keySource}})
	return s
}

// BaseSchema returns the schema of a new table.
func BaseSchema() iceberg.Schema {
	header := iceberg.Field{ID: FieldHeader, Name: "element", Kind: iceberg.Struct, Fields: []iceberg.Field{
		{ID: FieldHeaderKey, Name: "key", Kind: iceberg.String},
		{ID: FieldHeaderValue, Name: "value", Kind: iceberg.Binary},
	}}
	return iceberg.Schema{LastFieldID: FieldHeaderValue, Fields: []iceberg.Field{
		{ID: FieldPartition, Name: "kafka_partition", Kind: iceberg.Int, Required: true},
		{ID: FieldOffset, Name: "kafka_offset", Kind: iceberg.Long, Required: true},
		{ID: FieldTimestamp, Name: "kafka_timestamp", Kind: iceberg.Timestamptz},
		{ID: FieldKey, Name: "kafka_key", Kind: iceberg.Binary},
		{ID: FieldHeaders, Name: "kafka_headers", Kind: iceberg.List, Fields: []iceberg.Field{header}},
		{ID: FieldSchemaID, Name: "kafka_schema_id", Kind: iceberg.Int},
		{ID: FieldTombstone, Name: "kafka_tombstone", Kind: iceberg.Boolean, Required: true},
		{ID: FieldError, Name: "kafka_error", Kind: iceberg.String},
		{ID: FieldRaw, Name: "kafka_raw", Kind: iceberg.Binary},
	}}
}
