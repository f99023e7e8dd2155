package convert

import (
	"varve/internal/registry/schema"
	"varve/internal/table/avrorow"
	"varve/internal/table/columns"
	"varve/internal/table/jsonrow"
	"varve/internal/table/protorow"
)

// formats create the decoder of a schema, or of one of its Protobuf messages.
var formats = map[schema.Type]func(s schema.Schema, message []int) (columns.Decoder, error){
	schema.Avro:     avrorow.New,
	schema.Protobuf: protorow.New,
	schema.JSON:     jsonrow.New,
}
