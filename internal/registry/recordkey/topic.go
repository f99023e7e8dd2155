package recordkey

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"

	"varve/internal/base/lru"
	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/mirrored"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/registry/validation"
)

const (
	// MaxMemory estimates the bytes of the parsed schemas that a Decoder keeps alive, unless one is larger.
	MaxMemory = 2 << 20
	missBytes = 256

	longBytes = 8 // of what LongSerializer writes, which begins like a schema id
)

// A Topic says where the schemas of a topic's keys are.
type Topic struct {
	Name    string
	Context string // with its dot; may be empty
	Origin  mirrored.Topic
}

// Subject returns that of the topic's keys.
func (t Topic) Subject() string {
	return catalog.Qualify(cmp.Or(t.Context, catalog.DefaultContext), serde.Key.Subject(t.Name))
}

// A Decoder decodes the keys of a topic in a broker, and checks no permissions. It reads the registry once, so it is
// for one task whose records were written before. It is safe for concurrent use.
type Decoder struct {
	registry validation.Registry
	topic    Topic
	caughtUp atomic.Bool
	schemas  *lru.Cache[serde.ID, registered]
}

// registered is what an id means in the topic. It is zero if that is unknown.
type registered struct {
	*catalog.Schema
	parsed  schema.Schema
	own     bool // the topic's subject has it
	forKeys bool // the subject of some topic's keys has it
}

// NewDecoder returns a Decoder that has read nothing yet.
func NewDecoder(registry validation.Registry, topic Topic) *Decoder {
	return &Decoder{registry: registry, topic: topic, schemas: lru.NewCache[serde.ID, registered](MaxMemory)}
}

// Decode takes a key, and the value of the record's last header serde.Key.Header(), or nil. With ErrUndecoded it
// returns the result of Plain. Any other error says that the registry cannot be read now.
//
// ambiguous says that a user who gives the key's JSON may mean a key of another type: Identify refuses it, or its
// Protobuf file has another message with the same fields.
func (d *Decoder) Decode(ctx context.Context, stored, header []byte) (_ Key, ambiguous bool, _ error) {
	key, s, err := d.decode(ctx, stored, header)
	if err != nil || !key.encoded {
		return key, false, err
	}
	return key, !s.identifies(key, header) || key.message != nil && sharesFieldNames(key.message), nil
}

// Identify is Decode for a table, in which one key replaces another. It returns Key.JSON, and the key's schema if it
// has one. Where different keys could have the same JSON, it returns nil, so that their bytes count:
//
//   - A subject that is named after its record is for topics with several types, whose keys may have the same fields.
//   - So are the messages of a Protobuf file. Only the first counts by its JSON, also if a later version adds others.
//   - A long may begin with the id of another topic's schema, and fit it.
func (d *Decoder) Identify(ctx context.Context, stored, header []byte) ([]byte, *catalog.Schema, error) {
	key, s, err := d.decode(ctx, stored, header)
	if err != nil || !key.encoded {
		return key.JSON, nil, err
	}
	if !s.identifies(key, header) {
		return nil, nil, nil
	}
	return key.JSON, s.Schema, nil
}

// identifies applies the rules of Identify to a key that s has decoded.
func (s registered) identifies(key Key, header []byte) bool {
	if key.message != nil && !isFirst(key.message) {
		return false
	}
	mayBeLong := header == nil && len(key.Stored) == longBytes
	return s.own || s.forKeys && !mayBeLong
}

func (d *Decoder) decode(ctx context.Context, stored, header []byte) (Key, registered, error) {
	var frame serde.Frame
	if !frame.Parse(stored, header) {
		return Plain(stored), registered{}, nil
	}
	s, err := d.schema(ctx, frame.ID)
	if err != nil {
		return Key{}, s, err
	}
	if s.parsed == nil {
		return Plain(stored), s, ErrUndecoded
	}
	key, err := Encoded(stored, &frame, s.Type, s.parsed)
	return key, s, err
}

func (d *Decoder) schema(ctx context.Context, id serde.ID) (registered, error) {
	if s, ok := d.schemas.Get(id); ok {
		return s, nil
	}
	if !d.caughtUp.Load() {
		if err := d.registry.CatchUp(ctx); err != nil {
			return registered{}, fmt.Errorf("reading the schemas of keys: %w", err)
		}
		d.caughtUp.Store(true)
	}

	state := d.registry.State()
	s, size := d.find(state, id), int64(missBytes)
	if s.Schema != nil {
		parsed, err := d.registry.ParsedSchema(ctx, s.Schema)
		if catalog.IsTransient(err) {
			return registered{}, fmt.Errorf("parsing schema %d: %w", s.ID, err)
		}
		if err == nil {
			source, _ := state.Source(s.Schema) // it was just parsed
			s.parsed, size = parsed, min(formats.ParsedMemory(source, parsed), MaxMemory/4)
		}
	}
	d.schemas.Put(id, s, size)
	return s, nil
}

// find also takes deleted schemas, whose records remain.
func (d *Decoder) find(state *catalog.State, id serde.ID) (s registered) {
	subject := state.ResolveAlias(d.topic.Subject())
	versions := state.ByGUID(id.String(), catalog.Permanent)
	if !id.IsGUID {
		var err error
		if subject, err = d.topic.Origin.ResolveID(state, d.topic.Subject(), id.Number); err != nil {
			return s // the id may mean another schema
		}
		versions = state.ByID(id.Number, subject, catalog.Permanent)
	}

	for v := range versions {
		topic, suffix, _ := catalog.CutField(v.Subject)
		s.Schema = cmp.Or(s.Schema, state.Schema(state.Entry(v).Key()))
		s.forKeys = s.forKeys || suffix == "-key"
		s.own = v.Subject == subject || suffix == "-key" && topic == d.topic.Name
		if s.own {
			break
		}
	}
	return s
}
