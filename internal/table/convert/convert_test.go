package convert

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"varve/commitlog/record"
	"varve/internal/registry/catalog"
	parsers "varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/table"
)

func withInteger(name string) string {
	return `{"title":"Order","properties":{"` + name + `":{"type":"integer"}}}`
}

func TestKafkaColumns(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	batch := record.NewBuilder().Add(0, nil, nil).
		Add(5, []byte{255}, nil, record.Header{Key: "h", Value: []byte{1}}, record.Header{Key: "h"}).
		Add(-1, []byte{}, []byte{}).Add(math.MaxInt64, nil, []byte("a")).Add(0, nil, nil).Build()
	c := f.open()
	must(0, c.Add(t.Context(), table.Range{Partition: 7, Start: 1, End: 4}, batch))
	clear(batch)
	var got string
	for _, r := range f.rows(c) {
		got += fmt.Sprintln(r["kafka_partition"], r["kafka_offset"], r["kafka_timestamp"], r["kafka_key"],
			r["kafka_headers"], r["kafka_tombstone"], show(r))
	}
	if want := `7 1 5000 [255] [map[key:h value:[1]] map[key:h value:<nil>]] true {}
7 2 <nil> [] [] false {"value":""}
7 3 <nil> <nil> [] false {"value":"a"}
`; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if result := must(f.open().Finish(t.Context())); result.File != nil {
		t.Error("a file without rows")
	}
}

func TestPlainValuesAreKeptExactly(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.converts(`{"a": 1}`, `{"value":"{'a': 1}"}`, `{"a`, `{"value":"{'a"}`, prefix(7)+"text", "!schema 7 is not")
	binary := []string{"\xff\xfe", "a\x00", "\x00\x00\x01\x9b\x01\x02\x03\x04", "\x00random", "\x01not really a guid"}
	for i, row := range f.rows(f.add(f.open(), binary...)) {
		if fmt.Sprintf("%s", row["kafka_raw"]) != binary[i] || row["kafka_error"] != nil ||
			row["kafka_schema_id"] != nil {
			t.Errorf("%q became %v", binary[i], row)
		}
	}
}

func TestSchemaInHeader(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.register("orders-value", 3, schema.JSON, withInteger("a"))
	b, c := record.NewBuilder(), f.open()
	known, unknown := serde.AppendFrame(nil, guid(3), "", nil), serde.AppendFrame(nil, guid(4), "", nil)
	for _, id := range [][]byte{known, unknown, {9}} {
		b.Add(0, nil, []byte(`{"a":1}`), record.Header{Key: serde.Value.Header(), Value: id})
	}
	rows := f.rows(must(c, c.Add(t.Context(), everything, b.Build())))
	if show(rows[0]) != `{"a":1}` || rows[0]["kafka_schema_id"] != int32(3) || rows[1]["kafka_error"] == nil ||
		rows[2]["kafka_error"] == nil {
		t.Errorf("got %v", rows)
	}
}

func TestAnIDMeansTheSchemaOfTheTopicsContext(t *testing.T) {
	t.Parallel()
	for context, other := range map[string]string{".prod": "orders-value", "": "other-value"} {
		f := newFixture(t, false)
		f.Context = context
		f.register(other, 1, schema.JSON, withInteger("wrong"))
		must(0, f.CatchUp(t.Context()))
		f.converts(f.register(":.prod:orders-value", 1, schema.JSON, withInteger("a"))+`{"a":1}`, `{"a":1}`)
	}
}

func TestSchemasOfOtherSubjectsAreNotDisclosed(t *testing.T) {
	t.Parallel()
	for subject, own := range map[string]bool{"orders-value": true, "orders-key": true, "orders-Order": true,
		"Order": false, "salaries-value": false, "orders-eu-value": false, "orders": false} {
		f := newFixture(t, false)
		f.Readable = only()
		value := f.register(subject, 1, schema.JSON, withInteger("a")) + `{"a":1}`
		if !own {
			f.converts(value, "!schema 1 is not registered for this topic")
			f.hasColumns("")
			f.Readable = only(subject)
		}
		f.converts(value, `{"a":1}`)
	}
}

func only(subjects ...string) func(string) bool {
	return func(subject string) bool { return slices.Contains(subjects, subject) }
}

