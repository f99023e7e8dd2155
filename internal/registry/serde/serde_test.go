package serde

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/schema"
)

const (
	byNumber = "\x00\x00\x00\x00\x07"
	byGUID   = "\x010123456789abcdef"
)

// oneSchema knows an Avro string as byNumber and byGUID.
type oneSchema struct {
	subjects []string // of all calls
	err      error
}

func (o *oneSchema) SchemaByID(_ context.Context, id int32, subject string) (schema.Source, error) {
	if o.subjects = append(o.subjects, subject); id != 7 && o.err == nil {
		return schema.Source{}, ErrNotFound
	}
	return schema.Source{Type: schema.Avro, Text: `"string"`}, o.err
}

func (o *oneSchema) SchemaByGUID(ctx context.Context, guid string) (schema.Source, error) {
	return o.SchemaByID(ctx, map[string]int32{"30313233-3435-3637-3839-616263646566": 7}[guid], "")
}

func decode(t *testing.T, d *Decoder, value string, headers ...string) (string, error) {
	r := &kgo.Record{Topic: "t", Value: []byte(value)}
	for h := range slices.Chunk(headers, 2) {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}
	got, err := d.Decode(t.Context(), r, Value)
	return string(got.JSON), err
}

func TestFramings(t *testing.T) {
	t.Parallel()
	registry := &oneSchema{}
	d, header := NewDecoder(registry), Value.Header()
	for _, c := range [][]string{{byNumber + "\x02a"}, {byGUID + "\x02a"}, {"\x02a", header, byNumber},
		{"\x02a", header, "earlier", header, byGUID}, {byNumber + "\x02a", Key.Header(), byGUID},
		{byNumber + "\x02a", "__dlq.errors.topic", "source"}} {
		if got, err := decode(t, d, c[0], c[1:]...); got != `"a"` {
			t.Errorf("%q: %s, %v", c, got, err)
		}
	}
	if want := []string{"t-value", "", "source-value"}; !slices.Equal(registry.subjects, want) {
		t.Errorf("looked up %q, want %q", registry.subjects, want)
	}
	for _, plain := range []string{"", "text", byNumber[:4], byGUID[:16], "\x00\xff\x00\x00\x00"} {
		if _, err := decode(t, d, plain); !errors.Is(err, ErrNotFramed) {
			t.Errorf("%q: %v", plain, err)
		}
	}
	if _, err := decode(t, d, byNumber+"\x02a", header, byGUID); err == nil || IsPlain(err) {
		t.Errorf("with a header, a prefix is part of the payload: %v", err)
	}
}

func TestTrapIDsHaveFourBytes(t *testing.T) {
	t.Parallel()
	e, err := NewEncoder(ID{Number: 7}, schema.Source{Type: schema.Avro, Text: `"string"`}, "")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := e.Encode([]byte(`"a"`)); string(got) != byNumber+"\x02a" {
		t.Errorf("encoded %q, %v", got, err)
	}
	if got, err := decode(t, NewDecoder(&oneSchema{}), "\x00\x00\x00\x00"+byNumber+"\x02a"); !IsPlain(err) {
		t.Errorf("an id of eight bytes: %s, %v", got, err)
	}
}

func TestMessageIndexes(t *testing.T) {
	t.Parallel()
	for want, message := range map[string][]int{"\x00": {0}, "\x02\x02": {1}, "\x04\x00\x80\x01": {0, 64}} {
		if got := AppendFrame(nil, ID{Number: 7}, schema.Protobuf, message); string(got) != byNumber+want {
			t.Errorf("%v: %q", message, got)
		}
	}
	for _, bad := range []string{"", "\x01", "\x02", "\x02\x01", "\xfe\x7f" + strings.Repeat("\x00", 9000)} {
		if _, _, err := cutIndexes([]byte(bad), nil); err == nil {
			t.Errorf("%.9q is accepted", bad)
		}
	}
}

func TestBinaryDataCostsFewLookups(t *testing.T) {
	t.Parallel()
	registry := &oneSchema{}
	d := NewDecoder(registry)
	d.now = func() time.Time { return time.Unix(0, 0) }
	for i := range int32(1000) {
		for _, id := range []int32{1<<24 + i, 0} {
			if _, err := decode(t, d, string(AppendFrame(nil, ID{Number: id}, schema.Avro, nil))); !IsPlain(err) {
				t.Fatal(err)
			}
		}
	}
	if _, err := decode(t, d, byNumber+"\x02a"); err != nil || len(registry.subjects) != maxMisses+2 {
		t.Errorf("a real id: %v, after %d lookups", err, len(registry.subjects))
	}
}

func TestFailuresAreCachedBriefly(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{ErrNotFound, ErrForbidden, io.EOF} {
		registry, now := &oneSchema{err: failure}, time.Unix(0, 0)
		d := NewDecoder(registry)
		d.now = func() time.Time { return now }
		for _, want := range []error{failure, failure, nil} {
			if want == nil {
				now = now.Add(missTTL)
			}
			if _, err := decode(t, d, byNumber+"\x02a"); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			registry.err = nil
		}
	}
}

func FuzzFrame(f *testing.F) {
	f.Add([]byte(byNumber+"\x04\x02\x00payload"), []byte{})
	f.Add([]byte("payload"), []byte(byGUID+"\x02\x00"))
	f.Fuzz(func(t *testing.T, data, header []byte) {
		var first, second Frame
		if !first.Parse(data, append([]byte(nil), header...)) {
			return
		}
		payload, message, err := first.Payload(schema.Protobuf, nil)
		if err != nil {
			return
		}
		prefix := AppendFrame(nil, first.ID, schema.Protobuf, message)
		second.Parse(slices.Concat(prefix, payload), nil)
		again, message, err := second.Payload(schema.Protobuf, nil)
		if err != nil || len(prefix) > MaxFrameBytes || !bytes.Equal(again, payload) ||
			!bytes.Equal(prefix, AppendFrame(nil, second.ID, schema.Protobuf, message)) {
			t.Fatalf("%q with %q is read as %v, %q, %v", prefix, payload, message, again, err)
		}
	})
}
