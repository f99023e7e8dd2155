package convert

import (
	"fmt"
	"strings"
	"testing"

	"varve/commitlog/record"
	"varve/internal/registry/schema"
)

func newLatest(t *testing.T, infer bool) *fixture {
	f := newFixture(t, infer)
	f.Latest = true
	return f
}

// changes takes pairs of a value and its row, which all have the key. A row is "deleted", or as by show, followed by
// "!" and a part of its error if it has one. RAW is the row with only kafka_raw.
func (f *fixture) changes(key []byte, pairs ...string) {
	f.t.Helper()
	c, b := f.open(), record.NewBuilder()
	for i := 0; i < len(pairs); i += 2 {
		b.Add(0, key, []byte(pairs[i]))
	}
	must(0, c.Add(f.t.Context(), everything, b.Build()))
	for i, row := range f.rows(c) {
		value, got := pairs[2*i], show(row)
		want, cause, bad := strings.Cut(pairs[2*i+1], "!")
		if row["kafka_tombstone"] == true {
			got = "deleted"
		} else if got == show(map[string]any{"kafka_raw": value}) {
			got = "RAW"
		}
		if err, failed := row["kafka_error"].(string); got != want || failed != bad || !strings.Contains(err, cause) {
			f.t.Errorf("%.600q\n got %.400s %s\nwant %s", value, got, err, pairs[2*i+1])
		}
	}
}

var someKey = []byte("k")

// An eventWriter returns a change event whose rows are nil for null.
type eventWriter func(op string, before, after *connectValue) string

func optional(v *connectValue) connectValue {
	if v == nil {
		return connectValue{"null", "\x00"}
	}
	return connectValue{v.json, "\x02" + v.avro}
}

// eventFormats write Debezium's events, with a member that Varve does not know. Rows have the type row, which in Avro
// is named again by reference.
var eventFormats = map[string]func(f *fixture, row connectType, reference string) eventWriter{
	"Avro": func(f *fixture, row connectType, reference string) eventWriter {
		id := f.register("orders-value", 1, schema.Avro, avroRecord(`{"name":"before","type":["null",{`+row.avro+`}]},
			{"name":"after","type":["null",`+reference+`]}, {"name":"source","type":{"type":"record","name":"S",
			"fields":[{"name":"connector","type":"string"}]}}, {"name":"op","type":"string"},
			{"name":"more","type":"int"}`))
		return func(op string, before, after *connectValue) string {
			return id + optional(before).avro + optional(after).avro + str("db").avro + str(op).avro + "\x02"
		}
	},
	"JsonConverter": func(_ *fixture, row connectType, _ string) eventWriter {
		return func(op string, before, after *connectValue) string {
			return `{"schema":{"type":"struct","fields":[{"field":"before",` + row.json + `},{"field":"after",` +
				row.json + `},{"field":"source","type":"struct","fields":[{"field":"connector","type":"string"}]},
				{"field":"op","type":"string"},{"field":"more","type":"int32"}]},"payload":` +
				plainEvent(op, before, after) + `}`
		}
	},
	"plain JSON": func(*fixture, connectType, string) eventWriter { return plainEvent },
}

