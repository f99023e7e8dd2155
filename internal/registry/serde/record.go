package serde

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Of returns the address of the field in r.
func (f Field) Of(r *kgo.Record) *[]byte {
	if f == Key {
		return &r.Key
	}
	return &r.Value
}

// Replace sets the field of r, and drops its schema headers, which describe the former data.
func (f Field) Replace(r *kgo.Record, data []byte) {
	*f.Of(r) = data
	r.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool { return h.Key == f.Header() })
}

// SchemaHeaders returns the headers that a copy of r's key and value needs.
func SchemaHeaders(r *kgo.Record) []kgo.RecordHeader {
	return slices.DeleteFunc(slices.Clone(r.Headers), func(h kgo.RecordHeader) bool {
		return h.Key != Key.Header() && h.Key != Value.Header()
	})
}

func lastHeader(r *kgo.Record, name string) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// SourceTopic returns the topic for which r was serialized. A dead letter names it (KIP-1191).
func SourceTopic(r *kgo.Record) string {
	const maxTopicLen = 249
	if name := lastHeader(r, "__dlq.errors.topic"); len(name) > 0 && len(name) <= maxTopicLen {
		return string(name)
	}
	return r.Topic
}
