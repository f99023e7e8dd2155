// Package recordjson writes records as the JSON that commands print.
package recordjson

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/serde"
)

// A Record is a record with what decoding adds to it.
type Record struct {
	*kgo.Record
	DecodedKey, DecodedValue Field
}

// A Field is a decoded key or value. It is zero if that has no known schema.
type Field struct {
	JSON    json.RawMessage
	Schema  *serde.SchemaInfo
	Failure string
}

// Shown is a record as JSON and YAML show it. Format.Append writes the same fields without it.
type Shown struct {
	Topic string `json:"topic"`
	// Key and Value are missing if the record has none. Those that are no text, but bytes, are
	// shown as base64.
	Key       *string       `json:"key,omitempty"`
	KeyBytes  []byte        `json:"key_base64,omitempty"`
	Value     *string       `json:"value,omitempty"`
	Bytes     []byte        `json:"value_base64,omitempty"`
	ValueSize *int          `json:"value_size,omitempty"` // only with --meta-only
	Headers   []shownHeader `json:"headers,omitempty"`
	Timestamp int64         `json:"timestamp"` // milliseconds since 1970
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	// DeliveryCount is missing outside of share groups.
	DeliveryCount int32 `json:"delivery_count,omitempty"`
	serde.JSONFields
}

type shownHeader struct {
	Key   string  `json:"key"`
	Value *string `json:"value,omitempty"`
	Bytes []byte  `json:"value_base64,omitempty"`
}

// TextOrBytes returns data as text, or as bytes if it is none. Both are nil if there is no data.
func TextOrBytes(data []byte) (*string, []byte) {
	if data == nil {
		return nil, nil
	}
	if !utf8.Valid(data) {
		return nil, data
	}
	text := string(data)
	return &text, nil
}

// A Format says how records are shown.
type Format struct {
	MetaOnly bool // the size of a value takes its place
	Pretty   bool // each field has a line
}

// Show returns what JSON says of a record.
func (f Format) Show(r Record) Shown {
	s := Shown{Topic: r.Topic, Timestamp: r.Timestamp.UnixMilli(), Partition: r.Partition, Offset: r.Offset}
	s.DeliveryCount = r.DeliveryCount()
	s.KeySchema, s.KeyDecoded, s.KeyError = r.DecodedKey.Schema, r.DecodedKey.JSON, r.DecodedKey.Failure
	s.ValueSchema, s.ValueDecoded, s.ValueError = r.DecodedValue.Schema, r.DecodedValue.JSON, r.DecodedValue.Failure
	s.Key, s.KeyBytes = TextOrBytes(r.Key)
	if f.MetaOnly {
		size := len(r.Value)
		s.ValueSize = &size
	} else {
		s.Value, s.Bytes = TextOrBytes(r.Value)
	}
	for _, h := range r.Headers {
		shown := shownHeader{Key: h.Key}
		shown.Value, shown.Bytes = TextOrBytes(h.Value)
		s.Headers = append(s.Headers, shown)
	}
	return s
}
