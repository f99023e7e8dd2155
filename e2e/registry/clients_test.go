//go:build e2e

package registry

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A format has the schema of an order, which refers to that of a customer.
type format struct {
	kind              sr.SchemaType
	reference         string
	customer          string
	order             string // with places for the type of quantity, and for one more field
	integer, newField string
	message, members  string // of values
}

var orderFormats = []format{{
	kind: sr.TypeAvro, reference: "alice.Customer",
	customer: `{"type": "record", "name": "alice.Customer", "fields": [{"name": "name", "type": "string"}]}`,
	order: `{"type": "record", "name": "Order", "namespace": "shop", "doc": "Größe <1>", "fields": [
		{"name": "quantity", "type": {"type": "%s"}}, {"name": "customer", "type": "alice.Customer"},
		{"name": "tags", "type": {"type": "map", "values": "string"}}%s]}`,
	integer: "int", newField: `, {"name": "note", "default": "", "type": "string"}`,
}, {
	kind: sr.TypeJSON, reference: "alice.customer.json",
	customer: `{"$id": "alice.customer.json", "type": "object", "properties": {"name": {"type": "string"}}}`,
	order: `{"title": "Order", "type": "object", "additionalProperties": false, "properties": {
		"quantity": {"type": "%s"}, "customer": {"$ref": "alice.customer.json"}, "tags": {"type": "object"}%s}}`,
	integer: "integer", newField: `, "note": {"type": "string"}`,
}, {
	kind: sr.TypeProtobuf, reference: "alice.shop/customer.proto",
	customer: `syntax = "proto3"; package people; message Customer { string name = 1; }`,
	order: `syntax = "proto3"; package shop; import "alice.shop/customer.proto";
		import "google/protobuf/timestamp.proto"; import "google/type/date.proto";
		message Refund { int32 cents = 1; }
		message Order { message Line { int32 count = 1; }
			%s quantity = 1; people.Customer customer = 2; map<string, string> tags = 3;
			google.protobuf.Timestamp at = 4; oneof delivery { google.type.Date due = 5; bool now = 6; } %s }`,
	integer: "int32", newField: "optional string note = 7;",
	message: "shop.Order", members: `,"at":"2026-01-02T03:04:05Z","due":{"year":2026,"month":2,"day":3}`,
}}

func (f format) version(t *testing.T, quantityType, newField, members string) request {
	r := request{Type: f.kind, Schema: fmt.Sprintf(f.order, quantityType, newField), Message: f.message,
		References: []sr.SchemaReference{{Name: f.reference, Subject: f.reference, Version: 1}},
		Value:      []byte(`{"customer":{"name":"Zoë"},"tags":{"a":"b"},` + members + f.members + "}")}
	if f.kind == sr.TypeProtobuf {
		file := compileProto(t, r.Schema, map[string]string{f.reference: f.customer})
		var set descriptorpb.FileDescriptorSet
		for i := range file.Imports().Len() {
			set.File = append(set.File, protodesc.ToFileDescriptorProto(file.Imports().Get(i)))
		}
		set.File = append(set.File, protodesc.ToFileDescriptorProto(file))
		var err error
		r.Descriptors, err = proto.Marshal(&set)
		must(t, err)
	}
	return r
}

func TestClientsReadEachOther(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	all := c.startLibraries(t)
	for _, f := range orderFormats {
		customer := sr.Schema{Type: f.kind, Schema: f.customer}
		_, err := c.registry(t, c.password).CreateSchema(t.Context(), f.reference, customer)
		must(t, err)
		libraries := slices.DeleteFunc(slices.Clone(all),
			func(l library) bool { return !slices.Contains(l.types, f.kind) })
		for i, first := range libraries {
			t.Run(fmt.Sprint(f.kind, "/", first.name), func(t *testing.T) {
				changeSchema(c.newTopic(t), f, slices.Concat(libraries[i:], libraries[:i]))
			})
		}
		if f.kind != sr.TypeProtobuf {
			t.Run(fmt.Sprint(f.kind, "/derived"), func(t *testing.T) {
				tp := c.newTopic(t)
				javascript := all[slices.IndexFunc(all, func(l library) bool { return l.name == "javascript" })]
				tp.write(javascript, request{Type: f.kind, Value: []byte(`{"n":$N,"of":{"names":["a"]}}`)})
				tp.readAll(libraries)
			})
		}
	}
	t.Run("password", func(t *testing.T) {
		r := request{Topic: "alice.t", Password: "wrong", Value: []byte("{}"), References: []sr.SchemaReference{},
			Schema: `{"type": "record", "name": "R", "namespace": "n", "fields": []}`}
		for _, l := range all {
			expectRefusal(t, l, r, "401")
		}
	})
}

// changeSchema has the first library register each version. The others must find it, in their own spelling.
func changeSchema(tp *topic, f format, libraries []library) {
	t, first := tp.t, libraries[0]
	before := f.version(t, f.integer, "", `"quantity":$N`)
	after := f.version(t, f.integer, f.newField, `"quantity":$N,"note":"new"`)
	for _, r := range []request{before, after} {
		for _, l := range libraries {
			tp.write(l, r)
		}
		tp.writeWithVarve(r)
	}
	tp.write(first, before) // a producer that is not upgraded
	expectRefusal(t, first, tp.complete(f.version(t, "string", "", `"quantity":"many"`)), "409", "quantity")

	latest := after
	latest.Latest, latest.Schema = true, before.Schema
	tp.write(first, latest)
	after.InHeader = first.headers
	tp.write(first, after)
	if f.kind == sr.TypeProtobuf {
		for _, other := range [][2]string{{"shop.Refund", `{"cents":$N}`}, {"shop.Order.Line", `{"count":$N}`}} {
			after.Message, after.Value, after.InHeader = other[0], []byte(other[1]), false
			tp.write(first, after)
			tp.writeWithVarve(after)
		}
	}
	tp.readAll(libraries)

	for subject, want := range map[string][]int{tp.name + "-value": {1, 2}, f.reference: {1}} {
		if got, err := tp.registry(t, tp.password).SubjectVersions(tp.ctx, subject); !slices.Equal(got, want) {
			t.Errorf("%s has the versions %v, %v; want %v", subject, got, err, want)
		}
	}
}

func expectRefusal(t *testing.T, l library, r request, words ...string) {
	t.Helper()
	_, err := l.call(t, r)
	got := fmt.Sprint(err)
	if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
		got += fmt.Sprint(" ", refusal.ErrorCode)
	}
	for _, word := range words {
		if !strings.Contains(got, word) {
			t.Errorf("%s: got %s, want an error with %q", l.name, got, word)
		}
	}
}
