package serde

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/lru"
	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
)

// A Resolver finds schemas, with their dependencies. An error that wraps neither ErrNotFound nor ErrForbidden means
// that the registry is unavailable.
type Resolver interface {
	// SchemaByID takes subject as a hint for the context: the schema need not be registered under it.
	SchemaByID(ctx context.Context, id int32, subject string) (schema.Source, error)
	// SchemaByGUID takes a UUID in lower case.
	SchemaByGUID(ctx context.Context, guid string) (schema.Source, error)
}

// The errors of a Resolver.
var (
	ErrNotFound  = errors.New("not in the registry")
	ErrForbidden = errors.New("no permission to read it")
)

// NotFound returns the error of a Resolver for a registry's 404. It is ErrNotFound, and has the registry's reason if
// that refuses to resolve the id.
func NotFound(cause error) error {
	if catalog.CodeOf(cause) == catalog.UnusableID {
		return unusableError{cause}
	}
	return ErrNotFound
}

type unusableError struct{ error }

func (e unusableError) Unwrap() []error { return []error{ErrNotFound, e.error} }

// ErrSkipped says that an id was not looked up, since the data seems to be binary that only looks framed.
var ErrSkipped = errors.New("not looked up after too many unknown ids")

const (
	cacheBytes   = 16 << 20 // of parsed schemas, estimated
	cachedMisses = 4096
	missTTL      = 10 * time.Second
	maxMisses    = 32 // of a missClass within missTTL
)

// Decoded is a key or value as JSON.
type Decoded struct {
	JSON []byte // compact
	ID   ID
	Type schema.Type
	Name string // of the record or message; may be empty
	// Declared says that the value has no id of its own, and is left to its topic's declared schema.
	Declared bool
}

// A Decoder turns keys and values into JSON. It caches what its Resolver returns, so callers with different
// permissions must not share one. It is safe for concurrent use, and makes one look-up at a time.
type Decoder struct {
	// Parse may be replaced before the first Decode, so that decoders share parsed schemas and the limits of parsing.
	Parse func(context.Context, schema.Source) (schema.Schema, error)
	// Declarations may be set before the first Decode, so that it also decodes values without a schema id.
	Declarations Declarations

	resolver Resolver
	turn     chan struct{}                       // is full during a look-up, for whose result the other goroutines wait
	declared *lru.Cache[string, *declaredLookup] // by topic
	now      func() time.Time
	schemas  *lru.Cache[cacheKey, parsed]
	misses   *lru.Cache[cacheKey, miss]
	counts   *lru.Cache[missClass, missCount]
	outage   atomic.Pointer[miss]
}

// A cacheKey has the topic because an id means another schema in another context.
type cacheKey struct {
	id    ID
	topic string
	field Field
}

type parsed struct {
	schema.Schema
	format schema.Type
}

type miss struct {
	err   error
	until time.Time
}

// A missClass is the ids of one magnitude. Binary data yields a new large id with each record, which must neither
// cost a request each nor keep real ids from being looked up.
type missClass struct {
	topic   string
	field   Field
	idBytes int
}

type missCount struct {
	n     int
	until time.Time
}

// NewDecoder returns a Decoder with empty caches.
func NewDecoder(r Resolver) *Decoder {
	return &Decoder{resolver: r, now: time.Now, schemas: lru.NewCache[cacheKey, parsed](cacheBytes),
		misses: lru.NewCache[cacheKey, miss](cachedMisses), counts: lru.NewCache[missClass, missCount](cachedMisses),
		turn: make(chan struct{}, 1), declared: lru.NewCache[string, *declaredLookup](cacheBytes),
		Parse: func(_ context.Context, s schema.Source) (schema.Schema, error) { return parse(s) }}
}

// Decode returns a field of r, which needs its Topic and Headers, as JSON. The error is ErrNotFramed for null and
// for data without a schema id or a declared schema. Any other names the schema, and the result then has the ID, or is
// Declared. See also IsPlain.
func (d *Decoder) Decode(ctx context.Context, r *kgo.Record, field Field) (Decoded, error) {
	frame, format, s, err := d.SchemaOf(ctx, r, field)
	if err == nil {
		return parsed{s, format}.decode(&frame)
	}
	if d.mayBeDeclared(r, field, err) {
		if out, failure := d.decodeDeclared(ctx, r); failure == nil || errors.Is(err, ErrNotFramed) {
			return out, failure
		}
	}
	return Decoded{ID: frame.ID}, err
}

