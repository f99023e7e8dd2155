package recordkey

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// wrapped returns what JsonConverter writes for a struct whose field id has a schema with these members.
func wrapped(field, id string) string {
	return `{"schema":{"type":"struct","fields":[{` + field + `,"optional":false,"field":"id"}],"optional":false,` +
		`"name":"db.public.items.Key"},"payload":{"id":` + id + `}}`
}

func connectDecimalOf(scale int) string {
	return fmt.Sprintf(`"type":"bytes","name":%q,"version":1,"parameters":{"scale":"%d"}`, connectDecimal, scale)
}

// plainKeys has the JSON of each key, or "" if it is only bytes. Tables have stored these forms.
var plainKeys = map[string]string{
	` { "b" : [1, {"d":1,"c":2}, null], "a": true } `:   `{"a":true,"b":[1,{"c":2,"d":1},null]}`,
	`{"id":7,"region":null}`:                            `{"id":7}`,
	`{"id":"7"}`:                                        `{"id":"7"}`,
	`{"i\u0064":"\u00fc\/<\u000a\u0001"}`:               `{"id":"ü/<\n\u0001"}`,
	`[9007199254740993, 123456789012345678901234567.1]`: `[9007199254740993,123456789012345678901234567.1]`,
	`[7.0, 70e-1, 0.70, 7E2, -0.0, -1.50, 7e-3]`:        `[7,7,0.7,700,0,-1.5,0.007]`,
	`[10e99, 1.5e-99]`:                                  `[1e100,15e-100]`,

	wrapped(`"type":"int32"`, "7"):         `{"id":7}`,
	wrapped(`"type":"int64"`, "7"):         `{"id":7}`,
	wrapped(connectDecimalOf(2), `"Arw="`): `{"id":7}`,
	wrapped(connectDecimalOf(3), `"Arw="`): `{"id":0.7}`,
	wrapped(connectDecimalOf(1), `"/w=="`): `{"id":-0.1}`,
	wrapped(connectDecimalOf(2), `7.00`):   `{"id":7}`,
	wrapped(`"type":"bytes"`, `"Arw="`):    `{"id":"Arw="}`,
	wrapped(`"type":"struct","name":"`+variableScaleDecimal+`"`, `{"scale":2,"value":"Arw="}`): `{"id":7}`,

	`{"payload":"a","schema":{"type":"string"}}`: `"a"`,
	`{"schema":null,"payload":7}`:                `7`,
	`{"schema":"public","payload":7}`:            `{"payload":7,"schema":"public"}`,
	`{"schema":{"type":"a"},"payload":7}`:        `{"payload":7,"schema":{"type":"a"}}`,
	`{"schema":null,"payload":7,"id":1}`:         `{"id":1,"payload":7}`,

	``: ``, `a`: ``, `1.10`: ``, `1e5`: ``, `"a"`: ``, `{a}`: ``, `{"a":1} x`: ``, `{"a":1}{}`: ``, `{"a":1,"a":2}`: ``,
	"{\"a\":\"\xff\"}": ``, `["\ud800"]`: ``, `[1e99999999999]`: ``, `[1,]`: ``, `{"a":`: ``,
	strings.Repeat("[", 300) + strings.Repeat("]", 300): ``,
}

func TestPlain(t *testing.T) {
	t.Parallel()
	for stored, want := range plainKeys {
		if got := Plain([]byte(stored)).JSON; string(got) != want {
			t.Errorf("%s\n got %s\nwant %s", stored, got, want)
		}
	}
}

func FuzzPlain(f *testing.F) {
	for stored := range plainKeys {
		f.Add([]byte(stored))
	}
	f.Fuzz(func(t *testing.T, stored []byte) {
		before := bytes.Clone(stored)
		key := Plain(stored)
		if !bytes.Equal(stored, before) || stored != nil && !key.HasName(Normalize(stored)) {
			t.Fatalf("%q is changed, or not found by itself", before)
		}
		if key.JSON == nil {
			return
		}

		again, _ := canonical(key.JSON, form{})
		var indented bytes.Buffer
		err := json.Indent(&indented, stored, "", " ")
		if err != nil || again != nil && !bytes.Equal(again, key.JSON) || !json.Valid(key.JSON) ||
			indented.Len() < maxBytes && !bytes.Equal(Plain(indented.Bytes()).JSON, key.JSON) {
			t.Fatalf("%q has the forms %q and %q: %v", stored, key.JSON, again, err)
		}
	})
}

// A testRegistry learns of registrations only when it catches up.
type testRegistry struct {
	t                    *testing.T
	state                *catalog.State
	unseen               []catalog.Change
	ids                  int32
	catchUpErr, parseErr error
}

func (r *testRegistry) State() *catalog.State { return r.state }

func (r *testRegistry) CatchUp(context.Context) error {
	if r.catchUpErr == nil {
		r.state.Apply(r.unseen...)
		r.unseen = nil
	}
	return r.catchUpErr
}

