package topic

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textinput"
	"varve/internal/registry/serde"
)

// latestTimestamp is a day of the year 2262. The client counts in nanoseconds, and would write
// another time for a later one.
const latestTimestamp = math.MaxInt64 / int64(time.Millisecond)

// An importedRecord has the fields of recordjson.Shown, and those of kcat -J. All may be missing.
type importedRecord struct {
	Topic     string            `json:"topic"`
	Key       json.RawMessage   `json:"key"`
	KeyBytes  []byte            `json:"key_base64"`
	Value     json.RawMessage   `json:"value"`
	Bytes     []byte            `json:"value_base64"`
	ValueSize *int              `json:"value_size"`
	Headers   []json.RawMessage `json:"headers"`
	Timestamp *int64            `json:"timestamp"`
	Partition *int32            `json:"partition"`
	Offset    int64             `json:"offset"`
	Delivery  int32             `json:"delivery_count"`
	serde.JSONFields

	Payload json.RawMessage `json:"payload"` // kcat's name for Value
	TS      *int64          `json:"ts"`      // and for Timestamp
	TSType  string          `json:"tstype"`
	Broker  int32           `json:"broker"`

	exportFrame
}

// A jsonRecords reads the records that varve topic consume prints as JSON, on one line each or on
// several, and the files of varve topic copy.
type jsonRecords struct {
	topic          string // of all records; empty: each names its own
	needsPartition bool
	schemas        encodeOptions

	bound  *textinput.Bounded
	in     *json.Decoder // reads bound
	line   int           // in which the last value begins
	count  int           // of the records that were begun
	frames exportFrames
}

var errNoObject = errors.New(`want an object such as {"key": "a", "value": "b"}`)

func newJSONRecords(input io.Reader) *jsonRecords {
	bound := textinput.NewBounded(textinput.NewReader(input))
	return &jsonRecords{bound: bound, in: json.NewDecoder(bound)}
}

func (j *jsonRecords) place() place { return place{line: j.line, number: j.count} }

// ReadRecord returns the next record, or io.EOF. Any other error has the place of the record.
func (j *jsonRecords) ReadRecord() (*kgo.Record, error) {
	in, err := j.next()
	if err != nil {
		return nil, err
	}
	record, err := j.recordOf(in)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", j.place(), err)
	}
	return record, nil
}

// next returns the fields of the next record, or io.EOF.
func (j *jsonRecords) next() (importedRecord, error) {
	j.count++
	for {
		in, err := j.nextValue()
		switch {
		case errors.Is(err, io.EOF):
			return in, cmp.Or(j.frames.checkEnded(j.line), io.EOF)
		case err != nil:
			return in, fmt.Errorf("%s: %w", j.place(), err)
		case in.exportFrame == exportFrame{}:
			j.frames.records++
			return in, nil
		}
		if err := j.frames.add(in.exportFrame); err != nil {
			return in, &textinput.Error{Line: j.line, Err: err}
		}
		if in.Begin != nil {
			j.bound.Limit = max(j.bound.Limit, maxExportLine)
		}
	}
}

func (j *jsonRecords) nextValue() (importedRecord, error) {
	j.bound.NextRecord()
	j.in.More() // reads up to the next value; Decode meets its error again

	var ahead bufferedText
	if _, err := io.Copy(&ahead, j.in.Buffered()); err != nil {
		return importedRecord{}, err
	}
	if ahead.first != 0 {
		j.line = 1 + j.bound.LineFeeds - ahead.lineFeeds
	}
	if ahead.first == '[' { // it may be the whole input
		return importedRecord{}, fmt.Errorf("%w, and no array of them: convert it with jq -c '.[]'", errNoObject)
	}

	var text json.RawMessage
	err := j.in.Decode(&text)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return importedRecord{}, fmt.Errorf("it is no JSON: %w", err)
	}
	if err != nil {
		return importedRecord{}, err
	}
	return parseImported(text)
}

// A bufferedText learns what a decoder has read ahead, from the first byte that is no white space.
type bufferedText struct {
	first     byte
	lineFeeds int
}

// Write implements io.Writer.
func (b *bufferedText) Write(text []byte) (int, error) {
	rest := text
	if b.first == 0 {
		rest = bytes.TrimLeft(text, " \t\r\n")
	}
	if b.first == 0 && len(rest) > 0 {
		b.first = rest[0]
	}

	b.lineFeeds += bytes.Count(rest, []byte("\n"))
	return len(text), nil
}

// recordOf returns the record that one JSON value describes.
func (j *jsonRecords) recordOf(in importedRecord) (_ *kgo.Record, err error) {
	r := &kgo.Record{Topic: j.topic}
	if r.Topic == "" {
		r.Topic = in.Topic
	}
	switch {
	case in.ValueSize != nil:
		return nil, errors.New("it has the size of its value, and not the value: consume without --meta-only")
	case r.Topic == "":
		return nil, errors.New("it has no topic, and the command names none")
	case j.needsPartition && (in.Partition == nil || *in.Partition < 0):
		return nil, errors.New("it has no partition, which --keep-partitions needs")
	case in.Timestamp != nil && (*in.Timestamp < j.earliest() || *in.Timestamp > latestTimestamp):
		return nil, fmt.Errorf("timestamp %d: want milliseconds since 1970", *in.Timestamp)
	}
	if j.needsPartition {
		r.Partition = *in.Partition
	}
	if in.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*in.Timestamp)
	}

	if r.Key, err = j.schemas.key.inputOf(in.Key, in.KeyBytes, in.KeyDecoded); err != nil {
		return nil, err
	}
	if r.Value, err = j.schemas.value.inputOf(in.Value, in.Bytes, in.ValueDecoded); err != nil {
		return nil, err
	}
	r.Headers, err = headersOf(in.Headers)
	return r, err
}

