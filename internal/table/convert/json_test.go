package convert

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/registry/schema"
	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
)

func TestInference(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	f.converts(
		`{"price":10,"id":null,"at":null}`, `{"price":10}`,
		"\ufeff {\r\n"+`"\u0069d" : 9007199254740993, "price": 10.5}`+"\r\n", `{"id":9007199254740993,"price":10.5}`,
		`{"at":"1970-01-01T01:00:01.5+01:00","day":"1969-12-31","ok":true}`, `{"at":1500000,"day":-1,"ok":true}`,
		`{"at":"1970-01-01 00:00:00-0001"}`, `{"at":60000000}`,
		`{"items":[]}`, `{"items":[]}`,
		`{"items":[{"n":1},null,{"s":"\u00e9"}]}`, `{"items":[{"n":1,"s":null},null,{"n":null,"s":"é"}]}`,
		`{"big":-18446744073709551616}`, `{"big":"-18446744073709551616"}`,
		`{"by":{"ann@example.com":1},"empty":{}}`, `{"by":"{'ann@example.com':1}","rest":"{'empty':{}}"}`,
		`[1]`, `{"value":"[1]"}`,
		`{"id":1,"junk":2`, "!invalid JSON", `{"id":1}{}`, "!more follows", `{"items":[1,]}`, "!invalid JSON",
		"{\"id\":\"\xff\"}", "!UTF-8")
	f.hasColumns("value:string price:double id:long at:timestamptz day:date ok:boolean " +
		"items:list<element:struct<n:long s:string>> big:decimal by:string")

	f.converts(
		`{"id":1.5}`, `{"id":1.5}`, `{"id":2e1}`, `{"id":20}`,
		`{"id":1.5,"id":2}`, `{"id":2,"rest":"{'id':1.5,'id':2}"}`,
		`{"price":9007199254740993}`, `{"price":9007199254740992,"rest":"{'price':9007199254740993}"}`,
		`{"price":0.30000000000000004}`, `{"price":0.30000000000000004}`,
		`{"price":1e999,"ok":0}`, `{"rest":"{'price':1e999,'ok':0}"}`,
		`{"price":1e-999}`, `{"price":0,"rest":"{'price':1e-999}"}`,
		`{"at":"1970-01-01T00:00:00.0000011Z"}`, `{"at":1,"rest":"{'at':'1970-01-01T00:00:00.0000011Z'}"}`,
		`{"items":[{"n":[],"x":1}]}`, `{"items":[{"n":null,"s":null,"x":1}],"rest":"{'items':[{'n':[],'x':1}]}"}`)
}

func TestColumnsAppearInTheMiddleOfAFile(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	c, got := f.open(), ""
	for _, value := range []string{`{"a":1,"b":null}`, `{"a":1.5}`, `{"b":"x"}`} {
		must(0, f.add(c, value).flush(t.Context()))
	}
	for _, row := range f.rows(c) {
		got += show(row)
	}
	if got != `{"a":1}{"a":1.5}{"b":"x"}` {
		t.Errorf("got %s", got)
	}
}

func TestInferenceKeepsAnotherBrokersTypes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	f.converts(`{}`, `{}`)
	late := f.add(f.open(), `{"price":10}`)
	f.converts(`{"price":10.5}`, `{"price":10.5}`)
	if got := show(f.rows(late)[0]); got != `{"price":10}` {
		t.Errorf("got %s", got)
	}
	f.hasColumns("price:double")
}

func TestNewKeysShareAnEvolutionUpToTheLimits(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	deep := strings.Repeat(`{"a":`, 40) + "1" + strings.Repeat("}", 40)
	c := f.add(f.open(), deep)
	for i := 1; i <= 200; i++ {
		f.add(c, fmt.Sprintf(`{"k%d":1}`, i))
	}
	rows := f.rows(c)
	if got := show(rows[199]) + show(rows[200]); got != `{"k199":1}{"rest":"{'k200':1}"}` || f.evolutions != 2 ||
		len(c.out.parts) != 1 || strings.Count(show(rows[0]), `"a"`) != columns.MaxDepth {
		t.Errorf("got %s and %s after %d evolutions", show(rows[0]), got, f.evolutions)
	}
}

