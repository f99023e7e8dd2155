package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/display"
	"varve/internal/registry/serde"
)

// A measure says how much of a record a page shows.
type measure struct {
	value, other int // bytes of the value; of the key, and of each name and value of a header
	headers      int
	raw          bool // no key or value is replaced by its JSON
}

var (
	inList = measure{value: 1024, other: 128, headers: 8}
	alone  = measure{value: 256 << 10, other: 4096, headers: 200}
)

const (
	// lineBytes is how much of a payload its one line has.
	lineBytes = 160
	// mostIndented bounds JSON that is indented. Deep nesting can make it grow with the square of
	// its length, so mostDepth bounds that.
	mostIndented = 256 << 10
	mostDepth    = 32
)

// A message is the part of a record that a page shows. It shares no memory with the record.
type message struct {
	Partition   int32
	Offset      int64
	Time        time.Time
	Key, Value  payload
	Headers     []header
	MoreHeaders int
}

type header struct{ Name, Value payload }

// A payload is the beginning of a key or a value.
type payload struct {
	Null bool
	Size int64 // of the whole, as stored
	Cut  bool  // the page lacks a part
	data []byte

	Decoded  bool        // data is the JSON of what is stored
	Declared bool        // by its topic's declared schema
	Schema   *schemaLink // nil: none is known
	Failure  string      // why data with a schema is not decoded
}

func (v *visit) messageOf(r *kgo.Record, m measure) *message {
	out := &message{Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp.UTC(),
		Key: v.decodedPayload(r, serde.Key, m.other, m.raw), Value: v.decodedPayload(r, serde.Value, m.value, m.raw)}
	for _, h := range r.Headers[:min(len(r.Headers), m.headers)] {
		out.Headers = append(out.Headers, header{payloadOf([]byte(h.Key), m.other), payloadOf(h.Value, m.other)})
	}
	out.MoreHeaders = len(r.Headers) - len(out.Headers)
	return out
}

func payloadOf(data []byte, most int) payload {
	return payload{Null: data == nil, Size: int64(len(data)), Cut: len(data) > most,
		data: bytes.Clone(beginning(data, most))}
}

// beginning returns up to most bytes of data, and does not cut a character of UTF-8 in two.
func beginning(data []byte, most int) []byte {
	if len(data) <= most {
		return data
	}
	end := most
	for end > most-utf8.UTFMax+1 && !utf8.RuneStart(data[end]) {
		end--
	}
	return data[:end]
}

// Binary reports whether Line is in hex.
func (p payload) Binary() bool { return !p.Decoded && !display.IsText(p.data) }

// SchemaID returns the id that a schema registry's serializer has written, or 0.
func (p payload) SchemaID() int { return display.SchemaID(p.data) }

// Line returns the beginning of the payload, as text or in hex.
func (p payload) Line() string {
	shown := beginning(p.data, lineBytes)
	line := display.Visible(string(display.UnescapeJSON(shown)))
	if p.Binary() {
		line = display.Hex(shown)
	}
	if p.Cut || len(shown) < len(p.data) {
		line += "…"
	}
	return line
}

// InHex returns true if As shows the payload in hex, whose lines a page must not wrap.
func (p payload) InHex(view string) bool {
	return view == "hex" || view != "text" && view != "json" && p.Binary()
}

// As returns the payload as text, json or hex. For any other view it chooses the one that fits.
// What is not JSON is shown as text.
func (p payload) As(view string) string {
	if p.InHex(view) {
		return hex.Dump(p.data)
	}

	if view == "text" {
		return display.Visible(string(p.data))
	}

	data := display.UnescapeJSON(p.data)
	var indented bytes.Buffer
	if len(data) <= mostIndented && depthOf(data) <= mostDepth && json.Indent(&indented, data, "", "  ") == nil {
		data = indented.Bytes()
	}
	return display.Visible(string(data))
}

// depthOf returns how deep the arrays and objects of JSON are nested.
func depthOf(data []byte) (deepest int) {
	depth := 0
	inString := false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case inString:
		case c == '[' || c == '{':
			depth++
			deepest = max(deepest, depth)
		case c == ']' || c == '}':
			depth--
		}
	}
	return deepest
}
