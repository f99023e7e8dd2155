package avrorow

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	library "github.com/twmb/avro"

	"varve/internal/registry/avro"
	"varve/internal/registry/schema"
	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/test/rowtest"
)

const connect, debezium = "org.apache.kafka.connect.data.", "io.debezium.time."

type values = map[string]any

func parse(t testing.TB, text string) (*avro.Schema, columns.Decoder) {
	t.Helper()
	s, err := avro.Parse(schema.Source{Type: schema.Avro, Text: text})
	if err != nil {
		t.Fatalf("%.300s: %v", text, err)
	}
	d, err := New(s, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s, d
}

// record takes each field as its name, a space, and the text that follows "type":.
func record(name string, fields ...string) string {
	var texts []string
	for _, f := range fields {
		name, rest, _ := strings.Cut(f, " ")
		texts = append(texts, fmt.Sprintf(`{"name":%q,"type":%s}`, name, rest))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(texts, ","))
}

func arrayOf(items string) string     { return `{"type":"array","items":` + items + "}" }
func mapOf(values string) string      { return `{"type":"map","values":` + values + "}" }
func logical(typ, name string) string { return `{"type":"` + typ + `","logicalType":"` + name + `"}` }
func named(typ, name string) string   { return `{"type":"` + typ + `","connect.name":"` + name + `"}` }
func with(typ, members string) string { return typ[:len(typ)-1] + "," + members + "}" }
func long(n int64) string             { return string(binary.AppendVarint(nil, n)) }
func sized(data string) string        { return long(int64(len(data))) + data }

var (
	price    = with(logical("bytes", "decimal"), `"precision":4,"scale":2`)
	millis   = logical("long", "timestamp-millis")
	zoned    = named("string", debezium+"ZonedTimestamp")
	variable = with(record("V", `scale "int"`, `value "bytes"`),
		`"connect.name":"io.debezium.data.VariableScaleDecimal"`)
)

var types = []struct{ schema, column, payload, want string }{
	{`"null"`, "string", "", "<nil>"},
	{`"int"`, "int", long(1 << 31), "error: field f: an int has more than 32 bits"},
	{`"int"`, "int", "\x00\x00", "error: trailing bytes"},
	{`"string"`, "string", sized("\xff"), "error: not UTF-8"},
	{price, "decimal(4,2)", sized("\x80"), "-1.28"},
	{price, "decimal(4,2)", sized("\x27\x10"), "error: 100.00 does not fit decimal(4,2)"},
	{with(logical("fixed", "decimal"), `"name":"F","size":2,"precision":3`), "decimal(3,0)", "\xff\xfe", "-2"},
	{with(logical("bytes", "decimal"), `"precision":39,"scale":3`), "string", sized("\xff"), "-0.001"},
	{logical("bytes", "decimal"), "binary", sized("\x01"), "[1]"},
	{logical("bytes", "big-decimal"), "string", sized(sized("\x7b") + long(1)), "12.3"},
	{logical("bytes", "big-decimal"), "string", sized(sized("\x7b")), "error: malformed"},
	{with(named("bytes", connect+"Decimal"), `"connect.parameters":{"scale":"1","connect.decimal.precision":"9"}`),
		"decimal(9,1)", sized("\x7b"), "12.3"},
	{with(named("bytes", connect+"Decimal"), `"connect.parameters":{"scale":"-2"}`), "string", sized("\x7b"), "12300"},
	{variable, "string", long(2) + sized("\x7b"), "1.23"},
	{variable, "string", long(math.MaxInt32) + sized("\x7b"), "error: too large"},
	{with(logical("fixed", "uuid"), `"name":"U","size":16`), "string", "0123456789abcdef",
		"30313233-3435-3637-3839-616263646566"},
	{logical("int", "date"), "date", long(-1), "-1"},
	{logical("string", "date"), "string", sized("soon"), "soon"},
	{logical("int", "time-millis"), "long", long(7), "7000"},
	{millis, "timestamptz", long(-7), "-7000"},
	{millis, "timestamptz", long(math.MaxInt64/1000 + 1), "error: out of range"},
	{millis, "timestamptz", long(math.MinInt64/1000 - 1), "error: out of range"},
	{logical("long", "local-timestamp-nanos"), "timestamp", long(-1), "-1"},
	{named("long", connect+"Timestamp"), "timestamptz", long(7), "7000"},
	{named("long", debezium+"MicroTimestamp"), "timestamp", long(7), "7"},
	{named("long", debezium+"Timestamp"), "timestamp", long(9223372036825200000), "9223372036854775807"},
	{zoned, "timestamptz", sized("1970-01-01T01:00:00.5+01:00"), "500000"},
	{zoned, "timestamptz", sized("-infinity"), "-9223372036854775807"},
	{zoned, "timestamptz", sized("soon"), "error: RFC 3339"},
	{`["int","null"]`, "int", long(1), "<nil>"},
	{`["null"]`, "string", long(0), "<nil>"},
	{`["null","int","string"]`, "struct<int int, string string>", long(0), "<nil>"},
	{`["null","int","string"]`, "struct<int int, string string>", long(1) + long(5), "map[int:5 string:<nil>]"},
	{"[" + record("a.X") + "," + record("b.X") + "," + record("b.Y") + "]", "struct<a.X string, b.X string, Y string>",
		long(3), "error: no index 3"},
	{record("E"), "string", "", "{}"},
	{arrayOf(`"R"`), "list<string>", "\x02\x02\x00\x00\x00", `[{"f":[{"f":[]}]}]`},
	{`"R"`, "string", "", "error: levels deep"},
	{arrayOf(`"int"`), "list<int>", long(-1) + sized(long(5)) + long(1) + long(6) + long(0), "[5 6]"},
	{mapOf(`"int"`), "map<string, int>", long(2) + sized("k") + long(1) + sized("k") + long(2) + long(0), "map[k:2]"},
	{arrayOf(`"null"`), "list<string>", long(math.MaxInt64), "error: too many values"},
	{arrayOf(record("E")), "list<string>", long(math.MaxInt64), "error: too many values"},
}

func TestTypes(t *testing.T) {
	t.Parallel()
	for _, c := range types {
		_, d := parse(t, record("R", "f "+c.schema))
		if got := rowtest.Type(d.Shape().Fields[0]); got != c.column {
			t.Errorf("%s: got %s, want %s", c.schema, got, c.column)
		}
		rowtest.Check(t, d, []byte(c.payload), c.want)
	}
}

func TestRoots(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{`"long"`, long(1), "map[value:1]"},
		{`"bytes"`, "raw", "map[value:[114 97 119]]"},
		{price, "\x7b", "map[value:1.23]"},
		{record("R"), "", "map[]"},
		{`["null",` + record("R", `a "int"`) + "]", long(1) + long(2), "map[a:2]"},
		{"[" + record("On", `a "int"`) + "," + record("Off") + "]", long(0) + long(2), "map[Off:<nil> On:map[a:2]]"},
	} {
		_, d := parse(t, c[0])
		if rows, errs := rowtest.Rows(t, d, []byte(c[1])); fmt.Sprint(rows[0]) != c[2] || errs[0] != nil {
			t.Errorf("%s: got %v, %v; want %s", c[0], rows, errs, c[2])
		}
	}
}