func TestJSONSchema(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.dependencies = []schema.Dependency{{Name: "place.json", Text: `{"properties":{"city":{"type":"string"}}}`}}
	id := f.register("orders-value", 1, schema.JSON, `{"type":"object","properties":{
		"id":{"type":["integer","null"]}, "to":{"oneOf":[{"type":"null"},{"$ref":"place.json"}]},
		"at":{"type":"string","format":"date-time"}, "state":{"enum":["a",null]}, "parent":{"$ref":"#"},
		"any":{"type":["string","number"]}, "tags":{"type":"object","additionalProperties":{"type":"number"}}},
		"allOf":[{"properties":{"flags":{"items":{"type":"boolean"}}}}]}`)
	list := f.register("orders-value", 2, schema.JSON, `{"type":"array","items":{"type":"integer"}}`)
	f.converts(
		id+`{"id":1.0,"to":{"city":"Oslo"},"at":"1970-01-01T00:00:01Z"}`, `{"at":1000000,"id":1,"to":{"city":"Oslo"}}`,
		id+`{"parent":{"id":2},"any":"1","tags":{"a":1.5}}`, `{"any":"'1'","parent":"{'id':2}","tags":{"a":1.5}}`,
		id+`{"id":9223372036854775808,"more":[1]}`, `{"rest":"{'id':9223372036854775808,'more':[1]}"}`,
		id+`{"tags":{"a":1,"a":2}}`, `{"rest":"{'tags':{'a':1,'a':2}}","tags":{"a":2}}`,
		id+`null`, `{}`, id+`[]`, "!does not fit", id, "!invalid JSON",
		list+`[1]`, `{"value":[1]}`, list+`[1,"2"]`, "!does not fit")
	f.hasColumns("id:long to:struct<city:string> at:timestamptz state:string parent:string any:string " +
		"tags:map<key:string value:double> flags:list<element:boolean> value:list<element:long>")
}

func TestConnectTypes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	id := f.register("orders-value", 1, schema.JSON, `{"type":"object","properties":{
		"b":{"connect.index":3,"type":"string","connect.type":"bytes"},
		"day":{"connect.index":2,"type":"integer","title":"io.debezium.time.Date"},
		"at":{"connect.index":1,"type":"integer","title":"org.apache.kafka.connect.data.Timestamp"},
		"d":{"connect.index":0,"oneOf":[{"type":"null"},{"type":"number","connect.type":"bytes",
			"title":"org.apache.kafka.connect.data.Decimal",
			"connect.parameters":{"scale":"2","connect.decimal.precision":"4"}}]}}}`)
	f.converts(id+`{"b":"aGk=","day":3,"at":-2,"d":-12.3}`, `{"at":-2000,"b":"hi","d":"-12.30","day":3}`,
		id+`{"d":"BNI="}`, `{"d":"12.34"}`, id+`{"d":0.001,"b":"?"}`, `{"rest":"{'d':0.001,'b':'?'}"}`,
		id+`{"d":100,"at":1e17,"day":1e10}`, `{"rest":"{'d':100,'at':1e17,'day':1e10}"}`)
	f.hasColumns("d:decimal at:timestamptz day:date b:binary")
}

func TestSchemasAndRecordsThatExpand(t *testing.T) {
	t.Parallel()
	f, definitions := newFixture(t, false), `"d40":{"type":"integer"}`
	for i := range 40 {
		definitions += fmt.Sprintf(`,"d%d":{"properties":{"a":{"$ref":"#/definitions/d%d"},
			"b":{"$ref":"#/definitions/d%[2]d"}}}`, i, i+1)
	}
	text := `{"definitions":{` + definitions + `},"properties":{"%s":{"items":{"$ref":"#/definitions/d0"}}}}`
	id := f.register("orders-value", 1, schema.JSON, fmt.Sprintf(text, "x"))
	f.converts(id+`{"x":[{"b":{"a":1}}]}`, `{"x":[{"a":null,"b":"{'a':1}"}]}`,
		id+`{"x":[{}`+strings.Repeat(",{}", 5000)+`]}`, "!lists and maps have more than",
		f.register("orders-value", 2, schema.JSON, fmt.Sprintf(text, "y"))+`{}`, "!more than 2000 fields")
}

func parseJSON(text string) (v any) {
	d := json.NewDecoder(strings.NewReader(strings.TrimPrefix(text, "\ufeff")))
	d.UseNumber()
	must(0, d.Decode(&v))
	return v
}

