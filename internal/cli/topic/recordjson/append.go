package recordjson

import (
	"cmp"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/serde"
)

// Append appends what output.ToJSON makes of f.Show(r), several times as fast. It fails if a decoded field is not JSON.
func (f Format) Append(out []byte, r Record) ([]byte, error) {
	w := writer{out: out, pretty: f.Pretty}
	w.open('{')
	w.text("topic", r.Topic)
	w.data("key", "key_base64", r.Key)
	if f.MetaOnly {
		w.number("value_size", int64(len(r.Value)))
	} else {
		w.data("value", "value_base64", r.Value)
	}
	w.headers(r.Headers)

	w.number("timestamp", r.Timestamp.UnixMilli())
	w.number("partition", int64(r.Partition))
	w.number("offset", r.Offset)
	if count := r.DeliveryCount(); count != 0 {
		w.number("delivery_count", int64(count))
	}

	keyErr := w.decoded("key_schema", "key_decoded", "key_error", r.DecodedKey)
	valueErr := w.decoded("value_schema", "value_decoded", "value_error", r.DecodedValue)
	w.close('}')
	return w.out, cmp.Or(keyErr, valueErr)
}

// data writes nothing for null.
func (w *writer) data(textName, bytesName string, data []byte) {
	switch {
	case data == nil:
	case utf8.Valid(data):
		w.name(textName)
		w.out = appendQuoted(w.out, data)
	default:
		w.base64(bytesName, data)
	}
}

func (w *writer) headers(headers []kgo.RecordHeader) {
	if len(headers) == 0 {
		return
	}
	w.name("headers")
	w.open('[')
	for _, h := range headers {
		w.next()
		w.open('{')
		w.text("key", h.Key)
		w.data("value", "value_base64", h.Value)
		w.close('}')
	}
	w.close(']')
}

func (w *writer) decoded(schemaName, jsonName, errorName string, field Field) error {
	if field.Schema != nil {
		w.name(schemaName)
		w.schema(field.Schema)
	}
	if len(field.JSON) > 0 {
		if err := w.embed(jsonName, field.JSON); err != nil {
			return err
		}
	}
	if field.Failure != "" {
		w.text(errorName, field.Failure)
	}
	return nil
}

func (w *writer) schema(info *serde.SchemaInfo) {
	w.open('{')
	if info.ID != nil {
		w.number("id", int64(*info.ID))
	}
	if info.GUID != "" {
		w.text("guid", info.GUID)
	}
	w.text("type", string(info.Type))
	if info.Name != "" {
		w.text("name", info.Name)
	}
	w.close('}')
}
