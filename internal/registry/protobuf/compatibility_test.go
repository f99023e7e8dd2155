package protobuf

import (
	"strings"
	"testing"
)

func differences(reader, writer *Schema) string {
	var all []string
	for _, found := range reader.CanRead(writer, "") {
		all = append(all, found.Kind+" "+found.Path)
	}
	return strings.Join(all, ", ")
}

func TestCompatibility(t *testing.T) {
	t.Parallel()
	const a, b, c = "int32 a = 1;", "int32 b = 2;", "int32 c = 3;"
	const group = "oneof o {" + a + b + "}"
	for _, test := range []struct{ syntax, writer, reader, want string }{
		{proto3, a + b, "int32 renamed = 1;" + c, ""},
		{proto3, "enum E { X = 0; Y = 1; } E e = 1;", "enum F { Z = 0; } F e = 1;", ""},
		{proto3, "message N {}", "message O {} message N {}", ""},
		{proto3, "message N {}", "", "MESSAGE_REMOVED p.M.N"},
		{proto3, "message N {" + a + "}", "message N { bytes a = 1; }", "FIELD_SCALAR_KIND_CHANGED p.M.N.a"},
		{proto3, "M a = 1;", "bytes a = 1;", "FIELD_KIND_CHANGED p.M.a"},
		{proto3, "M a = 1;", "repeated .p.M a = 1;", ""},
		{proto3, "M a = 1;", "message N {} N a = 1;", "FIELD_NAMED_TYPE_CHANGED p.M.a"},
		{proto3, "map<int32, M> a = 1;", "map<int64, M> b = 1;", ""},
		{proto3, "map<int32, M> a = 1;", "map<string, M> a = 1;", "FIELD_SCALAR_KIND_CHANGED p.M.a"},
		{proto3, "map<int32, M> a = 1;", "map<int32, bool> a = 1;", "FIELD_KIND_CHANGED p.M.a"},
		{proto3, "map<int32, M> a = 1;", "repeated M a = 1;", "FIELD_KIND_CHANGED p.M.a"},
		{proto3, a, "optional " + a, ""},
		{proto3, a, "repeated " + a, ""},
		{proto3, "optional " + a, "optional int32 a = 2;", ""},
		{proto3, "optional " + a, "repeated " + a, "FIELD_NUMERIC_LABEL_CHANGED p.M.a"},
		{proto3, "optional string a = 1;", "repeated string a = 1;", ""},
		{proto2, "optional " + a, "required " + a, "FIELD_NUMERIC_LABEL_CHANGED p.M.a"},
		{proto2, "required " + a, "required " + b, "REQUIRED_FIELD_REMOVED p.M.a, REQUIRED_FIELD_ADDED p.M.b"},
		{edition, "", "int32 a = 1 [features.field_presence = LEGACY_REQUIRED];", "REQUIRED_FIELD_ADDED p.M.a"},
		{edition, "M a = 1;", "M a = 1 [features.message_encoding = DELIMITED];", "FIELD_KIND_CHANGED p.M.a"},
		{proto3, a, group, ""},
		{proto3, group, "oneof renamed {" + a + b + c + "}", ""},
		{proto3, group, a + b, ""},
		{proto3, group, "", ""},
		{proto3, group, "oneof o {" + a + "}", "ONEOF_FIELD_REMOVED p.M.b"},
		{proto3, group, "oneof renamed {" + a + "}", "ONEOF_FIELD_REMOVED p.M.b"},
		{proto3, "oneof o {" + c + "}", group, "ONEOF_FIELD_REMOVED p.M.c"},
		{proto3, "string a = 1;", group, "FIELD_SCALAR_KIND_CHANGED p.M.a"},
		{proto3, a + "optional " + b, group, "MULTIPLE_FIELDS_MOVED_TO_ONEOF p.M.o"},
		{proto3, a + "oneof o {" + b + "}", group, "FIELD_MOVED_TO_EXISTING_ONEOF p.M.o"},
		{proto3, "oneof n {" + a + "} oneof o {" + b + "}", group, "FIELD_MOVED_TO_EXISTING_ONEOF p.M.o"},
	} {
		message := func(body string) *Schema { return parse(t, test.syntax+"message M {"+body+"}") }
		if got := differences(message(test.reader), message(test.writer)); got != test.want {
			t.Errorf("%q reads %q: %q, want %q", test.reader, test.writer, got, test.want)
		}
	}
	equal(t, differences(parse(t, "package a;"), parse(t, "package b;")), "PACKAGE_CHANGED package")
}

func TestEveryPairOfScalars(t *testing.T) {
	t.Parallel()
	classes := map[*Schema]int{}
	for class, names := range []string{"int32 int64 uint32 uint64 bool E", "sint32 sint64", "string bytes",
		"fixed32 sfixed32", "fixed64 sfixed64", "float", "double"} {
		for name := range strings.FieldsSeq(names) {
			classes[parse(t, proto3+"enum E { Z = 0; } message M { "+name+" a = 1; }")] = class
		}
	}
	for reader := range classes {
		for writer := range classes {
			if got := differences(reader, writer); (got == "") != (classes[reader] == classes[writer]) {
				t.Errorf("%q for\n%s%s", got, reader.Text(), writer.Text())
			}
		}
	}
}

func TestTrapRemovingAMapRemovesNoMessage(t *testing.T) {
	t.Parallel()
	with := parse(t, proto3+"message M { map<string, string> tags = 1; }")
	equal(t, differences(parse(t, proto3+"message M {}"), parse(t, with.Serialized())), "")
}

// The changed field is at the end of 2^100 paths, and in a cycle.
func TestComparisonFollowsImports(t *testing.T) {
	t.Parallel()
	version := func(declarations string) *Schema {
		return parse(t, proto3+`import "d"; message M { map<string, N100> n = 1; }`,
			"d", proto3+declarations+numbered(100, "message N%d { N%d a = 1; N%[2]d b = 2; }"))
	}
	writer := version("message Unused {} message N0 { int32 x = 1; N100 up = 2; }")
	equal(t, differences(version("message N0 { int64 x = 1; N100 up = 2; }"), writer), "")
	reader := version("message N0 { string x = 1; N100 up = 2; }")
	equal(t, differences(reader, writer), "FIELD_SCALAR_KIND_CHANGED p.N0.x")
	for _, found := range reader.CanRead(writer, "") {
		equal(t, found.Reason, "field 1 is string in the reader, and int32 in the writer")
	}
}