// holds reports whether got, a value of f, has all of want.
func holds(f iceberg.Field, got, want any) bool {
	if got == nil || want == nil {
		return want == nil && got == nil
	} else if f.IsJSON() {
		return fmt.Sprintf("%#v", parseJSON(got.(string))) == fmt.Sprintf("%#v", want)
	}
	if text, ok := got.(string); ok && f.Kind == iceberg.String {
		return isTextOf(text, want)
	}
	switch want := want.(type) {
	case map[string]any:
		members, ok := got.(map[string]any)
		for name, v := range want {
			ok = ok && (v == nil || slices.ContainsFunc(f.Fields, func(m iceberg.Field) bool {
				source, _ := m.SourceName()
				return source == name && holds(m, members[m.Name], v)
			}))
		}
		return ok
	case []any:
		list, ok := got.([]any)
		return ok && slices.EqualFunc(list, want, func(a, b any) bool { return holds(f.Fields[0], a, b) })
	case json.Number:
		a, _ := new(big.Rat).SetString(fmt.Sprint(got))
		b, _ := new(big.Rat).SetString(string(want))
		return a != nil && (b == nil && a.Sign() == 0 || b != nil && a.Cmp(b) == 0) // nil: a vast exponent
	case string:
		if f.Kind == iceberg.Timestamptz {
			if len(want) == len(time.DateOnly) {
				want += "T00:00:00Z"
			}
			return slices.ContainsFunc([]string{"Z07:00", "Z0700"}, func(zone string) bool {
				at, err := time.Parse(time.DateTime+zone, strings.Replace(want, "T", " ", 1))
				return err == nil && at.Equal(time.UnixMicro(got.(int64)))
			})
		} else if f.Kind == iceberg.Date {
			return time.Unix(int64(got.(int32))*86400, 0).UTC().Format(time.DateOnly) == want
		}
	}
	return got == want
}

// isTextOf allows for a cast, which prints numbers and times anew and leaves out null members.
func isTextOf(text string, want any) bool {
	if _, ok := want.(string); ok {
		at, err := time.Parse(time.RFC3339, text)
		return text == want || err == nil && holds(iceberg.Field{Kind: iceberg.Timestamptz}, at.UnixMicro(), want)
	}
	part := func(got, want any) bool {
		text, ok := got.(string)
		if !ok {
			text = string(must(json.Marshal(got)))
		}
		return isTextOf(text, want)
	}
	switch got := parseJSON(text).(type) {
	case map[string]any:
		members, ok := want.(map[string]any)
		for name, v := range members {
			ok = ok && part(got[name], v)
		}
		return ok
	case []any:
		list, ok := want.([]any)
		return ok && slices.EqualFunc(got, list, part)
	default:
		return got == want || holds(iceberg.Field{}, got, want)
	}
}

func FuzzNoValueIsLost(f *testing.F) {
	f.Add(`{"a":1,"b":[{"c":"2020-01-02"}],"A":{"1":2}}`, `{"a":1.10e-2,"b":[{"c":"x","d":true},3],"A":"\n"}`)
	f.Add(`{"a":"2020-01-02T03:04:05.678Z","":1e30}`, `{"a":null,"a":[[]],"":123456789012345678901}`)
	f.Add(prefix(1)+`{"m":{"a":[1]},"b":2}`, "\xff")
	f.Fuzz(func(t *testing.T, first, second string) {
		f, values := newFixture(t, true), []string{first, second}
		id := f.register("orders-value", 1, schema.JSON,
			`{"properties":{"m":{"properties":{"a":{"items":{"type":"number"}},"b":{}}}}}`)
		c := f.add(f.open(), first)
		must(0, c.flush(t.Context()))
		for i, row := range f.rows(f.add(c, second)) {
			cause, _ := row["kafka_error"].(string)
			if strings.Contains(cause, "bug in Varve") || cause != "" && jsontext.Value(values[i]).IsValid() {
				t.Fatal(cause)
			}
			if raw, ok := row["kafka_raw"].([]byte); ok && string(raw) == values[i] ||
				slices.ContainsFunc(f.Schema.Fields, func(f iceberg.Field) bool { return row[f.Name] == values[i] }) {
				continue
			}
			want, _ := parseJSON(strings.TrimPrefix(values[i], id)).(map[string]any)
			if rest, ok := row[columns.Rest].(string); ok {
				for name, v := range parseJSON(rest).(map[string]any) {
					if fmt.Sprintf("%#v", v) == fmt.Sprintf("%#v", want[name]) {
						delete(want, name)
					}
				}
			}
			if !holds(iceberg.Field{Fields: f.Schema.Fields}, row, want) {
				t.Errorf("%q became %s", values[i], show(row))
			}
		}
	})
}

func TestFlights(t *testing.T) {
	t.Parallel()
	f := newFixture(t, true)
	f.rows(f.add(f.open(), `{"carrier":"9E","flight":3405,"tailnum":null,"dep_delay":null}`,
		`{"carrier":"UA","flight":1545,"tailnum":"N14228","dep_delay":-2}`))
	f.hasColumns("carrier:string flight:long tailnum:string dep_delay:long")
}

func TestATitleIsNoFormat(t *testing.T) {
	t.Parallel()
	f := newFixture(t, false)
	f.converts(f.register("orders-value", 1, schema.JSON, `{"properties":{"a":{"type":"string","title":"date"},
		"b":{"type":"string","title":"bytes"},"c":{"type":"integer","title":"date"}}}`)+"{}", "{}")
	f.hasColumns("a:string b:string c:long")
}
