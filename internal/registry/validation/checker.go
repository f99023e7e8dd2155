package validation

import (
	"cmp"
	"context"
	"time"

	"varve/commitlog/record"
	"varve/internal/config"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

const (
	// decodeFactor estimates the bytes of memory that checking takes per byte of a payload.
	decodeFactor = 64
	// maxMatches bounds the schemas that a Checker remembers for each field.
	maxMatches = 256
)

var schemaHeaders = []string{serde.Key.Header(), serde.Value.Header()}

// Options are those of one pass over a batch.
type Options struct {
	config.SchemaValidation
	Topic string
	// CaughtUp says that Registry.CatchUp has succeeded since the batch arrived. Else a miss is ErrStale.
	CaughtUp bool
	// A key or value above PayloadBytes is ErrLargePayload, unless that is MaxPayloadBytes: then it is invalid.
	PayloadBytes, MaxPayloadBytes int
}

// A Checker checks the records of one batch, and asks the registry once for each schema. It belongs to one goroutine.
type Checker struct {
	ctx        context.Context
	registry   Registry
	options    Options
	timeout    time.Duration
	started    time.Time // of Walk
	key, value field
	message    []int  // scratch
	frame      []byte // scratch
}

type field struct {
	name     serde.Field
	strategy config.SubjectStrategy
	last     *match
	matches  map[serde.ID]*match // nil while the batch has one schema
}

// A match is what the registry has for an id.
type match struct {
	id     serde.ID
	err    error
	schema *catalog.Schema
	parsed schema.Schema   // nil if the id alone decides
	named  map[string]bool // the frames of the messages whose subject has the schema
}

// NewChecker returns a Checker, which lives no longer than ctx.
func (v *Validator) NewChecker(ctx context.Context, o Options) *Checker {
	if v.ContextOf != nil {
		o.Context = cmp.Or(v.ContextOf(o.Topic), o.Context)
	}
	return &Checker{ctx: ctx, registry: v.Registry, options: o, timeout: v.Timeout,
		key: field{name: serde.Key, strategy: o.Key}, value: field{name: serde.Value, strategy: o.Value}}
}

// MemoryBytes estimates what Walk and Check take besides the batch's DecoderBytes.
func (c *Checker) MemoryBytes() int64 { return decodeFactor * int64(c.options.PayloadBytes) }

// Walk is b.Skim, with as much of each record as Check needs.
func (c *Checker) Walk(b record.Batch, visit func(*record.Record) error) error {
	c.started = time.Now()
	return b.Peek(max(serde.MaxFrameBytes, c.options.PayloadBytes+1), schemaHeaders, visit)
}

// Check returns an *Error if r is invalid. After any other error, nothing is known of r.
func (c *Checker) Check(r *record.Record) error {
	if c.key.strategy != "" && r.Key != nil {
		if err := c.check(&c.key, r.Key, r.LastHeader(serde.Key.Header())); err != nil {
			return err
		}
	}
	if c.value.strategy != "" && r.Value != nil {
		return c.check(&c.value, r.Value, r.LastHeader(serde.Value.Header()))
	}
	return nil
}

func (c *Checker) check(f *field, data, header []byte) error {
	var frame serde.Frame
	if !frame.Parse(data, header) {
		return invalid(NoID, "The %s has no schema id: write it with a schema registry serializer", f.name)
	}
	if f.last == nil || f.last.id != frame.ID {
		f.last = c.match(f, frame.ID)
	}
	m := f.last
	if m.err != nil || m.parsed == nil {
		return m.err
	}

	payload, message, err := frame.Payload(m.schema.Type, c.message)
	c.message = message
	switch o := &c.options; {
	case err != nil:
	case f.strategy != config.TopicNameStrategy && !c.inRecordSubject(f, m, message):
		// The subject would tell the name of a schema that the producer may not read.
		return c.miss(WrongSubject, "Schema %s of the %s is not registered under the subject that %s gives it",
			m.id, f.name, f.strategy)
	case !o.Payload:
	case time.Since(c.started) >= c.timeout:
		return ErrTimeout
	case len(data) <= o.PayloadBytes:
		err = m.parsed.Validate(payload, message)
	case o.PayloadBytes < o.MaxPayloadBytes:
		return ErrLargePayload
	default:
		return invalid(InvalidPayload, "The %s has more than %d bytes uncompressed, too many to check: raise the "+
			"topic's max.message.bytes", f.name, o.MaxPayloadBytes)
	}
	if err != nil {
		return invalid(InvalidPayload, "The %s does not fit schema %s: %v", f.name, m.id, err)
	}
	return nil
}

func (c *Checker) match(f *field, id serde.ID) *match {
	if f.last != nil {
		if f.matches == nil || len(f.matches) >= maxMatches {
			f.matches = map[serde.ID]*match{}
		}
		f.matches[f.last.id] = f.last
	}
	if m := f.matches[id]; m != nil {
		return m
	}
	m := &match{id: id}
	m.schema, m.err = c.find(f, id)
	if m.err == nil && (c.options.Payload || f.strategy != config.TopicNameStrategy) {
		m.parsed, m.err = c.registry.ParsedSchema(c.ctx, m.schema)
		if m.schema.Opaque { // no retry would help
			m.err = invalid(InvalidPayload, "The %s cannot be checked: schema %s was imported as text", f.name, id)
		}
	}
	return m
}

// find returns the schema that id means in this topic. As in Confluent Cloud, only TopicNameStrategy searches all
// contexts, and only if the topic names none. A mirror's context stands for the default one of its source.
func (c *Checker) find(f *field, id serde.ID) (*catalog.Schema, error) {
	byTopic, subject := f.strategy == config.TopicNameStrategy, f.name.Subject(c.options.Topic)
	own := cmp.Or(c.options.Context, catalog.DefaultContext)
	state := c.registry.State()
	var candidates []*catalog.Schema
	if id.IsGUID {
		candidates = state.SchemasWithGUID(id.String())
	} else {
		candidates = state.SchemasWithID(id.Number)
	}
	known, searches := false, byTopic && c.options.Context != catalog.DefaultContext
	for _, s := range candidates {
		if s.Context == own || searches && catalog.SearchedFrom(s.Context) == own {
			if !byTopic || state.InSubject(s, subject) {
				return s, nil
			}
			known = true
		}
	}
	switch {
	case known:
		return nil, c.miss(WrongSubject, "Schema %s of the %s is not registered under subject %s", id, f.name,
			catalog.Qualify(own, subject))
	case own != catalog.DefaultContext:
		return nil, c.miss(UnknownID, "Schema %s of the %s is not in context %s of the registry", id, f.name, own)
	}
	return nil, c.miss(UnknownID, "Schema %s of the %s is not in the registry", id, f.name)
}

func (c *Checker) inRecordSubject(f *field, m *match, message []int) bool {
	c.frame = serde.AppendFrame(c.frame[:0], m.id, m.schema.Type, message)
	if m.named[string(c.frame)] {
		return true
	}
	name := m.parsed.Name(message)
	subject := name
	if f.strategy == config.TopicRecordNameStrategy {
		subject = c.options.Topic + "-" + name
	}
	if name == "" || !c.registry.State().InSubject(m.schema, subject) {
		return false
	}
	if m.named == nil {
		m.named = map[string]bool{}
	}
	m.named[string(c.frame)] = true
	return true
}

func (c *Checker) miss(reason Reason, format string, args ...any) error {
	if !c.options.CaughtUp {
		return ErrStale
	}
	return invalid(reason, format, args...)
}