func TestAForkNeedsReferencesAndKeepsOnlyTheSchemasThatItShows(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	value := f.register("source-value", 2, schema.JSON, withInteger("a")) + `{"a":1}`
	f.unseen[0].Schema.References = []schema.Reference{{Name: "common", Subject: "common", Version: 1}}
	f.unseen[0].Schema.Targets = []catalog.SchemaKey{{Context: catalog.DefaultContext, ID: 1}}
	f.register("common", 1, schema.JSON, "{}")
	f.Readable = only("source-value")
	f.converts(value, "!not registered")
	f.Readable = only("source-value", "common")
	f.converts(value, `{"a":1}`)
	f.Readable = only()
	f.converts(value, `{"a":1}`, f.register("source-value", 3, schema.JSON, withInteger("b"))+"{}", "!not registered")
}

func TestTheCacheCountsTheSizeOfSchemas(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	c, text := f.open(), `{"type":"int","doc":"`+strings.Repeat("a", 150<<10)+`"}`
	for id := range int32(6) {
		f.add(c, f.register("orders-value", id+1, schema.Avro, text)+"\x02")
	}
	if r := must(c.Finish(t.Context())); r.BadRows > 0 || len(c.schemas) > 3 {
		t.Errorf("%d bad rows, %d cached schemas", r.BadRows, len(c.schemas))
	}
}

func TestAMessageNeedsItsOwnSubject(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.Readable = only()
	value := f.register("orders-A", 1, schema.Protobuf,
		`syntax = "proto3"; message A { int64 a = 1; } message B { int64 b = 1; }`) + "\x02\x02"
	c := f.add(f.open(), value)
	must(0, c.flush(t.Context()))
	f.unseen = []catalog.Change{{Version: &catalog.Version{Subject: "orders-B", Version: 1, ID: 1}}}
	if rows := f.rows(f.add(c, prefix(9), value)); rows[0]["kafka_error"] == nil || show(rows[2]) != `{"b":0}` {
		t.Errorf("got %v", rows)
	}
}

func TestOutagesAreErrors(t *testing.T) {
	t.Parallel()
	outage := catalog.Errorf(catalog.Timeout, "retry")
	for i := range 3 {
		f := newFixture(t, false)
		value := f.register("orders-value", 1, schema.JSON, withInteger("a")) + `{"a":1}`
		fault := []*error{&f.catchUpErr, &f.parseErr, &f.evolveErr}[i]
		*fault = outage
		if _, err := f.add(f.open(), value).Finish(t.Context()); !errors.Is(err, outage) {
			t.Errorf("fault %d: got %v", i, err)
		}
		*fault = nil
		f.converts(value, `{"a":1}`)
	}
}

func TestUnknownIDsShareQueriesAndHideNoNewSchema(t *testing.T) {
	t.Parallel()
	const unknown = 30_000
	f := newFixture(t, false)
	c := f.open()
	for id := range int32(unknown) {
		f.add(c, prefix(id+1))
	}
	f.add(c, f.register("orders-value", 1, schema.JSON, withInteger("a"))+`{"a":1}`)
	if r := must(c.Finish(t.Context())); r.BadRows != unknown || r.Rows != unknown+1 || f.queries != 2 {
		t.Errorf("got %+v after %d queries", r.Summary, f.queries)
	}
}

func TestKnownSchemasNeedNoQueries(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	value := f.register("orders-value", 1, schema.JSON, withInteger("a")) + `{"a":1}`
	for range 2 {
		f.converts(value, `{"a":1}`, value, `{"a":1}`)
	}
	if f.queries != 1 || f.evolutions != 1 || f.parses != 2 {
		t.Errorf("%d queries, %d evolutions, %d parses", f.queries, f.evolutions, f.parses)
	}
}

func TestAPanicIsABadRow(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	c := f.add(f.open(), "a")
	must(0, c.flush(t.Context()))
	plan := c.text.plan
	c.text.plan = func(payload []byte) error {
		c.text.plan = must(plan, plan(payload))
		panic("oops")
	}
	rows := f.rows(f.add(c, "b", "c"))
	if show(rows[1]) != `{"raw":"b"}` || rows[1]["kafka_error"] == nil || show(rows[2]) != `{"value":"c"}` {
		t.Errorf("got %v", rows)
	}
}