func TestAliasKeepsTheColumn(t *testing.T) {
	t.Parallel()
	_, old := parse(t, record("R", `a "int"`))
	_, renamed := parse(t, record("R", `b ["null","long"],"aliases":["a"]`))
	first, before, _ := columns.Merge(table.BaseSchema(), old.Shape(), 1)
	_, after, err := columns.Merge(first, renamed.Shape(), 2)
	if err != nil || before[old.Shape().Fields[0]] != after[renamed.Shape().Fields[0]] {
		t.Errorf("field ids %v, then %v: %v", before, after, err)
	}
}

func TestHostileSchemas(t *testing.T) {
	t.Parallel()
	doubling, deep := record("T0", `a "null"`), `"int"`
	for i := range 50 {
		doubling = record(fmt.Sprint("T", i+1), "a "+doubling, fmt.Sprintf(`b "T%d"`, i))
		deep = arrayOf(deep)
	}
	var fields []string
	for i := range 200 {
		fields = append(fields, fmt.Sprintf(`f%d "int"`, i))
	}
	const items = 30_000
	zeros := long(items) + strings.Repeat("\x00", items+1)
	for _, c := range [][3]string{
		{doubling, "", "error: too many values"},
		{record("R", "f "+deep), long(0), "[]"},
		{deep, long(0), "<nil>"},
		{arrayOf(`["null",` + record("Wide", fields...) + "]"), zeros, "error: too many values"},
		{arrayOf(`{"type":"enum","name":"E","symbols":["` + strings.Repeat("A", 1000) + `"]}`), zeros,
			"error: too many values"},
	} {
		_, d := parse(t, c[0])
		rowtest.Check(t, d, []byte(c[1]), c[2])
	}
}

// plain has the types whose rows print like the library's values.
var plain = record("R", `b "boolean"`, `i "int"`, `f "float"`, `d "double"`, `raw "bytes"`,
	`e {"type":"enum","name":"E","symbols":["A","B"]}`, `x {"type":"fixed","name":"X","size":2}`,
	"items "+arrayOf(`["null",`+record("Item", `s ["string","null"]`, "m "+mapOf(arrayOf(`"long"`)))+"]"))