func (r *testRegistry) ParsedSchema(_ context.Context, s *catalog.Schema) (schema.Schema, error) {
	parsed, err := formats.Parse(schema.Source{Type: s.Type, Text: s.Text})
	return parsed, errors.Join(err, r.parseErr)
}

func newRegistry(t *testing.T) *testRegistry { return &testRegistry{t: t, state: catalog.NewState()} }

func (r *testRegistry) decoder() *Decoder { return NewDecoder(r, Topic{Name: "items"}) }

// key registers a schema, and returns a key with its id.
func (r *testRegistry) key(subject string, format schema.Type, text, value string) []byte {
	r.t.Helper()
	r.ids++
	s := &catalog.Schema{Context: catalog.ContextOf(subject), ID: r.ids,
		Content: catalog.Content{Type: format, Text: text}}
	r.unseen = append(r.unseen, catalog.Change{Schema: s},
		catalog.Change{Version: &catalog.Version{Subject: subject, Version: r.ids, ID: r.ids}})
	parsed, err := r.ParsedSchema(r.t.Context(), s)
	if err != nil {
		r.t.Fatal(err)
	}
	payload, err := parsed.Encode([]byte(value), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	return append(serde.AppendFrame(nil, serde.ID{Number: r.ids}, format, nil), payload...)
}

func avroKey(typ string) string {
	return `{"type":"record","name":"Key","fields":[{"name":"id","type":` + typ + `}]}`
}

func protoKey(typ string) string { return `syntax = "proto3"; message Key { ` + typ + ` id = 1; }` }

func TestAKeyOutlastsItsSchema(t *testing.T) {
	t.Parallel()
	const variable = `{"type":"record","name":"` + variableScaleDecimal + `","fields":[{"name":"scale","type":"int"},` +
		`{"name":"value","type":"bytes"}]}`
	r := newRegistry(t)
	for _, c := range []struct {
		format            schema.Type
		text, value, want string
	}{
		{schema.Avro, avroKey(`"int"`), `{"id":7}`, `{"id":7}`},
		{schema.Avro, avroKey(`["null","long"]`), `{"id":7}`, `{"id":7}`},
		{schema.Avro, avroKey(`"long"`), `{"id":9007199254740993}`, `{"id":9007199254740993}`},
		{schema.Avro, avroKey(`"string"`), `{"id":"7"}`, `{"id":"7"}`},
		{schema.Avro, avroKey(`{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`), `{"id":7.00}`,
			`{"id":7}`},
		{schema.Avro, avroKey(`["null",` + variable + `]`), `{"id":{"scale":2,"value":"\u0002\u00bc"}}`, `{"id":7}`},
		{schema.Avro, `"string"`, `"a"`, `"a"`},
		{schema.Protobuf, protoKey("int32"), `{"id":7}`, `{"id":7}`},
		{schema.Protobuf, protoKey("int64"), `{"id":"7"}`, `{"id":7}`},
		{schema.Protobuf, protoKey("string"), `{"id":"7"}`, `{"id":"7"}`},
		{schema.Protobuf, protoKey("message In { repeated uint64 n = 1; } In"), `{"id":{"n":["7"]}}`,
			`{"id":{"n":[7]}}`},
		{schema.JSON, `{"type":"object"}`, `{"x":null,"id":7.0}`, `{"id":7}`},
		{schema.JSON, `{"type":"object","properties":{"id":{"type":"string","title":"` + connectDecimal +
			`","connect.parameters":{"scale":"2"}}}}`, `{"id":"Arw="}`, `{"id":7}`},
	} {
		stored := r.key("items-key", c.format, c.text, c.value)
		key, ambiguous, err := r.decoder().Decode(t.Context(), stored, nil)
		if err != nil || ambiguous || string(key.JSON) != c.want {
			t.Errorf("%s of %s: %s, %v", c.value, c.text, key.JSON, err)
		}
		if !key.HasName(Normalize([]byte(c.value))) || !key.HasName(stored) || key.HasName([]byte(`{"id":8}`)) {
			t.Errorf("%s of %s is not found as it is shown and stored", c.value, c.text)
		}
	}
}

func TestNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stored, text string
		want         bool
	}{
		{`{"schema":{"type":"string"},"payload":"a"}`, `a`, true},
		{`{"schema":{"type":"string"},"payload":"a"}`, `"a"`, true},
		{`{"schema":{"type":"string"},"payload":"{\"id\":7}"}`, `{"id": 7}`, true},
		{`{"schema":{"type":"int32"},"payload":7}`, `7`, true},
		{`{"schema":{"type":"int32"},"payload":7}`, `"7"`, false},
		{`{"id":7,"region":"eu"}`, `{"id":7}`, false},
		{`1.10`, `1.1`, false},
		{`"a"`, `a`, false},
	} {
		if got := Plain([]byte(c.stored)).HasName(Normalize([]byte(c.text))); got != c.want {
			t.Errorf("%s finds %s: %t", c.text, c.stored, got)
		}
	}
	if Plain(nil).HasName([]byte{}) || !Plain([]byte{}).HasName([]byte{}) {
		t.Error("the null key passes for the empty one")
	}
}

