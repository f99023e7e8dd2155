//go:build e2e

package registry

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/linker"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// franz uses franz-go's client and framing. That has no codecs, so other libraries compile the registry's text.
func (c *cluster) franz(t *testing.T, r request) (response, error) {
	client, subject := c.registry(t, r.Password), r.Topic+"-value"
	if r.Data != nil {
		return response{Value: franzRead(t, client, r.Data)}, nil
	}
	var version sr.SubjectSchema
	var err error
	if r.Latest {
		version, err = client.SchemaByVersion(t.Context(), subject, -1)
	} else {
		own := sr.Schema{Type: r.Type, Schema: r.Schema, References: r.References}
		version, err = client.CreateSchema(t.Context(), subject, own)
	}
	if err != nil {
		return response{}, err
	}
	var index []int
	var payload []byte
	switch imports := referenced(t, client, version.Schema); version.Type {
	case sr.TypeJSON:
		payload = r.Value
	case sr.TypeAvro:
		var value any
		codec := compileAvro(t, version.Schema.Schema, imports)
		must(t, codec.DecodeJSON(r.Value, &value))
		payload, err = codec.Encode(value)
	case sr.TypeProtobuf:
		d := compileProto(t, version.Schema.Schema, imports).FindDescriptorByName(protoreflect.FullName(r.Message))
		m := dynamicpb.NewMessage(d.(protoreflect.MessageDescriptor))
		for ; d.Parent() != nil; d = d.Parent() {
			index = slices.Insert(index, 0, d.Index())
		}
		must(t, protojson.Unmarshal(r.Value, m))
		payload, err = proto.Marshal(m)
	}
	must(t, err)
	prefix, err := new(sr.ConfluentHeader).AppendEncode(nil, version.ID, index)
	return response{Data: append(prefix, payload...)}, err
}

func franzRead(t *testing.T, client *sr.Client, data []byte) (text []byte) {
	var framing sr.ConfluentHeader
	id, data, err := framing.DecodeID(data)
	must(t, err)
	s, err := client.SchemaByID(t.Context(), id)
	must(t, err)
	switch imports := referenced(t, client, s); s.Type {
	case sr.TypeJSON:
		text = data
	case sr.TypeAvro:
		var value any
		_, err = compileAvro(t, s.Schema, imports).Decode(data, &value)
		must(t, err)
		text, err = json.Marshal(value)
	case sr.TypeProtobuf:
		var index []int
		index, data, err = framing.DecodeIndex(data, 0)
		must(t, err)
		d := compileProto(t, s.Schema, imports).Messages().Get(index[0])
		for _, i := range index[1:] {
			d = d.Messages().Get(i)
		}
		m := dynamicpb.NewMessage(d)
		must(t, proto.Unmarshal(data, m))
		text, err = protojson.Marshal(m)
	}
	must(t, err)
	return text
}

func referenced(t *testing.T, client *sr.Client, s sr.Schema) map[string]string {
	texts := map[string]string{}
	for _, reference := range s.References {
		version, err := client.SchemaByVersion(t.Context(), reference.Subject, reference.Version)
		must(t, err)
		texts[reference.Name] = version.Schema.Schema
	}
	return texts
}

func compileAvro(t *testing.T, text string, imports map[string]string) *avro.Schema {
	var names avro.SchemaCache
	for _, imported := range imports {
		_, err := names.Parse(imported)
		must(t, err)
	}
	s, err := names.Parse(text)
	must(t, err)
	return s
}

func compileProto(t *testing.T, text string, imports map[string]string) linker.File {
	imports["order.proto"] = text
	imports["google/type/date.proto"] = `syntax = "proto3"; package google.type;
		message Date { int32 year = 1; int32 month = 2; int32 day = 3; }`
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(imports)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
	files, err := compiler.Compile(t.Context(), "order.proto")
	must(t, err)
	return files[0]
}
