package memstore

import (
	"cmp"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"varve/metadata"
)

// fields are the values of a row in the text format of Postgres. Each method takes the next ones. NULL is a zero value.
type fields struct {
	left []string
	err  error // the first one
}

func (f *fields) isNull() bool { return f.left[0] == "" }

func (f *fields) text() string {
	text := f.left[0]
	f.left = f.left[1:]
	return text
}

func (f *fields) bool() bool { return f.text() == "t" }

func (f *fields) int() int64 {
	n, err := strconv.ParseInt(cmp.Or(f.text(), "0"), 10, 64)
	f.err = cmp.Or(f.err, err)
	return n
}

func (f *fields) id() uuid.UUID {
	text := f.text()
	if text == "" {
		return uuid.Nil
	}
	id, err := uuid.Parse(text)
	f.err = cmp.Or(f.err, err)
	return id
}

// ints takes an array.
func (f *fields) ints() (all []int32) {
	for _, text := range strings.FieldsFunc(f.text(), func(r rune) bool { return strings.ContainsRune("{,}", r) }) {
		n, err := strconv.ParseInt(text, 10, 32)
		f.err = cmp.Or(f.err, err)
		all = append(all, int32(n))
	}
	return all
}

func (f *fields) json(into any) { f.err = cmp.Or(f.err, json.Unmarshal([]byte(f.text()), into)) }

func (f *fields) partition() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: f.id(), Partition: int32(f.int())}
}

func (f *fields) producer() metadata.Producer {
	return metadata.Producer{ID: f.int(), Epoch: int16(f.int())}
}
