package table

import "varve/internal/table/iceberg"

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
