//go:build e2e

package tables

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// A row is in the form of testdata/clients/tables/read.py: a character for each byte, and no empty members.
type row = map[string]any

// A version is a schema, a value as JSON, and the columns of that value. $N is the number of the record.
type version struct{ schema, value, columns string }

// A topic's second version adds, drops, renames or widens fields.
type topic struct {
	name     string
	format   schema.Type // empty: no schema
	infer    bool
	versions [2]version
}

const (
	order    = `"id":$N,"at":"2026-03-04T05:06:07.089Z","tags":{"a":"é"},"items":[{"sku":"x","n":[1,2]},{"sku":"y"`
	avroHead = `{"type":"record","name":"Order","fields":[
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},
		{"name":"tags","type":{"type":"map","values":"string"}},
		{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
			{"name":"sku","type":"string"},{"name":"n","type":{"type":"array","items":"int"},"default":[]}`
	protoHead = `syntax = "proto3"; import "google/protobuf/timestamp.proto";
		message Order { google.protobuf.Timestamp at = 2; map<string, string> tags = 3; repeated Item items = 4;
		message Item { string sku = 1; repeated int32 n = 2; `
	jsonHead = `{"type":"object","additionalProperties":false,"properties":{"id":{"type":"integer"},
		"at":{"type":"string","format":"date-time"},"tags":{"type":"object","additionalProperties":{"type":"string"}},
		"items":{"type":"array","items":{"type":"object","additionalProperties":false,
			"properties":{"sku":{"type":"string"},"n":{"type":"array","items":{"type":"integer"}}`
	oldOrder, newOrder = `{` + order + `}]`, `{` + order + `,"gift":true}]`
)

var topics = []topic{
	{name: "shop.Orders-avro", format: schema.Avro, versions: [2]version{
		{avroHead + `]}}},{"name":"id","type":"int"},{"name":"who","type":"string"},
			{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}`,
			oldOrder + `,"who":"a","price":-1.25}`, oldOrder + `,"buyer":"a","price":"-1.25"}`},
		{avroHead + `,{"name":"gift","type":["null","boolean"],"default":null}]}}},{"name":"id","type":"long"},
			{"name":"buyer","aliases":["who"],"type":"string"}]}`,
			newOrder + `,"buyer":"b"}`, newOrder + `,"buyer":"b"}`}}},
	{name: "protobuf", format: schema.Protobuf, versions: [2]version{
		{protoHead + `} int32 id = 1; string who = 5; }`, oldOrder + `,"who":"a"}`, oldOrder + `,"buyer":"a"}`},
		{protoHead + `optional bool gift = 3; } int64 id = 1; string buyer = 5; uint64 big = 6; }`,
			newOrder + `,"big":"18446744073709551615"}`, newOrder + `,"buyer":"","big":"18446744073709551615"}`}}},
	{name: "json_schema", format: schema.JSON, versions: [2]version{
		{jsonHead + `}}}}}`, oldOrder + `}`, oldOrder + `}`},
		{jsonHead + `,"gift":{"type":"boolean"}}}},"day":{"type":"string","format":"date"}}}`,
			newOrder + `,"day":"2026-03-04"}`, newOrder + `,"day":"2026-03-04"}`}}},
	{name: "inferred", infer: true, versions: [2]version{
		{"", oldOrder + `,"total":1,"zip":[1]}`, oldOrder + `,"total":1,"zip":[1]}`},
		{"", newOrder + `,"net price":0.5,"total":1.5,"zip":[0.5]}`,
			newOrder + `,"net price":0.5,"total":1.5,"zip":[0.5]}`}}},
	{name: "text", versions: [2]version{
		{"", `{"id":$N}`, `{"value":"{\"id\":$N}"}`},
		{"", `é $N`, `{"value":"é $N"}`}}},
}

func latin1(data []byte) string {
	var text strings.Builder
	for _, b := range data {
		text.WriteRune(rune(b))
	}
	return text.String()
}

// records returns records of one version, among them tombstones and bad ones, and remembers their columns.
func (s *scene) records(tp topic, v version) (records []*kgo.Record) {
	encode := func(value []byte) ([]byte, error) { return value, nil }
	common := row{}
	if tp.format != "" {
		var format sr.SchemaType
		s.must(format.UnmarshalText([]byte(tp.format)))
		registry, err := sr.NewClient(sr.URLs(s.Broker(1).Registry))
		s.must(err)
		got, err := registry.CreateSchema(s.ctx, tp.name+"-value", sr.Schema{Schema: v.schema, Type: format})
		s.must(err)
		source := schema.Source{Type: tp.format, Text: v.schema}
		encoder, err := serde.NewEncoder(serde.ID{Number: int32(got.ID)}, source, "")
		s.must(err)
		encode, common["kafka_schema_id"] = encoder.Encode, got.ID
	}

	for i := range 30 {
		s.written++
		n := fmt.Sprint(s.written)
		value, err := encode([]byte(strings.ReplaceAll(v.value, "$N", n)))
		s.must(err)
		columns := maps.Clone(common)
		switch {
		case i == 3:
			value, columns = nil, nil
		case i == 4 && tp.format != "":
			value = append(value, 0xff)
			columns["kafka_error"], columns["kafka_raw"] = true, latin1(value)
		default:
			s.must(json.Unmarshal([]byte(latin1([]byte(strings.ReplaceAll(v.columns, "$N", n)))), &columns))
		}
		s.columns[string(value)] = columns
		records = append(records, &kgo.Record{Topic: tp.name, Key: fmt.Append(nil, "customer-", i%10), Value: value,
			Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(n)}, {Key: "h", Value: []byte{0, 0xff}}}[:i%3]})
	}
	return records
}

// rowOf returns the row that a consumed record must have.
func (s *scene) rowOf(r *kgo.Record) row {
	want := row{"kafka_partition": r.Partition, "kafka_offset": r.Offset, "kafka_key": latin1(r.Key),
		"kafka_timestamp": r.Timestamp.UTC().Format(time.DateOnly + "T15:04:05.000Z"),
		"kafka_tombstone": r.Value == nil}
	var headers []row
	for _, h := range r.Headers {
		headers = append(headers, row{"key": h.Key, "value": latin1(h.Value)})
		want["kafka_headers"] = headers
	}
	maps.Copy(want, s.columns[string(r.Value)])
	return want
}