func (s parsed) decode(frame *Frame) (Decoded, error) {
	out := Decoded{ID: frame.ID, Type: s.format}
	payload, message, err := frame.Payload(s.format, nil)
	if err == nil {
		out.JSON, err = s.Decode(payload, message)
	}
	if err != nil {
		return out, fmt.Errorf("does not fit schema %s: %w", frame.ID, err)
	}
	out.Name = s.Name(resolveMessage(s.Schema, payload, message))
	return out, nil
}

// SchemaOf returns the frame of a field of r, and the schema that its id names. The errors are Decode's.
func (d *Decoder) SchemaOf(ctx context.Context, r *kgo.Record, field Field) (Frame, schema.Type, schema.Schema, error) {
	var frame Frame
	if !frame.Parse(*field.Of(r), lastHeader(r, field.Header())) {
		return Frame{}, "", nil, ErrNotFramed
	}
	s, err := d.schema(ctx, cacheKey{frame.ID, SourceTopic(r), field})
	if err != nil {
		return frame, "", nil, fmt.Errorf("schema %s: %w", frame.ID, err)
	}
	return frame, s.format, s.Schema, nil
}

// resolveMessage returns the index path for s.Name. A Protobuf record's own path can mean two messages, between which
// its payload decides.
func resolveMessage(s schema.Schema, payload []byte, message []int) []int {
	if p, ok := s.(interface{ ResolveMessage([]byte, []int) []int }); ok {
		return p.ResolveMessage(payload, message)
	}
	return message
}

// IsPlain reports whether an error of Decode is what data that no serializer wrote would cause.
func IsPlain(err error) bool {
	return errors.Is(err, ErrNotFramed) || errors.Is(err, ErrNotFound) || errors.Is(err, ErrSkipped)
}

func (d *Decoder) schema(ctx context.Context, key cacheKey) (parsed, error) {
	if s, ok := d.schemas.Get(key); ok {
		return s, nil
	}
	d.turn <- struct{}{}
	defer func() { <-d.turn }()
	if s, ok := d.schemas.Get(key); ok {
		return s, nil
	}

	now := d.now()
	if m, ok := d.misses.Get(key); ok && now.Before(m.until) {
		return parsed{}, m.err
	}
	if m := d.outage.Load(); m != nil && now.Before(m.until) {
		return parsed{}, m.err
	}
	class := missClass{key.topic, key.field, (bits.Len32(uint32(key.id.Number)) + 7) / 8}
	count, _ := d.counts.Get(class)
	if !now.Before(count.until) {
		count = missCount{until: now.Add(missTTL)}
	}
	if count.n >= maxMisses {
		return parsed{}, ErrSkipped
	}

	source, err := d.resolve(ctx, key)
	if err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrForbidden) {
		if ctx.Err() == nil { // a registry that times out takes at most a tenth of the time
			d.outage.Store(&miss{err, now.Add(max(time.Second, 10*d.now().Sub(now)))})
		}
		return parsed{}, err
	}
	s := parsed{format: source.Type}
	if err == nil {
		s.Schema, err = d.Parse(ctx, source)
	}
	if err != nil {
		d.misses.Put(key, miss{err, now.Add(missTTL)}, 1)
		d.counts.Put(class, missCount{count.n + 1, count.until}, 1)
		return parsed{}, err
	}
	d.schemas.Put(key, s, weight(source, s.Schema))
	return s, nil
}

func (d *Decoder) resolve(ctx context.Context, key cacheKey) (schema.Source, error) {
	if key.id.IsGUID {
		return d.resolver.SchemaByGUID(ctx, key.id.String())
	}
	return d.resolver.SchemaByID(ctx, key.id.Number, key.field.Subject(key.topic))
}

// parse parses a schema that a registry has accepted.
func parse(source schema.Source) (schema.Schema, error) {
	source.Lenient = true
	return formats.Parse(source)
}

func weight(source schema.Source, s schema.Schema) int64 {
	// However large they are, the schemas of a key and a value must not evict each other.
	return min(formats.ParsedMemory(source, s), cacheBytes/4)
}
