package protobuf

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Params returns the params of a field's option confluent.field_meta.
func Params(f protoreflect.FieldDescriptor) map[string]string {
	const fieldMeta, metaParams, key, value = 1088, 2, 1, 2
	params := map[string]string{}
	options, _ := proto.Marshal(f.Options()) // Parse has marshaled them before
	for _, meta := range occurrences(options, fieldMeta) {
		for _, entry := range occurrences(meta, metaParams) {
			if keys, values := occurrences(entry, key), occurrences(entry, value); len(keys) == 1 && len(values) == 1 {
				params[string(keys[0])] = string(values[0])
			}
		}
	}
	return params
}

func occurrences(message []byte, field protowire.Number) (values [][]byte) {
	for {
		number, _, value, size := ConsumeField(message)
		if size < 0 {
			return values
		}
		if message = message[size:]; number == field {
			values = append(values, value)
		}
	}
}
