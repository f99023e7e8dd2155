// Package serde reads and writes keys and values in the wire format of Confluent's serializers.
package serde

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"varve/internal/registry/schema"
)

// A Field is the key or the value of a record.
type Field string

// The fields.
const (
	Key   Field = "key"
	Value Field = "value"
)

// Header returns the name of the record header that may hold the field's schema id.
func (f Field) Header() string {
	if f == Key {
		return "__key_schema_id"
	}
	return "__value_schema_id"
}

// Subject returns the field's subject under TopicNameStrategy.
func (f Field) Subject(topic string) string { return topic + "-" + string(f) }

// The first byte of a schema id, and the sizes with that byte.
const (
	magicNumber, numberSize = 0, 5
	magicGUID, guidSize     = 1, 17
)

// MaxFrameBytes bounds a schema id together with its message indexes.
const MaxFrameBytes = guidSize + (1+schema.MaxDepth)*binary.MaxVarintLen32

// An ID names a schema by number or by guid.
type ID struct {
	Number int32
	GUID   [16]byte
	IsGUID bool
}

// String returns the number, or the guid as a UUID.
func (id ID) String() string {
	if g := id.GUID; id.IsGUID {
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return strconv.Itoa(int(id.Number))
}

// ErrNotFramed says that a key or value has no schema id.
var ErrNotFramed = errors.New("no schema id")

var errIndexes = errors.New("invalid Protobuf message indexes")

// A Frame is a key or value whose schema id has been read. It aliases the record.
type Frame struct {
	ID   ID
	rest []byte // follows the id
	bare []byte // the payload if the id is in a header, else nil
}

// Parse reads the schema id of data, and reports whether there is one. header is the value of the field's last
// schema header, and wins over a prefix unless it is nil. Null data has no id.
func (f *Frame) Parse(data, header []byte) bool {
	f.bare = nil
	if header != nil && data != nil {
		f.bare, data = data, header
	}
	switch {
	case len(data) >= numberSize && data[0] == magicNumber:
		f.ID, f.rest = ID{Number: int32(binary.BigEndian.Uint32(data[1:]))}, data[numberSize:]
		return f.ID.Number >= 0
	case len(data) >= guidSize && data[0] == magicGUID:
		f.ID, f.rest = ID{GUID: [16]byte(data[1:]), IsGUID: true}, data[guidSize:]
		return true
	}
	return false
}

// Payload returns the data without framing and, for Protobuf, the message's index path, which it stores in scratch
// if that has room. An empty path is the first message.
func (f *Frame) Payload(t schema.Type, scratch []int) (payload []byte, message []int, err error) {
	payload, message = f.rest, scratch[:0]
	if t == schema.Protobuf && (f.bare == nil || len(f.rest) > 0) {
		message, payload, err = cutIndexes(f.rest, message)
	}
	if f.bare != nil {
		payload = f.bare
	}
	return payload, message, err
}

func cutIndexes(b []byte, message []int) ([]int, []byte, error) {
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 || count > schema.MaxDepth {
		return nil, nil, errIndexes
	}
	b = b[n:]
	for range count {
		index, n := binary.Varint(b)
		if n <= 0 || index < 0 || index > math.MaxInt32 {
			return nil, nil, errIndexes
		}
		message, b = append(message, int(index)), b[n:]
	}
	return message, b, nil
}

// AppendFrame appends the prefix of a payload, which is also the value of a schema header.
func AppendFrame(b []byte, id ID, t schema.Type, message []int) []byte {
	if id.IsGUID {
		b = append(append(b, magicGUID), id.GUID[:]...)
	} else {
		b = binary.BigEndian.AppendUint32(append(b, magicNumber), uint32(id.Number))
	}
	if t != schema.Protobuf {
		return b
	}
	if slices.Equal(message, []int{0}) {
		message = nil // serializers shorten it, and equal keys must have equal bytes
	}
	b = binary.AppendVarint(b, int64(len(message)))
	for _, index := range message {
		b = binary.AppendVarint(b, int64(index))
	}
	return b
}
