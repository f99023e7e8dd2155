package registry

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/lru"
	"varve/internal/base/memory"
	"varve/internal/registry/catalog"
	"varve/internal/registry/formats"
	"varve/internal/registry/schema"
)

const maxParsers = 4 // that parse or compare at once

// A parser bounds the CPU and the memory of parsing, and caches its results.
type parser struct {
	parse   func(schema.Source) (schema.Schema, error)
	working *memory.Pool
	cache   *lru.Cache[any, parseResult] // by *catalog.Schema, or by the hash of a request's source
	parses  prometheus.Counter
}

type parseResult struct {
	schema schema.Schema
	err    error
}

func newParser(parse func(schema.Source) (schema.Schema, error), bytes int64, parses prometheus.Counter) *parser {
	return &parser{parse, memory.NewPool(bytes / 2), lru.NewCache[any, parseResult](bytes / 2), parses}
}

// run calls work once there is room for its bytes.
func (p *parser) run(ctx context.Context, bytes int64, work func()) error {
	bytes = max(bytes, p.working.Limit()/maxParsers)
	if ctx.Err() != nil || p.working.Acquire(ctx, bytes) != nil {
		return catalog.Errorf(catalog.Timeout, "Timed out while parsing and comparing schemas: retry")
	}
	defer p.working.Release(bytes)
	work()
	return nil
}

func (p *parser) get(ctx context.Context, key any, src schema.Source) (schema.Schema, error) {
	result, ok := p.cache.Get(key)
	if ok {
		return result.schema, result.err
	}
	if err := p.run(ctx, formats.PeakMemory(src), func() {
		if result, ok = p.cache.Get(key); !ok { // else another request has parsed it meanwhile
			p.parses.Inc()
			result.schema, result.err = p.parse(src)
			p.cache.Put(key, result, formats.ParsedMemory(src, result.schema))
		}
	}); err != nil {
		return nil, err
	}
	return result.schema, result.err
}

func (p *parser) stored(ctx context.Context, state *catalog.State, sc *catalog.Schema) (schema.Schema, error) {
	if sc.Opaque {
		return nil, catalog.Errorf(catalog.InvalidSchema, "Schema %d was imported as text, and cannot be parsed", sc.ID)
	}
	if result, ok := p.cache.Get(sc); ok && result.err == nil {
		return result.schema, nil
	}
	src, err := state.Source(sc)
	if err != nil {
		return nil, err
	}
	parsed, err := p.get(ctx, sc, src)
	if err != nil && catalog.CodeOf(err) == 0 { // the cause may quote what the caller must not read
		return nil, catalog.Errorf(catalog.StoreFailed, "This broker cannot parse the stored schema %d", sc.ID)
	}
	return parsed, err
}

// env is the catalog.Env of one request. It keeps its results, so that a registration does its slow work once,
// before it takes its turn in the Log.
type env struct {
	ctx      context.Context
	service  *Service
	caller   Caller
	parsed   map[[sha256.Size]byte]schema.Schema
	compared map[catalog.Comparison][]schema.Incompatibility
}

func (s *Service) newEnv(ctx context.Context, c Caller) *env {
	return &env{ctx, s, c, map[[sha256.Size]byte]schema.Schema{}, map[catalog.Comparison][]schema.Incompatibility{}}
}

func hashSource(src schema.Source) [sha256.Size]byte {
	key := sha256.Sum256(fmt.Appendf(nil, "%s %t %s", src.Type, src.Lenient, src.Text))
	for _, d := range src.Dependencies {
		key = sha256.Sum256(fmt.Appendf(nil, "%x %q %s", key, d.Name, d.Text))
	}
	return key
}

func (e *env) Parse(src schema.Source) (schema.Schema, error) {
	key := hashSource(src)
	if parsed, ok := e.parsed[key]; ok {
		return parsed, nil
	}
	parsed, err := e.service.parser.get(e.ctx, key, src)
	if err == nil {
		e.parsed[key] = parsed
	}
	return parsed, err
}

func (e *env) Parsed(sc *catalog.Schema) (schema.Schema, error) {
	return e.service.parser.stored(e.ctx, e.service.log.State(), sc)
}

func (e *env) Compare(c catalog.Comparison) ([]schema.Incompatibility, error) {
	if found, ok := e.compared[c]; ok {
		return found, nil
	}
	old, err := e.Parsed(c.Old)
	if err != nil {
		return nil, err
	}
	reader, writer := old, c.New
	if c.Backward {
		reader, writer = writer, reader
	}
	err = e.service.parser.run(e.ctx, 0, func() { e.compared[c] = reader.CanRead(writer, c.Policy) })
	return e.compared[c], err
}

func (e *env) AuthorizeReference(subject string) error { return require(e.caller, opRead, subject) }

// Parsed returns the parsed schema of an entry that the Service has returned.
func (s *Service) Parsed(ctx context.Context, e catalog.Entry) (schema.Schema, error) {
	state := s.log.State()
	sc := state.Schema(e.Key())
	if sc == nil {
		return nil, errUnavailable
	}
	return s.parser.stored(ctx, state, sc)
}

// ParseStored parses what a Resolver has returned, with the Service's cache and within its memory.
func (s *Service) ParseStored(ctx context.Context, src schema.Source) (schema.Schema, error) {
	src.Lenient = true
	return s.parser.get(ctx, hashSource(src), src)
}

// Format returns the text of an entry as Protobuf's "serialized" descriptor. Any other format gets the stored text.
func (s *Service) Format(ctx context.Context, e catalog.Entry, format string) (string, error) {
	if format != "serialized" || e.Type != schema.Protobuf {
		return e.Text, nil
	}
	parsed, err := s.Parsed(ctx, e)
	if p, ok := parsed.(interface{ Serialized() string }); ok {
		return p.Serialized(), nil
	}
	return e.Text, err
}
