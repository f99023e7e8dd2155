package recordjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// reference is Append by encoding/json. It defines the format.
func reference(f Format, r Record) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if f.Pretty {
		encoder.SetIndent("", "  ")
	}
	if err := encoder.Encode(f.Show(r)); err != nil {
		return nil, err
	}
	safe := make([]byte, 0, text.Len())
	for _, char := range strings.TrimSuffix(text.String(), "\n") {
		if char > '~' && textfmt.NeedsEscape(char) {
			safe = fmt.Appendf(safe, `\u%04x`, char)
		} else {
			safe = utf8.AppendRune(safe, char)
		}
	}
	return safe, nil
}

// recordOf makes a record of data and decoded. Each bit of shape adds a part to it.
func recordOf(shape uint16, data, decoded string) Record {
	has := func() bool {
		bit := shape & 1
		shape >>= 1
		return bit == 1
	}
	orNull := func() []byte {
		if has() {
			return append([]byte{}, data...)
		}
		return nil
	}
	r := Record{Record: &kgo.Record{Topic: data, Partition: int32(len(data)), Offset: int64(shape) << 40,
		Timestamp: time.UnixMilli(int64(shape) - 1000), Key: orNull(), Value: orNull()}}
	for range 2 {
		if has() {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: data, Value: orNull()})
		}
	}
	for _, field := range []*Field{&r.DecodedKey, &r.DecodedValue} {
		if has() {
			field.JSON = []byte(decoded)
		}
		if has() {
			field.Failure = data
		}
		if has() {
			field.Schema = &serde.SchemaInfo{Type: schema.Avro, GUID: data}
		}
		if has() {
			field.Schema = &serde.SchemaInfo{Type: schema.Protobuf, ID: new(int32(len(data))), Name: data}
		}
	}
	return r
}

func compareWithReference(t *testing.T, r Record) {
	t.Helper()
	for _, f := range []Format{{}, {Pretty: true}, {MetaOnly: true}, {Pretty: true, MetaOnly: true}} {
		got, err := f.Append(nil, r)
		want, wantErr := reference(f, r)
		if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got, want) {
			t.Fatalf("%+v: got %v\n%.2000s\nwant %v\n%.2000s", f, err, got, wantErr, want)
		}
	}
}

var (
	pieces = []string{"a", `"`, `\`, "/", "<&>", "\x00", "\b\f\n\r\t", "\x1b", "\x7f", "\u0085", "ü", "\u2028",
		"\u202e", "\u200d", "\ufffd", "😀", "\xff", "\xe2\x82", "\xed\xa0\x80"}
	documents = []string{"", "null", "1e5", `{}`, " [ ] \n", `{"a":[1,{"b":[]},{}],"a":"<\u00fc>"}`, "{\"a\" :\t1 }",
		"\"\x7f\u2028\u202e\xff\ufffd😀\"", `{"a":`, " "}
)

func TestAppendWritesAsTheReference(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		var data strings.Builder
		for range random.IntN(4) {
			data.WriteString(pieces[random.IntN(len(pieces))])
		}
		document := documents[random.IntN(len(documents))]
		compareWithReference(t, recordOf(uint16(random.Uint32()), data.String(), document))
	}

	var all []byte
	for char := range rune(0x10100) {
		all = utf8.AppendRune(all, char)
	}
	compareWithReference(t, Record{Record: &kgo.Record{Value: all}})
}

func FuzzAppend(f *testing.F) {
	for _, document := range documents {
		f.Add(uint16(0xffff), strings.Join(pieces, ""), document)
	}
	f.Fuzz(func(t *testing.T, shape uint16, data, decoded string) {
		compareWithReference(t, recordOf(shape, data, decoded))
	})
}

func TestAppendKnowsAllFields(t *testing.T) {
	t.Parallel()
	for value, want := range map[reflect.Type]int{reflect.TypeFor[Shown](): 12, reflect.TypeFor[shownHeader](): 3,
		reflect.TypeFor[serde.JSONFields](): 6, reflect.TypeFor[serde.SchemaInfo](): 4} {
		if value.NumField() != want {
			t.Errorf("the fields of %v have changed: change Append and recordOf, too", value)
		}
	}
}

func BenchmarkAppend(b *testing.B) {
	r := Record{Record: kgo.KeyStringRecord("customer-7", strings.Repeat(`{"status":"PAID","cents":499},`, 10))}
	format := Format{Pretty: true}
	b.Run("append", func(b *testing.B) {
		b.SetBytes(int64(len(r.Value)))
		var out []byte
		for b.Loop() {
			out, _ = format.Append(out[:0], r)
		}
	})
	b.Run("reference", func(b *testing.B) {
		b.SetBytes(int64(len(r.Value)))
		for b.Loop() {
			_, _ = reference(format, r)
		}
	})
}
