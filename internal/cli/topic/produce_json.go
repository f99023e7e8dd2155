package topic

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
)

// latestTimestamp is a day of the year 2262. The client counts in nanoseconds, and would write
// another time for a later one.
const latestTimestamp = math.MaxInt64 / int64(time.Millisecond)

// An importedRecord is a ShownRecord as it is read. Its numbers may be missing.
type importedRecord struct {
	ShownRecord
	Timestamp *int64 `json:"timestamp"`
	Partition *int32 `json:"partition"`
}

// A jsonRecords reads the records that varve topic consume prints as JSON, on one line each or on
// several.
type jsonRecords struct {
	in             *json.Decoder
	topic          string // of all records; empty: each names its own
	needsPartition bool
	count          int // of the records that were begun
}

// ReadRecord returns the next record, or io.EOF. Any other error has the number of the record.
func (j *jsonRecords) ReadRecord() (*kgo.Record, error) {
	var text json.RawMessage
	err := j.in.Decode(&text)
	if errors.Is(err, io.EOF) {
		return nil, io.EOF
	}

	j.count++
	var record *kgo.Record
	if err == nil {
		record, err = j.recordOf(text)
	}
	if err != nil {
		return nil, fmt.Errorf("record %d: %w", j.count, err)
	}
	return record, nil
}

// recordOf returns the record that one JSON value describes.
func (j *jsonRecords) recordOf(text []byte) (*kgo.Record, error) {
	in, err := parseImported(text)
	if err != nil {
		return nil, err
	}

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
	case in.Timestamp != nil && (*in.Timestamp < -1 || *in.Timestamp > latestTimestamp): // Kafka's -1 is none
		return nil, fmt.Errorf("timestamp %d: want milliseconds since 1970", *in.Timestamp)
	}
	if j.needsPartition {
		r.Partition = *in.Partition
	}
	if in.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*in.Timestamp)
	}

	if r.Key, err = dataOf("key", in.Key, in.KeyBytes); err != nil {
		return nil, err
	}
	if r.Value, err = dataOf("value", in.Value, in.Bytes); err != nil {
		return nil, err
	}
	for _, h := range in.Headers {
		value, err := dataOf("value", h.Value, h.Bytes)
		if err != nil {
			return nil, fmt.Errorf("header %q: %w", h.Key, err)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: value})
	}
	return r, nil
}

// parseImported reads one JSON value. It refuses all that is not printed of a record: other JSON
// would become a record without a value, which deletes its key.
func parseImported(text []byte) (in importedRecord, err error) {
	if text[0] != '{' || len(bytes.Trim(text, "{} \t\r\n")) == 0 {
		return in, errors.New(`want an object such as {"key": "a", "value": "b"}`)
	}
	if !utf8.Valid(text) { // the decoder would replace such bytes without a word
		return in, errors.New("it has bytes that are no UTF-8: write them as key_base64 or value_base64")
	}

	fields := json.NewDecoder(bytes.NewReader(text))
	fields.DisallowUnknownFields()
	err = fields.Decode(&in)
	if wrong := (*json.UnmarshalTypeError)(nil); errors.As(err, &wrong) { // its own text names types of Go
		field := strings.TrimPrefix(wrong.Field, reflect.TypeFor[ShownRecord]().Name()+".")
		return in, fmt.Errorf("%s cannot be this JSON %s", field, wrong.Value)
	}
	return in, err
}

// dataOf undoes textOrBytes for the field with a name.
func dataOf(name string, text *string, data []byte) ([]byte, error) {
	switch {
	case text == nil:
		return data, nil
	case data != nil:
		return nil, fmt.Errorf("it has both %s and %s_base64", name, name)
	}
	return []byte(*text), nil
}