func randomPlain(r *rand.Rand) values {
	items := make([]any, r.IntN(4))
	for i := range items {
		m := values{}
		for range r.IntN(2) {
			m[fmt.Sprint(r.IntN(9))] = []int64{r.Int64(), -r.Int64()}[:r.IntN(3)]
		}
		if r.IntN(4) > 0 {
			items[i] = values{"s": []any{nil, "", "é"}[r.IntN(3)], "m": m}
		}
	}
	return values{"b": r.IntN(2) == 0, "i": int32(r.Uint32()), "f": r.Float32(), "d": r.NormFloat64(),
		"raw": []byte{0, 255}[:r.IntN(3)], "e": []string{"A", "B"}[r.IntN(2)], "x": []byte{1, 2}, "items": items}
}

func encode(t testing.TB, text string, count int, value func(*rand.Rand) values) (payloads [][]byte) {
	t.Helper()
	s, r := library.MustParse(text), rand.New(rand.NewPCG(1, 1))
	for range count {
		payload, err := s.Encode(value(r))
		if err != nil {
			t.Fatal(err)
		}
		payloads = append(payloads, payload)
	}
	return payloads
}

func compareWithLibrary(t *testing.T, payloads ...[]byte) {
	t.Helper()
	s, d := parse(t, plain)
	other := library.MustParse(plain)
	rows, errs := rowtest.Rows(t, d, payloads...)
	for i, payload := range payloads {
		if invalid := s.Validate(payload, nil); (invalid == nil) != (errs[i] == nil) {
			t.Fatalf("%x: got %v, want %v", payload, errs[i], invalid)
		} else if invalid != nil {
			continue
		}
		var want any
		if _, err := other.Decode(payload, &want); err != nil || fmt.Sprint(rows[i]) != fmt.Sprint(want) {
			t.Fatalf("%x:\ngot  %v\nwant %v, %v", payload, rows[i], want, err)
		}
	}
}

func TestRowsMatchAnotherLibrary(t *testing.T) {
	t.Parallel()
	var payloads [][]byte
	for i, payload := range encode(t, plain, 500, randomPlain) {
		payloads = append(payloads, payload[:i%len(payload)], payload) // a bad record leaves nothing behind
	}
	compareWithLibrary(t, payloads...)
}

func FuzzRows(f *testing.F) {
	for _, payload := range encode(f, plain, 5, randomPlain) {
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload []byte) { compareWithLibrary(t, payload) })
}

// FuzzSchemas: every schema gets columns, and no invalid payload becomes a row.
func FuzzSchemas(f *testing.F) {
	for _, c := range types {
		f.Add(record("R", "f "+c.schema), []byte(c.payload))
	}
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		if _, err := avro.Parse(schema.Source{Text: text}); err != nil {
			return
		}
		s, d := parse(t, text)
		_, plan := rowtest.Plan(t, d, io.Discard)
		err := s.Validate(payload, nil)
		if plan(payload) == nil && err != nil && !errors.Is(err, schema.ErrTooLarge) {
			t.Fatal(err)
		}
	})
}

var order = record("Order", `id "string"`, `customer "long"`, "at "+millis, `amount "double"`, `quantity "int"`,
	`paid "boolean"`, `status "string"`, `note ["null","string"]`,
	"address "+record("Address", `city "string"`, `street "string"`, `zip "int"`), "tags "+arrayOf(`"string"`))

func randomOrder(r *rand.Rand) values {
	word := func() string { return fmt.Sprint("word", r.IntN(1000)) }
	return values{"id": fmt.Sprintf("ord-%016x%016x", r.Uint64(), r.Uint64()), "customer": r.Int64N(1e6),
		"at": 18e11 + r.Int64N(1e6), "amount": float64(r.IntN(1e5)) / 100, "quantity": r.IntN(10),
		"paid": r.IntN(2) == 0, "status": []string{"created", "shipped", "returned"}[r.IntN(3)],
		"note":    strings.Join([]string{word(), word(), word(), word(), word(), word()}, " "),
		"address": values{"city": word(), "street": word() + " " + word(), "zip": r.IntN(1e5)},
		"tags":    []string{word(), word(), word()}}
}

func TestOrdersDoNotAllocate(t *testing.T) {
	_, d := parse(t, order)
	w, plan := rowtest.Plan(t, d, io.Discard)
	payload := encode(t, order, 1, randomOrder)[0]
	var err error
	if n := testing.AllocsPerRun(100, func() { err = plan(payload); w.Rollback() }); n > 0 || err != nil {
		t.Errorf("%v allocations, %v", n, err)
	}
}

// BenchmarkOrders has records of about 160 bytes with 12 leaf fields.
func BenchmarkOrders(b *testing.B) {
	_, d := parse(b, order)
	rowtest.Benchmark(b, d, encode(b, order, 100_000, randomOrder))
}