func TestIdentifyMergesNoKeysThatMayDiffer(t *testing.T) {
	t.Parallel()
	const eightBytes = `{"id":10000}`
	r := newRegistry(t)
	own := r.key("items-key", schema.Avro, avroKey(`"int"`), eightBytes)
	for name, c := range map[string]struct {
		stored, header []byte
		want           string
		err            error
	}{
		"its own subject":      {stored: own, want: eightBytes},
		"an id in the header":  {stored: own[5:], header: own[:5], want: eightBytes},
		"the source of a fork": {stored: r.key("old-key", schema.Avro, avroKey(`"int"`), `{"id":7}`), want: `{"id":7}`},
		"perhaps a long":       {stored: r.key("old-key", schema.Avro, avroKey(`"long"`), eightBytes)},
		"one of several types": {stored: r.key("items-Key", schema.Avro, avroKey(`"long"`), `{"id":7}`)},
		"an unknown id":        {stored: []byte{0, 0, 0, 0, 99, 14}, err: ErrUndecoded},
		"trailing bytes":       {stored: append(bytes.Clone(own), 0), err: ErrUndecoded},
		"an unknown field": {stored: append(r.key("items-key", schema.Protobuf, protoKey("int32"), `{"id":7}`), 16, 1),
			err: ErrUndecoded},
	} {
		got, _, err := r.decoder().Identify(t.Context(), c.stored, c.header)
		if string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: %s, %v", name, got, err)
		}
	}
}

func TestTheMessagesOfAFileAreDifferentTypes(t *testing.T) {
	t.Parallel()
	const file = `syntax = "proto3"; message Customer { int32 id = 1; message In { int32 id = 1; } } `
	r := newRegistry(t)
	for _, c := range []struct {
		second    string
		message   []int
		want      string
		ambiguous bool
	}{
		{`message Order { int32 number = 1; }`, nil, `{"id":7}`, false},
		{`message Order { int32 id = 1; int32 line = 2; }`, nil, `{"id":7}`, false},
		{`message Order { int32 id = 1; }`, nil, `{"id":7}`, true},
		{`message Order { int32 id = 1; }`, []int{1}, ``, true},
		{``, []int{0, 0}, ``, true},
	} {
		r.key("items-key", schema.Protobuf, file+c.second, `{}`)
		stored := append(serde.AppendFrame(nil, serde.ID{Number: r.ids}, schema.Protobuf, c.message), 8, 7)
		got, _, err := r.decoder().Identify(t.Context(), stored, nil)
		_, ambiguous, _ := r.decoder().Decode(t.Context(), stored, nil)
		if string(got) != c.want || ambiguous != c.ambiguous || err != nil {
			t.Errorf("%v with %s: %s, ambiguous: %t, %v", c.message, c.second, got, ambiguous, err)
		}
	}
}

func TestTheRecordsOfAUnionAreDifferentTypes(t *testing.T) {
	t.Parallel()
	r := newRegistry(t)
	union := "[" + avroKey(`"int"`) + "," + strings.Replace(avroKey(`"int"`), "Key", "Order", 1) + "]"
	r.key("items-key", schema.Avro, avroKey(`"int"`), `{"id":7}`)
	r.unseen[0].Schema.Text = union

	first, _, _ := r.decoder().Identify(t.Context(), []byte{0, 0, 0, 0, 1, 0, 14}, nil)
	second, _, err := r.decoder().Identify(t.Context(), []byte{0, 0, 0, 0, 1, 2, 14}, nil)
	if first != nil && bytes.Equal(first, second) || err != nil {
		t.Errorf("%s and %s: %v", first, second, err)
	}
}

func TestAnOutageIsNoUnknownSchema(t *testing.T) {
	t.Parallel()
	r, away := newRegistry(t), errors.New("away")
	stored, d := r.key("items-key", schema.Avro, avroKey(`"int"`), `{"id":7}`), r.decoder()
	for _, failure := range []*error{&r.catchUpErr, &r.parseErr} {
		*failure = away
		if _, _, err := d.Identify(t.Context(), stored, nil); !errors.Is(err, away) || errors.Is(err, ErrUndecoded) {
			t.Errorf("during the outage: %v", err)
		}
		*failure = nil
	}
	if got, _, err := d.Identify(t.Context(), stored, nil); string(got) != `{"id":7}` || err != nil {
		t.Errorf("afterwards: %s, %v", got, err)
	}
}

func BenchmarkConnectKey(b *testing.B) {
	stored := []byte(wrapped(`"type":"int32"`, "4711"))
	for b.Loop() {
		Plain(stored)
	}
}
