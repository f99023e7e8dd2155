package protorow

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"varve/internal/registry/protobuf"
	"varve/internal/registry/schema"
	"varve/internal/table/columns"
	"varve/internal/test/rowtest"
)

const (
	proto3  = `syntax = "proto3";`
	imports = `import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
		import "google/protobuf/struct.proto"; import "google/protobuf/any.proto"; import "google/type/date.proto";
		import "google/type/timeofday.proto"; import "confluent/type/decimal.proto"; import "confluent/meta.proto";`
	price = `confluent.type.Decimal f = 1 [(confluent.field_meta) = {
		params: [{key: "precision", value: "4"}, {key: "scale", value: "2"}]}];`
)

func parse(t testing.TB, text string, indexes ...int) (*protobuf.Schema, columns.Decoder) {
	t.Helper()
	s, err := protobuf.Parse(schema.Source{Type: schema.Protobuf, Text: text})
	if err != nil {
		t.Fatalf("%.600s: %v", text, err)
	}
	d, err := New(s, indexes)
	if err != nil {
		t.Fatal(err)
	}
	return s, d
}

// message encodes numbers and strings as the fields 1, 2 and so on.
func message(values ...any) string {
	var data []byte
	for i, value := range values {
		switch number := protowire.Number(i + 1); value := value.(type) {
		case int:
			data = protowire.AppendVarint(protowire.AppendTag(data, number, protowire.VarintType), uint64(value))
		case string:
			data = protowire.AppendString(protowire.AppendTag(data, number, protowire.BytesType), value)
		}
	}
	return string(data)
}

func nested(values ...any) string { return message(message(values...)) }

var types = []struct{ field, column, payload, want string }{
	{"int32 f = 1;", "int", "", "0"},
	{"optional int32 f = 1;", "int", "", "<nil>"},
	{"int32 f = 1;", "int", message("a"), "error: wire type"},
	{"string f = 1;", "string", message("\xff") + message("a"), "error: not UTF-8"},
	{"uint32 f = 1;", "long", message(1<<32 - 1), "4294967295"},
	{"uint64 f = 1;", "decimal(20,0)", message(-1), "18446744073709551615"},
	{"enum E { A = 0; } repeated E f = 1;", "list<string>", message(0) + message(-3), "[A -3]"},
	{"map<int32, string> f = 1;", "map<int, string>", nested(0, "a") + nested(nil, "b"), "map[0:b]"},
	{"M f = 1; int32 n = 2;", "string", nested(nil, 1) + nested(""), `{"f":{"n":0},"n":1}`},
	{"message E {} E f = 1;", "string", nested(), "{}"},
	{"google.protobuf.Struct f = 1;", "string", message(nested("k", message(nil, nil, "v"))), `{"k":"v"}`},
	{"google.protobuf.Any f = 1;", "string", nested("t/M"), `{"@type":"t/M"}`},
	{"google.protobuf.Int64Value f = 1;", "long", "", "<nil>"},
	{"google.protobuf.DoubleValue f = 1;", "double", nested(), "0"},
	{"google.protobuf.Timestamp f = 1;", "timestamptz", nested(-1) + nested(nil, 1999), "-999999"},
	{"google.protobuf.Timestamp f = 1;", "timestamptz", nested(1 << 60), "error: M.f: the timestamp"},
	{"google.type.Date f = 1;", "date", nested(1969, 12, 31), "-1"},
	{"google.type.Date f = 1;", "date", nested(), "<nil>"},
	{"google.type.Date f = 1;", "date", nested(2026, 2, 30), "error: not a full date"},
	{"google.type.TimeOfDay f = 1;", "long", nested(1, 1, 1, 1000), "3661000001"},
	{"google.type.TimeOfDay f = 1;", "long", nested(25), "error: not a time of day"},
	{"confluent.type.Decimal f = 1;", "string", nested("\x85", 3, 4), "-0.0123"},
	{price, "decimal(4,2)", nested(), "0.00"},
	{price, "decimal(4,2)", nested("\x85", 3, 1), "-12.30"},
	{price, "decimal(4,2)", nested("\x78", 3, 3), "0.12"},
	{price, "decimal(4,2)", nested("\x7b", 3, 3), "error: 0.123 does not fit decimal(4,2)"},
	{price, "decimal(4,2)", nested("\x01", 1, -2), "error: 100 does not fit"},
	{price, "decimal(4,2)", nested("\x01", 1, -1<<31), "error: too large"},
}