// earliest returns the lowest timestamp that is believed. Kafka's -1 is none, and an export has what its topic had.
func (j *jsonRecords) earliest() int64 {
	if j.frames.isOpen {
		return -latestTimestamp
	}
	return -1
}

// inputOf returns the decoded form of a field that is to be encoded, and else its bytes.
func (f *fieldSchema) inputOf(text json.RawMessage, data []byte, decoded json.RawMessage) ([]byte, error) {
	if decoded != nil && f.id != "" {
		return decoded, nil
	}
	data, err := dataOf(string(f.field), text, data)
	if err == nil && data == nil && decoded != nil { // it would become a tombstone
		return nil, fmt.Errorf("it has only %s_decoded: give --%s-id to encode that", f.field, f.flag)
	}
	return data, err
}

// headersOf reads a list of objects, or of names and values in turn as kcat prints them.
func headersOf(list []json.RawMessage) (headers []kgo.RecordHeader, err error) {
	width := 1
	if len(list) > 0 && list[0][0] == '"' {
		width = 2
	}
	for parts := range slices.Chunk(list, width) {
		var h struct {
			Key      string          `json:"key"`
			KeyBytes []byte          `json:"key_base64"`
			Value    json.RawMessage `json:"value"`
			Bytes    []byte          `json:"value_base64"`
		}
		if len(parts) == 2 {
			h.Value, err = parts[1], decodeStrictly(parts[0], &h.Key)
		} else {
			err = decodeStrictly(parts[0], &h)
		}
		if err == nil && h.Key != "" && h.KeyBytes != nil {
			err = errors.New("it has both key and key_base64")
		}
		if err != nil {
			return nil, fmt.Errorf("header %d: %w", len(headers)+1, err)
		}
		h.Key += string(h.KeyBytes)

		value, err := dataOf("value", h.Value, h.Bytes)
		if err != nil {
			return nil, fmt.Errorf("header %q: %w", h.Key, err)
		}
		headers = append(headers, kgo.RecordHeader{Key: h.Key, Value: value})
	}
	return headers, nil
}

// parseImported reads one JSON value. It refuses all that is not printed of a record: other JSON
// would become a record without a value, which deletes its key.
func parseImported(text []byte) (in importedRecord, err error) {
	if text[0] != '{' || len(bytes.Trim(text, "{} \t\r\n")) == 0 {
		return in, errNoObject
	}
	if !utf8.Valid(text) { // the decoder would replace such bytes without a word
		return in, errors.New("it has bytes that are no UTF-8: write them as key_base64 or value_base64")
	}

	if err := decodeStrictly(text, &in); err != nil {
		return in, err
	}
	if in.Payload != nil && in.Value != nil || in.TS != nil && in.Timestamp != nil {
		return in, errors.New("it has both value and payload, or both timestamp and ts")
	}
	if in.Payload != nil {
		in.Value = in.Payload
	}
	in.Timestamp = cmp.Or(in.Timestamp, in.TS)
	return in, nil
}

func decodeStrictly(text []byte, into any) error {
	fields := json.NewDecoder(bytes.NewReader(text))
	fields.DisallowUnknownFields()
	err := fields.Decode(into)
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}

	// Its own text, and its path, name types of Go.
	field := wrong.Field[strings.LastIndex(wrong.Field, ".")+1:]
	err = fmt.Errorf("%s cannot be this JSON %s", cmp.Or(field, "it"), wrong.Value)
	if field == "timestamp" || field == "ts" {
		return fmt.Errorf("%w: want whole milliseconds since 1970", err)
	}
	if corrupt, ok := errors.AsType[base64.CorruptInputError](wrong.Err); ok {
		return fmt.Errorf("%w: %w", err, corrupt)
	}
	return err
}

func isNull(field json.RawMessage) bool { return field == nil || string(field) == "null" }

// dataOf returns the bytes of the field with a name: those of a string, an object or array as
// compact JSON, or data if the field is missing.
func dataOf(name string, field json.RawMessage, data []byte) ([]byte, error) {
	switch {
	case isNull(field):
		return data, nil
	case data != nil:
		return nil, fmt.Errorf("it has both %s and %s_base64", name, name)
	case field[0] == '{' || field[0] == '[':
		var compact bytes.Buffer
		err := json.Compact(&compact, field)
		return compact.Bytes(), err
	}
	var text string
	if json.Unmarshal(field, &text) != nil { // a number may stand for digits as well as for 4 or 8 bytes
		return nil, fmt.Errorf("%s is no string, object or array: put it in quotes", name)
	}
	return []byte(text), nil
}
