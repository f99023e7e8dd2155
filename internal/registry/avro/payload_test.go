package avro

import (
	"bytes"
	"encoding/json"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
)

func logical(typ, name string) string { return `{"type":"` + typ + `","logicalType":"` + name + `"}` }

const (
	price      = `{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}`
	fixedPrice = `{"type":"fixed","name":"P","size":4,"logicalType":"decimal","precision":5}`
	fixedUUID  = `{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`
	scalars    = `["null","double","long","string"]`
)

var (
	millis = logical("long", "timestamp-millis")
	events = "[" + record("e.On", `id "int"`) + "," + record("e.Off", `id "int"`, `why "string","default":""`) + "]"
)

type values = map[string]any

// roundTrips have each value as JSON, and as twmb/avro takes it.
var roundTrips = []struct {
	schema, json string
	native       any
}{
	{`"null"`, `null`, nil},
	{`"long"`, `-9223372036854775807`, -math.MaxInt64},
	{arrayOf(`"float"`), `[0.1,"NaN","-Infinity",1e+30]`, []float64{0.1, math.NaN(), math.Inf(-1), 1e30}},
	{`"string"`, `"<é>\n😀"`, "<é>\n😀"},
	{arrayOf(`"bytes"`), `["a\u0000\u00FF"]`, [][]byte{[]byte("a\x00\xff")}},
	{arrayOf(price), `[-1.28,1.28,0.00]`, []*big.Rat{big.NewRat(-128, 100), big.NewRat(128, 100), {}}},
	{fixedPrice, `-2`, big.NewRat(-2, 1)},
	{fixedUUID, `"01020000-0000-0000-0000-000000000000"`, [16]byte{1, 2}},
	{logical("int", "date"), `"1969-12-31"`, -1},
	{arrayOf(logical("int", "time-millis")), `["01:00:00.000",-1]`, []any{time.Hour, -1}},
	{arrayOf(millis), `["1969-12-31T23:59:59.999Z",9223372036854775807]`, []int64{-1, math.MaxInt64}},
	{logical("long", "local-timestamp-nanos"), `"1677-09-21T00:12:43.145224192"`, math.MinInt64},
	{logical("string", "date"), `"soon"`, "soon"},
	{arrayOf(scalars), `[null,1,1.5,{"double":1},"NaN"]`, []any{nil, int64(1), 1.5, 1.0, "NaN"}},
	{`["string",` + color + "]", `{"Color":"RED"}`, values{"Color": "RED"}},
	{events, `{"e.On":{"id":1}}`, values{"e.On": values{"id": 1}}},
	{`["int",` + mapOf(`"int"`) + "]", `{"map":{"int":1}}`, values{"map": values{"int": 1}}},
	{record("L", `z "boolean"`, `a ["null","L"]`), `{"z":true,"a":{"z":false,"a":null}}`,
		values{"z": true, "a": values{"z": false, "a": nil}}},
}

func TestPayloadsMatchAnotherLibrary(t *testing.T) {
	t.Parallel()
	for _, c := range roundTrips {
		want, err := avro.MustParse(c.schema).Encode(c.native)
		if err != nil {
			t.Fatal(c.json, err)
		}
		s := parse(t, c.schema)
		if got, err := s.Encode([]byte(c.json), nil); got == nil || !bytes.Equal(got, want) {
			t.Errorf("%s: got %x, %v; want %x", c.json, got, err, want)
		}
		if got, err := s.Decode(want, nil); string(got) != c.json {
			t.Errorf("got %s, %v; want %s", got, err, c.json)
		}
		wantError(t, s.Validate(append(want, 0), nil), "trailing bytes")
		for size := range len(want) {
			wantError(t, s.Validate(want[:size], nil), "ends too early")
		}
	}
}

func TestBytesAtTheRootHaveNoLength(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{{`"bytes"`, `"raw"`, "raw"}, {`"bytes"`, `""`, ""}, {price, "1.23", "\x7b"}} {
		s := parse(t, c[0])
		payload, _ := s.Encode([]byte(c[1]), nil)
		text, err := s.Decode([]byte(c[2]), nil)
		if payload == nil || string(payload) != c[2] || string(text) != c[1] || s.Validate(payload, nil) != nil {
			t.Errorf("%s: got %q and %s, %v", c[1], payload, text, err)
		}
	}
}

func TestOtherFormsOfJSON(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{scalars, `{"string":"a"}`, `"a"`},
		{`"long"`, `9007199254740993.0e1`, `90071992547409930`},
		{price, `"1.5"`, `1.50`},
		{millis, `0`, `"1970-01-01T00:00:00.000Z"`},
		{millis, `"2026-01-01 01:00:00+01:00"`, `"2026-01-01T00:00:00.000Z"`},
		{events, `{"Off":{"id":1}}`, `{"e.Off":{"id":1,"why":""}}`},
		{events, `{"why":"x","id":1}`, `{"e.Off":{"id":1,"why":"x"}}`},
		{record("R", "p "+price+`,"default":"1"`, `u ["null","int"],"default":1`), `{}`, `{"p":0.49,"u":1}`},
	} {
		s := parse(t, c[0])
		payload, err := s.Encode([]byte(c[1]), nil)
		if got, _ := s.Decode(payload, nil); string(got) != c[2] {
			t.Errorf("%s: got %s, %v; want %s", c[1], got, err, c[2])
		}
	}
}