func plainEvent(op string, before, after *connectValue) string {
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"connector":"db"},"op":%q,"more":1}`,
		optional(before).json, optional(after).json, op)
}

// rowType is the record V of a counter n, and a field f.
func rowType(f connectType) connectType {
	return connectType{`"type":"struct","fields":[{"field":"n","type":"int32"},{"field":"f",` + f.json + `}]`,
		`"type":"record","name":"V","fields":[{"name":"n","type":"int"},{"name":"f","type":{` + f.avro + `}}]`}
}

func rowOf(n int64, f connectValue) *connectValue {
	return &connectValue{fmt.Sprintf(`{"n":%d,"f":%s}`, n, f.json), integer(n).avro + f.avro}
}

func TestOnlyWholeRowsWithKeysAreApplied(t *testing.T) {
	t.Parallel()
	for name, format := range eventFormats {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newLatest(t, true)
			event := format(f, rowType(primitive("string")), `"V"`)
			one, two := rowOf(1, str("a")), rowOf(2, str("b"))
			f.changes(someKey,
				event("r", nil, one), `{"f":"a","n":1}`,
				event("u", one, two), `{"f":"b","n":2}`,
				event("d", two, nil), "deleted",
				event("u", one, nil), `RAW!no row or document in "after"`,
				event("t", nil, nil), "RAW!cannot apply")
			f.changes(nil,
				event("c", nil, one), `{"f":"a","n":1}`,
				event("u", one, two), "RAW!message.key.columns",
				event("d", two, nil), "RAW!message.key.columns")
		})
	}
}

func TestPlaceholdersAreNullAndNamed(t *testing.T) {
	t.Parallel()
	const text = "__debezium_unavailable_value"
	var numbers []connectValue
	for _, b := range []byte(text) {
		numbers = append(numbers, integer(int64(b)))
	}
	others := append([]connectValue{integer(256 + '_')}, numbers[1:]...)
	texts, blobs, dates := primitive("string"), primitive("bytes"), debeziumType("int32", "time.Date")
	for _, c := range []struct {
		typ            connectType
		missing, alike connectValue
	}{
		{texts, str(text), str(text + ".")},
		{texts, str(`{"` + text + `":"` + text + `"}`), str(`{"` + text + `":1}`)},
		{texts, str(fmt.Sprintf("%x", text)), str("5f")},
		{blobs, octets(text), octets("_")},
		{arrayType(texts), array(str(text)), array(str(text), str("a"))},
		{arrayType(texts), array(str("b68a35a7-17ad-35b3-af2a-ae46edb4545a")), array(str("b68a35a7"))},
		{arrayType(blobs), array(octets(text)), array(octets(""))},
		{arrayType(primitive("int32")), array(numbers...), array(numbers[1:]...)},
		{arrayType(primitive("int64")), array(numbers...), array(others...)},
		{arrayType(dates), array(numbers...), array(others...)},
	} {
		for name, format := range eventFormats {
			f := newLatest(t, true)
			event := format(f, rowType(c.typ), `"V"`)
			if row := f.rows(f.add(f.open(), event("c", nil, rowOf(1, c.alike))))[0]; row["kafka_error"] != nil {
				t.Errorf("%s: %s has the error %s", name, c.alike.json, row["kafka_error"])
			}
			f.changes(someKey,
				event("u", nil, rowOf(2, c.missing)), `{"n":2}!REPLICA IDENTITY FULL`,
				event("c", nil, rowOf(3, c.missing)), `{"n":3}!Missing in: f`) // the primary key has changed
		}
	}

	newLatest(t, true).changes(someKey, `{"a":"`+text+`","n":1,"b":"`+text+`"}`, `{"n":1}!Missing in: a, b`)
	newLatest(t, false).changes(someKey, plainEvent("u", nil, rowOf(1, str(text))),
		`{"value":"{'n':1,'f':'`+text+`'}"}!Missing in: value`)
	newFixture(t, true).changes(someKey, `{"a":"`+text+`"}`, `{"a":"`+text+`"}`) // a table of all records
}

func TestDocumentsOfMongoDBAreUnwrapped(t *testing.T) {
	t.Parallel()
	for name, format := range eventFormats {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for infer, want := range map[bool]string{true: `{"_id":7}`, false: `{"value":"{'_id': 7}"}`} {
				f := newLatest(t, infer)
				event, document := format(f, debeziumType("string", "data.Json"), `"string"`), str(`{"_id": 7}`)
				f.changes(someKey,
					event("c", nil, &document), want,
					event("u", nil, nil), "RAW!capture.mode",
					event("d", nil, nil), "deleted")
				f.changes(nil, event("u", nil, &document), "RAW!message.key.columns")
				f.hasColumns(map[bool]string{true: "_id:long", false: "value:string"}[infer])
			}
		})
	}
}

func TestRecordsThatResembleChangeEventsKeepTheirMembers(t *testing.T) {
	t.Parallel()
	f := newLatest(t, true)
	id := f.register("orders-value", 1, schema.Avro, avroRecord(`{"name":"ticket","type":"int"},
		{"name":"op","type":"string"},
		{"name":"before","type":{"type":"record","name":"V","fields":[{"name":"n","type":"int"}]}},
		{"name":"after","type":"V"}`))
	const want = `{"after":{"n":2},"before":{"n":1},"op":"d",`
	f.changes(someKey,
		id+"\x0e\x02d\x02\x04", want+`"ticket":7}`,
		want+`"ticket":7}`, want+`"ticket":7}`,
		want+`"source":"web","ticket":7}`, want+`"source":"web","ticket":7}`)
}

func TestEventsWithoutASourceAreUnwrapped(t *testing.T) {
	t.Parallel()
	f := newLatest(t, true)
	id := f.register("orders-value", 1, schema.Avro, avroRecord(`{"name":"before","type":["null",
		{"type":"record","name":"V","fields":[{"name":"n","type":"int"}]}]},
		{"name":"after","type":["null","V"]},{"name":"op","type":"string"}`))
	f.changes(someKey, id+"\x02\x02\x02\x04\x02u", `{"n":2}`, id+"\x02\x04\x00\x02d", "deleted",
		`{"before":null,"after":{"n":3},"op":"c"}`, `{"n":3}`, `{"before":{"n":3},"after":null,"op":"d"}`, "deleted")
	f.hasColumns("n:long")
}

func TestTheRestOfAChangeEventIsThatOfItsRow(t *testing.T) {
	t.Parallel()
	f := newLatest(t, false)
	event := eventFormats["JsonConverter"](f, rowType(debeziumType("int64", "time.NanoTime")), "")
	exact, rounded := rowOf(1, integer(1000)), rowOf(2, integer(1001))
	f.changes(someKey, event("u", rounded, exact), `{"f":1,"n":1}`,
		event("u", exact, rounded), `{"f":1,"n":2,"rest":"{'f':1001}"}`)
}
