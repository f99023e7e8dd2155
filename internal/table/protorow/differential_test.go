package protorow

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"varve/internal/registry/protobuf"
	"varve/internal/table/columns"
	"varve/internal/test/rowtest"
)

// everyKind has each type as a singular field, a list, a map's value and a member of a oneof.
func everyKind(header, label, more string) string {
	var fields, oneof strings.Builder
	for i, kind := range strings.Fields("bool int32 sint32 sfixed32 uint32 fixed32 int64 sint64 sfixed64 uint64 " +
		"fixed64 float double string bytes E Inner") {
		fmt.Fprintf(&fields, "%s %s s%d = %[3]d; repeated %[2]s r%[3]d = 10%[3]d; map<bool, %[2]s> m%[3]d = 20%[3]d;",
			label, kind, i+1)
		fmt.Fprintf(&oneof, "%s o%d = 30%[2]d;", kind, i+1)
	}
	return fmt.Sprintf(`%s message M { %s oneof o { %s } %s } enum E { A = 0; B = 1; }
		message Inner { map<string, Leaf> m = 1; oneof o { Leaf a = 2; Leaf b = 3; } map<uint64, bool> u = 4; }
		message Leaf { %s int32 n = 1; repeated sint32 r = 2; }`, header, &fields, &oneof, more, label)
}

var syntaxes = []string{
	everyKind(proto3, "", "optional int32 p = 50;"),
	everyKind(`syntax = "proto2";`, "optional", `optional int32 d = 50 [default = 5];
		optional group G = 51 { optional int32 a = 1; repeated group H = 2 { optional string b = 1; } }`),
	everyKind(`edition = "2023";`, "", `int32 i = 50 [features.field_presence = IMPLICIT];
		Inner g = 51 [features.message_encoding = DELIMITED];`),
}

// randomMessage has fields in any order and any number of times, packed or not, and unknown ones.
func randomMessage(r *rand.Rand, m protoreflect.MessageDescriptor) (data []byte) {
	for range r.IntN(2*m.Fields().Len() + 1) {
		f := m.Fields().Get(r.IntN(m.Fields().Len()))
		number, wire, value := f.Number(), protobuf.WireType(f.Kind()), randomValue(r, f)
		switch {
		case wire == protowire.StartGroupType:
		case r.IntN(20) == 0:
			number = 9999
		case f.IsList() && wire != protowire.BytesType && r.IntN(2) == 0:
			packed := [][]byte{nil, value, append(randomValue(r, f), value...)}[r.IntN(3)]
			wire, value = protowire.BytesType, protowire.AppendBytes(nil, packed)
		}
		data = append(protowire.AppendTag(data, number, wire), value...)
	}
	return data
}

func randomValue(r *rand.Rand, f protoreflect.FieldDescriptor) []byte {
	switch protobuf.WireType(f.Kind()) {
	case protowire.VarintType:
		return protowire.AppendVarint(nil, []uint64{0, 1, r.Uint64()}[r.IntN(3)])
	case protowire.Fixed32Type:
		return protowire.AppendFixed32(nil, r.Uint32())
	case protowire.Fixed64Type:
		return protowire.AppendFixed64(nil, r.Uint64())
	case protowire.StartGroupType:
		return protowire.AppendGroup(nil, f.Number(), randomMessage(r, f.Message()))
	}
	if f.Message() != nil {
		return protowire.AppendBytes(nil, randomMessage(r, f.Message()))
	}
	return protowire.AppendString(nil, strings.Repeat("é", r.IntN(3)))
}

func rowOf(m protoreflect.Message) map[string]any {
	row, fields := map[string]any{}, m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		var column any
		switch v := m.Get(f); {
		case f.IsMap():
			entries := map[string]any{}
			for key, value := range v.Map().Range {
				entries[key.String()] = valueOf(f.MapValue(), value)
			}
			column = entries
		case f.IsList():
			var items []any
			for i := range v.List().Len() {
				items = append(items, valueOf(f, v.List().Get(i)))
			}
			column = items
		case m.Has(f) || !f.HasPresence():
			column = valueOf(f, v)
		}
		row[string(f.Name())] = column
	}
	return row
}

func valueOf(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.Message() != nil:
		return rowOf(v.Message())
	case f.Enum() != nil && f.Enum().Values().ByNumber(v.Enum()) != nil:
		return f.Enum().Values().ByNumber(v.Enum()).Name()
	}
	return v.Interface()
}

func compareWithLibrary(t *testing.T, s *protobuf.Schema, d columns.Decoder, payloads ...[]byte) (valid int) {
	t.Helper()
	descriptor, _ := s.Message(nil)
	rows, errs := rowtest.Rows(t, d, payloads...)
	for i, payload := range payloads {
		if errs[i] != nil && s.Validate(payload, nil) != nil {
			continue
		}
		valid++
		m := dynamicpb.NewMessage(descriptor)
		if err := proto.Unmarshal(payload, m); err != nil || fmt.Sprint(rows[i]) != fmt.Sprint(rowOf(m)) {
			t.Fatalf("%x:\ngot  %v, %v\nwant %v, %v", payload, rows[i], errs[i], rowOf(m), err)
		}
	}
	return valid
}

func TestRowsMatchAnotherLibrary(t *testing.T) {
	t.Parallel()
	for _, text := range syntaxes {
		s, d := parse(t, text)
		m, _ := s.Message(nil)
		r := rand.New(rand.NewPCG(1, 1))
		var payloads [][]byte
		for range 100 {
			payload := randomMessage(r, m)
			payloads = append(payloads, payload, payload[:len(payload)/2])
		}
		if valid := compareWithLibrary(t, s, d, payloads...); valid < len(payloads)/2 {
			t.Errorf("only %d payloads are valid", valid)
		}
	}
}

func FuzzRows(f *testing.F) {
	s, d := parse(f, syntaxes[2])
	m, _ := s.Message(nil)
	f.Add(randomMessage(rand.New(rand.NewPCG(1, 1)), m))
	f.Fuzz(func(t *testing.T, payload []byte) { compareWithLibrary(t, s, d, payload) })
}