func TestErrorsNameTheField(t *testing.T) {
	t.Parallel()
	line := `["null",` + arrayOf(record("Line", `n "int"`)) + "]"
	for _, c := range [][3]string{
		{line, `[{"n":1},{"n":"1"}]`, `field f[1].n: expected int, got "1"`},
		{line, `[{}]`, "field f[0].n: it is missing"},
		{line, `[{"n":1,"m":2}]`, `field f[0]: record Line has no field "m"`},
		{line, `[{"n":1,"n":2}]`, `"n" occurs twice`},
		{mapOf(color), `{"k":"red"}`, `field f["k"]: expected one of RED, BLUE`},
		{events, `{"id":1}`, "fits both"},
		{events, `{"x":1}`, "fits no branch"},
		{`"int"`, `2147483648`, "32 bits"},
		{`"long"`, `1.5`, "64 bits"},
		{`"float"`, `1e39`, "out of range"},
		{`"bytes"`, `"€"`, "not a byte"},
		{price, `1.234`, "2 after it"},
		{price, `1000`, "3 digits before"},
		{millis, `"2026-01-01T00:00:00"`, "a string like"},
		{millis, `"2026-01-01T00:00:00.0001Z"`, "more precise than 1ms"},
		{logical("long", "timestamp-nanos"), `"3000-01-01T00:00:00Z"`, "out of range"},
	} {
		_, err := parse(t, record("R", "f "+c[0])).Encode([]byte(`{"f":`+c[1]+"}"), nil)
		wantError(t, err, c[2])
	}
	for _, c := range [][3]string{
		{line, "\x02\x02\xff\xff\xff\xff\x7f", "field f[0].n: an int has more than 32 bits"},
		{line, "\x04", "field f: union [null, array] has no index 2"},
		{line, "\x02\x01\x04\x00\x00", "declares 2 bytes, and has 1"},
		{`"string"`, "\x02\xff", "not UTF-8"},
		{`"string"`, "\x01", "negative"},
		{`"boolean"`, "\x02", "not a boolean"},
	} {
		wantError(t, parse(t, record("R", "f "+c[0])).Validate([]byte(c[1]), nil), c[2])
	}
}

func TestValidateDoesNotAllocate(t *testing.T) {
	for _, c := range roundTrips {
		s := parse(t, c.schema)
		payload, err := s.Encode([]byte(c.json), nil)
		if n := testing.AllocsPerRun(10, func() { err = s.Validate(payload, nil) }); n > 0 || err != nil {
			t.Errorf("%s: %v allocations, %v", c.json, n, err)
		}
	}
}

// FuzzDecode: Validate agrees with Decode, whose JSON means the same value when it is encoded again.
func FuzzDecode(f *testing.F) {
	for i, c := range roundTrips {
		payload, _ := parse(f, c.schema).Encode([]byte(c.json), nil)
		f.Add(uint8(i), payload)
	}
	f.Fuzz(func(t *testing.T, i uint8, payload []byte) {
		s := parse(t, roundTrips[int(i)%len(roundTrips)].schema)
		text, err := s.Decode(payload, nil)
		if valid := s.Validate(payload, nil) == nil; valid != (err == nil) || valid != json.Valid(text) {
			t.Fatalf("valid: %v, but decoded to %s, %v", valid, text, err)
		}
		if err != nil {
			return
		}
		payload, err = s.Encode(text, nil)
		if err != nil && (strings.Contains(err.Error(), "digits before") || strings.Contains(err.Error(), "twice")) {
			return // readers tolerate these
		}
		if again, _ := s.Decode(payload, nil); !bytes.Equal(again, text) {
			t.Fatalf("%s became %s, %v", text, again, err)
		}
	})
}

// FuzzEncode: another library reads the payload, and it keeps its bytes on the way through JSON.
func FuzzEncode(f *testing.F) {
	for i, c := range roundTrips {
		f.Add(uint8(i), []byte(c.json))
	}
	f.Fuzz(func(t *testing.T, i uint8, text []byte) {
		s := parse(t, roundTrips[int(i)%len(roundTrips)].schema)
		payload, err := s.Encode(text, nil)
		if err != nil {
			return
		}
		if rest, err := avro.MustParse(s.Text()).Decode(payload, new(any)); err != nil || len(rest) > 0 {
			t.Fatalf("%x: %v", payload, err)
		}
		text, _ = s.Decode(payload, nil)
		if again, err := s.Encode(text, nil); err != nil || !bytes.Equal(again, payload) {
			t.Fatalf("%x became %s and %x, %v", payload, text, again, err)
		}
	})
}
