package compare

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// idKind names the sort of id a field of that name holds, empty for other fields.
func idKind(field string) string {
	switch field {
	case "TopicID":
		return "topic"
	case "MemberID", "LeaderID", "Leader":
		return "member"
	case "ProducerID", "ProducerIDFilters":
		return "producer"
	case "SessionID":
		return "session"
	case "TokenID":
		return "token"
	}
	return ""
}

// IDs binds the ids that Kafka made up to those of the broker under test. It is not for concurrent
// use.
type IDs struct{ bound map[string]any }

// NewIDs returns one that knows no id.
func NewIDs() *IDs { return &IDs{bound: map[string]any{}} }

// Substitute puts the broker's ids into a request with Kafka's, and reports whether anything
// changed. An id that no answer has bound so far was made up by the client and stays.
func (m *IDs) Substitute(req kmsg.Request) bool { return m.substitute(reflect.ValueOf(req), "") }

func idKey(kind string, v any) string { return fmt.Sprintf("%s %v", kind, v) }

// free says whether v is an id that a broker makes up, and not a word for none.
func free(v any) bool {
	switch v := v.(type) {
	case string:
		return v != ""
	case int64: // a producer id
		return v >= 0
	case int32: // a session id, 0 for none
		return v > 0
	case [16]byte:
		return v != [16]byte{}
	}
	return false
}

func (m *IDs) substitute(v reflect.Value, field string) bool {
	changed := false
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			changed = m.substitute(v.Elem(), field)
		}
		return changed
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.IsExported() && f.Name != "UnknownTags" {
				changed = m.substitute(v.Field(i), f.Name) || changed
			}
		}
		return changed
	case reflect.Slice:
		if field == "Records" && v.Type().Elem().Kind() == reflect.Uint8 {
			return m.patchBatch(v.Bytes())
		}
		if v.Type().Elem().Kind() != reflect.Uint8 {
			for i := range v.Len() {
				changed = m.substitute(v.Index(i), field) || changed
			}
		}
		return changed
	}

	// Kafka's id becomes what the same thing is called here. One that is new is noted as it is.
	kind := idKind(field)
	if kind == "" || !v.CanInterface() || !free(v.Interface()) {
		return false
	}
	bound, ok := m.bound[idKey(kind, v.Interface())]
	if !ok {
		m.bound[idKey(kind, v.Interface())] = v.Interface()
		return false
	}
	if bound == v.Interface() {
		return false
	}
	v.Set(reflect.ValueOf(bound))
	return true
}

// Bind says that an id of a kind ("topic", "member", "producer", "session") is called here what
// Kafka calls kafka.
func (m *IDs) Bind(kind string, kafka, here any) { m.bound[idKey(kind, kafka)] = here }

const (
	batchMagic      = 16
	batchCRC        = 17
	batchAttributes = 21
	batchProducerID = 43
	batchHeader     = 61
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// patchBatch puts the broker's producer id into the header of a record batch, in place. A wrong CRC
// stays wrong.
func (m *IDs) patchBatch(b []byte) bool {
	if len(b) < batchHeader || b[batchMagic] != 2 {
		return false
	}
	if size := record.Batch(b).Size(); size >= batchHeader && size < int64(len(b)) {
		b = b[:size] // more may follow
	}

	pid := int64(binary.BigEndian.Uint64(b[batchProducerID:]))
	bound, ok := m.bound[idKey("producer", pid)].(int64)
	if !ok || bound == pid {
		return false
	}

	// The CRC covers the producer id. A test may have sent a wrong CRC on purpose.
	sealed := binary.BigEndian.Uint32(b[batchCRC:]) == crc32.Checksum(b[batchAttributes:], castagnoli)
	binary.BigEndian.PutUint64(b[batchProducerID:], uint64(bound))
	if sealed {
		binary.BigEndian.PutUint32(b[batchCRC:], crc32.Checksum(b[batchAttributes:], castagnoli))
	}
	return true
}

// same compares an id of Kafka with the broker's and binds them when Kafka's is new.
func (m *IDs) same(kind string, want, got any) bool {
	if !free(want) {
		return want == got
	}

	// Once an id is bound, every later answer has to agree with it.
	bound, ok := m.bound[idKey(kind, want)]
	if ok {
		return bound == got
	}
	if !free(got) {
		return false
	}
	m.bound[idKey(kind, want)] = got
	return true
}

// of is the broker's id for Kafka's, or Kafka's own.
func (m *IDs) of(kind string, want any) any {
	if bound, ok := m.bound[idKey(kind, want)]; ok {
		return bound
	}
	return want
}

// batches describes record batches for the comparison: what a broker sets and what its compressor
// makes of the records is blanked.
func (m *IDs) batches(b []byte, kafkas bool) []any {
	var all []any
	for len(b) > 0 {
		batch, rest, err := record.Split(b)
		if err != nil {
			return append(all, fmt.Sprintf("a rest of %d bytes", len(b)))
		}

		producer := any(batch.ProducerID())
		if kafkas {
			producer = m.of("producer", producer)
		}
		text := fmt.Sprintf("offsets %d to %d, attributes %x, producer %v epoch %d sequence %d, %d records:",
			batch.BaseOffset(), batch.LastOffset(),
			batch[batchAttributes:batchAttributes+2], producer, batch.ProducerEpoch(), batch.BaseSequence(),
			batch.Count())

		// A marker has the broker's time, and the epoch of its own coordinator.
		if batch.Control() {
			marker, _, err := record.ParseMarker(batch)
			all = append(all, fmt.Sprintf("%s marker, commit %t, %v", text, marker.Commit, err))
			b = rest
			continue
		}

		if !batch.LogAppendTime() {
			text += fmt.Sprintf(" timestamps %d to %d,", batch.BaseTimestamp(), batch.MaxTimestamp())
		}
		if !batch.CheckCRC() {
			text += " wrong CRC"
		}

		err = batch.Walk(0, func(r *record.Record) error {
			text += fmt.Sprintf(" %d@%d %q=%q %x", r.OffsetDelta, r.TimestampDelta, r.Key, r.Value, r.Headers)
			return nil
		})
		if err != nil {
			text += " " + err.Error()
		}
		all = append(all, text)
		b = rest
	}
	return all
}
