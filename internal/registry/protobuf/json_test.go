package protobuf

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"varve/internal/registry/schema"
)

const payloadSchema = proto2 + `import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
	message M { optional int64 big_id = 1; optional string s = 2; optional M next = 3; optional L l = 4;
		optional google.protobuf.Any any = 5; optional google.protobuf.Timestamp at = 6;
		optional group G = 7 { required bytes b = 1; } extensions 10; }
	message L { repeated float f = 1 [packed = true]; map<string, E> m = 2; repeated M all = 3; }
	enum E { X = 0; Y = 1; } extend M { optional bool x = 10; }`

var payloads = map[string]string{
	`{}`:                                       "",
	`{"big_id":"150","s":"<é> "}`:              "\x08\x96\x01\x12\x05<é> ",
	`{"at":"1970-01-01T00:00:01Z"}`:            "\x32\x02\x08\x01",
	`{"G":{"b":"/w=="}}`:                       "\x3b\x0a\x01\xff\x3c",
	`{"[p.x]":true}`:                           "\x50\x01",
	`{"any":{"@type":"t/p.M","s":"a"}}`:        "\x2a\x0c\x0a\x05t/p.M\x12\x03\x12\x01a",
	`{"any":{"@type":"t/q.U","value":"CAE="}}`: "\x2a\x0b\x0a\x05t/q.U\x12\x02\x08\x01",
	`{"l":{"f":[2],"m":{"a":"Y","b":"X"},"all":[]}}`: "\x22\x14\x0a\x04\x00\x00\x00\x40" +
		"\x12\x05\x0a\x01a\x10\x01\x12\x05\x0a\x01b\x10\x00",
}

func TestPayloads(t *testing.T) {
	t.Parallel()
	s := parse(t, payloadSchema)
	for text, payload := range payloads {
		decoded, err := s.Decode([]byte(payload+"\x78\x01"), nil) // with an unknown field
		must(t, err)
		equal(t, string(decoded), text)
		encoded, err := s.Encode([]byte(text), nil)
		must(t, err)
		equal(t, string(encoded), payload)
	}
	s = parse(t, proto3+"message A {} message B { int32 n = 1; optional bool o = 2; }")
	decoded, err := s.Decode(nil, []int{1})
	must(t, err)
	equal(t, string(decoded), `{"n":0}`)
}

func TestBadPayloads(t *testing.T) {
	t.Parallel()
	s := parse(t, payloadSchema)
	for payload, want := range map[string]string{
		"\x12\xff\xff\xff\xff\x07": "truncated", "\x00": "malformed", "\x10\x01": "p.M.s: wire type 0",
		"\x12\x01\xff": "UTF-8", "\x3b\x3c": "p.M.G.b: the required", "\x22\x03\x0a\x01\x00": "p.L.f: a packed",
		"\x52\x00": "p.x: wire type 2",
	} {
		failsWith(t, s.Validate([]byte(payload), nil), want)
		_, err := s.Decode([]byte(payload), nil)
		failsWith(t, err, want)
	}
	for text, want := range map[string]string{`{"typo":1}`: "typo", `{"s":1}`: "string", `{"G":{}}`: "required",
		`{} {}`: "unexpected", strings.Repeat(`{"next":`, 1000): "depth"} {
		_, err := s.Encode([]byte(text), nil)
		failsWith(t, err, want)
	}
	failsWith(t, s.Validate(nil, []int{2}), "no message with the index [2]")
	_, err := parse(t, "package google.protobuf; message Timestamp {}").Decode(nil, nil)
	failsWith(t, err, "no JSON form")
}

func TestPayloadLimits(t *testing.T) {
	t.Parallel()
	s := parse(t, payloadSchema)
	wrap := func(before string, data []byte) []byte { return protowire.AppendBytes([]byte(before), data) }
	inAny := func(data []byte) []byte { return wrap("\x2a", wrap("\x0a\x05t/p.M\x12", data)) }
	var deep, anys []byte
	for range schema.MaxDepth {
		must(t, s.Validate(deep, nil))
		deep = wrap("\x1a", deep)
	}
	for range 5000 {
		anys = inAny(anys)
	}
	wide := wrap("\x22", bytes.Repeat([]byte("\x1a\x00"), 400_000))
	must(t, s.Validate(wide, nil))
	for name, payload := range map[string][]byte{"deep": deep, "wide": wide, "in Any": inAny(wide), "Anys": anys} {
		if _, err := s.Decode(payload, nil); !errors.Is(err, schema.ErrTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzPayload(f *testing.F) {
	s := parse(f, payloadSchema)
	for _, payload := range payloads {
		f.Add([]byte(payload))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		if s.Validate(payload, nil) != nil {
			return
		}
		m := dynamicpb.NewMessage(s.file.Messages().Get(0))
		must(t, proto.UnmarshalOptions{Resolver: s.types}.Unmarshal(payload, m))
		text, err := s.Decode(payload, nil)
		if err != nil {
			return // such as a timestamp after the year 9999
		}
		encoded, err := s.Encode(text, nil)
		must(t, err)
		again, err := s.Decode(encoded, nil)
		must(t, err)
		equal(t, string(again), string(text))
	})
}
