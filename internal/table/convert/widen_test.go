package convert

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"varve/internal/registry/schema"
	"varve/internal/table/columns"
)

func TestTypesWidenInAnyOrder(t *testing.T) {
	t.Parallel()
	const many = 100                            // fewer values do not make a column text
	for column, c := range map[string][]string{ // two values, and their cells
		"double":      {`10`, `24.5`, `10`, `24.5`},
		"decimal":     {`-1`, `18446744073709551616`, `"-1"`, `"18446744073709551616"`},
		"timestamptz": {`"1970-01-02"`, `"1970-01-01T00:00:01Z"`, `86400000000`, `1000000`},
		"string":      {`12345`, `"SW1A"`, `"12345"`, `"SW1A"`},
		"string ": {`{"b.c":[1,null],"d":"1970-01-02"}`, `true`,
			`"{'b.c':[1,null],'d':'1970-01-02'}"`, `"true"`},
		"list<element:double>":           {`[1,null]`, `[1.5]`, `[1,null]`, `[1.5]`},
		"list<element:struct<b:string>>": {`[{"b":1}]`, `[{"b":"x"}]`, `[{"b":"1"}]`, `[{"b":"x"}]`},
		"double ": {`9007199254740993`, `0.5`,
			`9007199254740992,"rest":"{'a':9007199254740993}"`, `0.5`},
	} {
		for first := range 2 {
			f := newFixture(t, true)
			file := f.open()
			for i := range 3 {
				must(0, f.add(file, repeat(many, `{"a":`+c[(first+i)%2]+`}`)...).flush(t.Context()))
			}
			for i, row := range f.rows(file) {
				if want := `{"a":` + c[2+(first+i/many)%2] + `}`; show(row) != want {
					t.Fatalf("%s first: got %s, want %s", c[first], show(row), want)
				}
			}
			f.hasColumns("a:" + strings.TrimSpace(column))
		}
	}
}

func avroRecord(fields string) string {
	return `{"type":"record","name":"R","fields":[` + fields + `]}`
}

func TestAvroPromotionsAndAliasesShareAColumn(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	first := f.register("orders-value", 1, schema.Avro, avroRecord(`{"name":"a","type":"int"}`))
	f.register("orders-value", 2, schema.Avro, avroRecord(`{"name":"b","aliases":["a"],"type":"int"}`))
	last := f.register("orders-value", 3, schema.Avro,
		avroRecord(`{"name":"c","aliases":["b"],"type":["int","string"]}`))
	f.converts(first+"\x02", `{"c":"1"}`, last+"\x00\x04", `{"c":"2"}`, last+"\x02\x02x", `{"c":"x"}`)
	f.hasColumns("c:string")
}

const wrapped = `{"schema":{"type":"struct","fields":[
	{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
	{"field":"day","type":"int32","name":"io.debezium.time.Date"},
	{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"}]},
	"payload":{"price":"CZI=","day":20454,"at":7}}`

func TestConnectWrapper(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	f.converts(wrapped, `{"at":7,"day":20454,"price":"24.50"}`, `{"payload":{"n":1},"schema":null}`, `{"n":1}`,
		`{"schema":"v1","payload":2}`, `{"payload":2,"schema":"v1"}`)
	f.hasColumns("price:decimal day:date at:timestamp n:long schema:string payload:long")
}

func FuzzWrappers(f *testing.F) {
	f.Add(wrapped)
	f.Add(`{"before":null,"after":{"a":1},"op":"c"}`)
	f.Add(`{"before":null,"after":"{\"a\":[95]}","op":"c","source":{"connector":1},"b":2}`)
	f.Add(`{"schema":{"type":"struct","fields":[{"field":"a","type":"string",
		"name":"io.debezium.time.ZonedTimestamp"}]},"payload":{"a":"-4712-01-01T00:00:00Z"}}`)
	f.Fuzz(func(t *testing.T, value string) {
		f := newFixture(t, true)
		f.Latest = true
		if rows := f.rows(f.add(f.open(), value)); strings.Contains(fmt.Sprint(rows[0]["kafka_error"]), "bug in") {
			t.Error(rows)
		}
	})
}

func TestEarlierTablesKeepTheirColumns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	f.Legacy, f.Split = true, true
	f.converts(`{"a":1}`, `{"a":1}`)
	f.converts(`{"a":1.5}`, `{"a_double":1.5}`)
	f.Split = false
	f.converts(`{"a":2.5,"b":1}`, `{"a_double":2.5,"b":1}`, `{"schema":null,"payload":1}`, `{"payload":1}`)
	if split := columns.Split(f.Schema.Fields); !slices.Equal(split, []string{"a_double"}) {
		t.Errorf("reported as split: %q", split)
	}
}

func TestDeclaredSchema(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	f.register("orders-value", 1, schema.JSON, `{"properties":{"zip":{"type":"string"},"n":{"type":"integer"}}}`)
	f.converts(`{"zip":12345,"more":1}`, `{"more":1,"zip":"12345"}`, `{"n":"n/a"}`, `{"rest":"{'n':'n/a'}"}`)
	f.hasColumns("zip:string n:long more:long")

	f = newFixture(t, false)
	f.Subject, f.Message = "shared", "B"
	if err := f.open().Add(t.Context(), everything, batchOf("x")); !strings.Contains(fmt.Sprint(err), "no schema") {
		t.Errorf("without the subject: %v", err)
	}
	f.register("shared", 1, schema.Protobuf, `syntax = "proto3"; message A { int32 a = 1; } message B { int32 b = 1; }`)
	f.converts("\x08\x05", `{"b":5}`)
	f.Readable = func(string) bool { return false }
	f.converts("\x08\x05", "!not registered for this topic")

	f.Subject, f.Readable = "avro", nil
	f.register("avro", 2, schema.Avro, avroRecord(`{"name":"n","type":"int"}`))
	f.register("avro", 3, schema.Avro, avroRecord(`{"name":"n","type":"int"},{"name":"s","type":"string"}`))
	f.converts("\x02", `{"n":1}`, "\x00\x08like", `{"n":0,"s":"like"}`)
}