func TestTypes(t *testing.T) {
	t.Parallel()
	for _, c := range types {
		_, d := parse(t, proto3+imports+"message M {"+c.field+"}")
		if f := d.Shape().Fields[0]; rowtest.Type(f) != c.column || f.Message != "M" || f.Number != 1 {
			t.Errorf("%s: got %+v, want %s", c.field, f, c.column)
		}
		rowtest.Check(t, d, []byte(c.payload), c.want)
	}
}

// FuzzTypes: no payload makes a setter panic.
func FuzzTypes(f *testing.F) {
	var decoders []columns.Decoder
	for i, c := range types {
		_, d := parse(f, proto3+imports+"message M {"+c.field+"}")
		decoders = append(decoders, d)
		f.Add(uint8(i), []byte(c.payload))
	}
	f.Fuzz(func(t *testing.T, i uint8, payload []byte) {
		_, plan := rowtest.Plan(t, decoders[int(i)%len(decoders)], io.Discard)
		_ = plan(payload)
	})
}

func TestMessageIndexes(t *testing.T) {
	t.Parallel()
	const text = proto3 + `message First {} message Outer { map<string, string> m = 1;
		message A { int32 f = 1; } message B { string f = 1; } }`
	s, _ := parse(t, text)
	for payload, want := range map[string]string{message(7): "7", message("b"): "b", "": "error: Outer.A or Outer.B"} {
		_, d := parse(t, text, s.ResolveMessage([]byte(payload), []int{1, 1})...)
		rowtest.Check(t, d, []byte(payload), want)
	}
	if _, err := New(s, []int{2}); err == nil {
		t.Error("an index without a message has a decoder")
	}
}

func TestHostileSchemas(t *testing.T) {
	t.Parallel()
	var doubling, wide strings.Builder
	for i := range 200 {
		fmt.Fprintf(&doubling, "message T%d { T%d f = 1; map<int32, T%[2]d> b = 2; }", i, i+1)
		fmt.Fprintf(&wide, "optional int32 f%d = %[1]d;", i+1)
	}
	deep, empties := "", strings.Repeat(nested(), 30_000)
	for range schema.MaxDepth {
		deep = message(deep)
	}
	for _, c := range [][3]string{
		{doubling.String() + "message T200 {}", "", "<nil>"},
		{"message M { M f = 1; }", deep, "error: levels of nesting"},
		{"message M { repeated W f = 1; } message W {" + wide.String() + "}", empties, "error: too many values"},
		{"message M { map<int32, W> f = 1; } message W {" + wide.String() + "}", empties, "error: too many values"},
		{"package google.protobuf; message M { Timestamp f = 1; } message Timestamp { string s = 1; }",
			nested("a"), "map[s:a]"},
	} {
		_, d := parse(t, proto3+c[0])
		rowtest.Check(t, d, []byte(c[1]), c[2])
	}
}

func BenchmarkOrders(b *testing.B) {
	_, d := parse(b, proto3+imports+`message Order { string id = 1; int64 customer = 2;
		google.protobuf.Timestamp at = 3; int64 cents = 4; int32 quantity = 5; bool paid = 6; string status = 7;
		optional string note = 8; Address address = 9; repeated string tags = 10; }
		message Address { string city = 1; string street = 2; int32 zip = 3; }`)
	r, payloads := rand.New(rand.NewPCG(1, 1)), make([][]byte, 100_000)
	word := func() string { return fmt.Sprint("word", r.IntN(1000)) }
	for i := range payloads {
		payloads[i] = []byte(message(fmt.Sprintf("ord-%016x%016x", r.Uint64(), r.Uint64()), r.IntN(1e6),
			message(18e8+i), r.IntN(1e5), r.IntN(10), r.IntN(2), word(), word()+word()+word()+word()+word()+word(),
			message(word(), word()+word(), r.IntN(1e5)), word()))
	}
	rowtest.Benchmark(b, d, payloads)
}