func TestFormatsAndVersionsShareOneFile(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	avro := func(id int32, field string) string {
		return f.register("orders-value", id, schema.Avro, `{"type":"record","name":"R","fields":[`+field+`]}`)
	}
	v1, v2 := avro(1, `{"name":"n","type":"int"}`), avro(2, `{"name":"id","aliases":["n"],"type":"long"}`)
	proto := f.register("orders-value", 3, schema.Protobuf,
		`syntax = "proto3"; message A { int64 id = 1; } message B { int64 count = 1; }`)
	c, got := f.open(), ""
	for _, value := range []string{v1 + "\x02", v2 + "\x04", v1 + "\x06", proto + "\x00\x08\x04",
		proto + "\x02\x02\x08\x05", `{"id":6}`, "seven"} {
		must(0, f.add(c, value).flush(t.Context()))
	}
	for _, row := range f.rows(c) {
		got += show(row)
	}
	if got != `{"id":1}{"id":2}{"id":3}{"id":4}{"count":5}{"id":6}{"value":"seven"}` {
		t.Errorf("got %s", got)
	}
	f.converts(proto+"\x02\x08", "!no message", proto+"\x01", "!indexes", v1, "!")
}

func TestAnAliasStaysWithinItsRecordType(t *testing.T) {
	t.Parallel()
	f, id := newFixture(t, false), int32(0)
	avro := func(name, field string) string {
		id++
		return f.register("orders-value", id, schema.Avro,
			`{"type":"record","name":`+name+`,"fields":[{"type":"int","name":`+field+`}]}`) + "\x02"
	}
	f.converts(avro(`"Order"`, `"id"`), `{"id":1}`, avro(`"User"`, `"user","aliases":["id","n"]`), `{"user":1}`,
		avro(`"Order"`, `"n"`), `{"n":1}`, avro(`"Refund"`, `"id"`), `{"id":1}`,
		avro(`"Refund"`, `"refund","aliases":["id"]`), `{"id":1}`)
	f.converts(avro(`"Person","aliases":["User"]`, `"person","aliases":["user"]`), `{"person":1}`)
	f.hasColumns("id:int person:int n:int")
}

func TestRequiredFieldsMayBeSplitOverOccurrences(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	value := f.register("orders-value", 1, schema.Protobuf, `syntax = "proto2";
		message M { oneof o { P p = 1; int32 n = 2; } repeated P l = 3; }
		message P { required int32 a = 1; required int32 b = 2; }`) + "\x00"
	const a, b = "\x02\x08\x01", "\x02\x10\x02"
	f.converts(value+"\x0a"+a+"\x0a"+b, `{"l":[],"p":{"a":1,"b":2}}`, value+"\x0a"+a+"\x0a"+a, "!P.b: the required",
		value+"\x1a"+a+"\x1a"+b, "!required", value+"\x0a"+a+"\x10\x01\x0a"+b, "!required",
		value+"\x0a"+a+"\x0a\x01\x10\x0a\x01\x02", "!malformed")
}

func TestDebeziumsTimesAreTheSameInAvroAndJSON(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"IsoTimestamp", `"1970-01-01T00:00:01Z"`, "1000000"},
		{"ZonedTimestamp", `"infinity"`, "9223372036854775807"},
		{"Timestamp", "-9223372036832400000", "-9223372036854775807"},
		{"MicroTimestamp", "-9223372036854775808", "-9223372036854775807"},
	} {
		f, avroType, jsonType := newFixture(t, false), "long", "integer"
		if c[1][0] == '"' {
			avroType, jsonType = "string", "string"
		}
		name, want := `"io.debezium.time.`+c[0]+`"}`, `{"value":`+c[2]+"}"
		text := `{"type":"` + avroType + `","connect.name":` + name
		payload := must(must(parsers.Parse(schema.Source{Type: schema.Avro, Text: text})).Encode([]byte(c[1]), nil))
		f.converts(f.register("orders-value", 1, schema.Avro, text)+string(payload), want,
			f.register("orders-value", 2, schema.JSON, `{"type":"`+jsonType+`","title":`+name)+c[1], want)
	}
}

func TestHugeRecordsAreBadRows(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	c, huge := f.open(), make([]byte, 256<<20+1) // never touched, so it takes no memory
	const headers = 100_001
	for _, r := range []record.Record{{Value: huge}, {Key: huge, Value: []byte{0}},
		{Value: []byte{0}, HeaderCount: headers, Headers: huge[:2*headers]}} {
		must(0, c.write(t.Context(), &row{Record: r}))
	}
	for i, r := range f.rows(c) {
		if r["kafka_error"] == nil || r["kafka_tombstone"] != false || (r["kafka_raw"] != nil) != (i == 2) {
			t.Errorf("row %d has the error %v", i, r["kafka_error"])
		}
	}
}
