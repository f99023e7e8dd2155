package topic

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/registry/recordkey"
	"varve/internal/registry/serde"
)

// A keyFilter has the values of --key. A record has to have one of them.
type keyFilter []wantedKey

// A wantedKey is one value of --key.
type wantedKey struct {
	text       string
	normalized []byte
	isJSON     bool
}

// newKeyFilter returns nil if there are no keys.
func newKeyFilter(texts []string) keyFilter {
	var f keyFilter
	for _, text := range texts {
		f = append(f, wantedKey{text, recordkey.Normalize([]byte(text)), isJSONKey(text)})
	}
	return f
}

// isJSONKey reports whether a key is written as decoded keys usually are: as an object, an array or a quoted string.
func isJSONKey(text string) bool { return strings.ContainsAny(text, `{["`) && json.Valid([]byte(text)) }

// stored returns the keys as they would be stored without a schema.
func (f keyFilter) stored() [][]byte {
	var keys [][]byte
	for _, k := range f {
		keys = append(keys, []byte(k.text))
	}
	return keys
}

func (f keyFilter) isJSON() bool {
	return slices.ContainsFunc(f, func(k wantedKey) bool { return k.isJSON })
}

// hasWantedKey reports whether r passes --key. shown is its key as serde.Decoder returns it, or nil.
func (d *recordDecoder) hasWantedKey(ctx context.Context, r *kgo.Record, shown []byte) bool {
	if r.Key != nil && slices.ContainsFunc(d.key, func(k wantedKey) bool { return k.text == string(r.Key) }) {
		return true
	}
	if d.decoding.isOff() {
		return false
	}
	key := d.decodeKey(ctx, r, shown)
	return slices.ContainsFunc(d.key, func(k wantedKey) bool { return key.HasName(k.normalized) })
}

func (d *recordDecoder) decodeKey(ctx context.Context, r *kgo.Record, shown []byte) recordkey.Key {
	if shown == nil {
		return recordkey.Plain(r.Key)
	}
	frame, format, parsed, err := d.decoder.SchemaOf(ctx, r, serde.Key) // it is cached by now
	if err != nil {
		return recordkey.Shown(r.Key, shown)
	}
	key, err := recordkey.Encoded(r.Key, &frame, format, parsed)
	if err != nil {
		return recordkey.Shown(r.Key, shown)
	}
	return key
}
