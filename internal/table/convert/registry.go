package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"varve/internal/registry/catalog"
	parsers "varve/internal/registry/formats"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/table"
	"varve/internal/table/avrorow"
	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
)

const (
	maxCachedBytes = 16 << 20 // of decoders, and the parsed schemas that they keep alive
	decoderBytes   = 8 << 10  // estimated, without its fields
	fieldBytes     = 512
	maxDisclosed   = 1000 // schemas that a table remembers
	maxLikelyID    = 10_000_000
)

// errUnknown does not tell whether another subject has the schema.
var errUnknown = errors.New("is not registered for this topic")

// registered is a schema that the topic may use.
type registered struct {
	*catalog.Schema
	parsed   schema.Schema
	bytes    int64               // of parsed
	invalid  error               // of parsing
	only     []string            // if not nil, the names of the messages that the topic may use
	decoders map[string]*decoder // by message
}

func (c *Converter) subject() string {
	return catalog.Qualify(cmp.Or(c.cfg.Context, catalog.DefaultContext), serde.Value.Subject(c.cfg.Topic))
}

// seemsPlain reports whether a value with an unknown id is rather binary data, such as a big-endian long.
func (c *Converter) seemsPlain(id serde.ID, data []byte) bool {
	return (id.IsGUID || id.Number == 0 || id.Number > maxLikelyID || len(data) == 8) &&
		!c.cfg.Registry.State().HasSubject(c.subject(), true)
}

func (c *Converter) framed(ctx context.Context, frame *serde.Frame) (v value, err error) {
	id := frame.ID
	for {
		if c.schemas[id] == nil {
			if err := c.lookUp(ctx, id); err != nil {
				return v, err
			}
		}
		if s := c.schemas[id]; s != nil {
			if v, err = c.decoderOf(ctx, s, frame); !errors.Is(err, errUnknown) {
				return v, err
			}
		}
		if c.flushing && c.caughtUp && c.cfg.AwaitImport != nil {
			if err := c.cfg.AwaitImport(ctx); err != nil {
				return value{}, err
			}
			c.cfg.AwaitImport, c.caughtUp = nil, false
		} else if c.flushing && c.caughtUp {
			return value{hasID: !id.IsGUID, schemaID: id.Number, invalid: c.whyUnknown(id)}, nil
		}
		if err := c.catchUp(ctx); err != nil {
			return value{}, err
		}
	}
}

// whyUnknown returns the error of a row whose schema the topic may not use.
func (c *Converter) whyUnknown(id serde.ID) error {
	if _, err := c.subjectOfID(c.cfg.Registry.State(), id); err != nil {
		return fmt.Errorf("schema %s %w. %w", id, errUnknown, err)
	}
	return fmt.Errorf("schema %s %w: register or import it under the subject %s, or let all users of the topic read "+
		"its subject; then rebuild the table", id, errUnknown, c.subject())
}

// subjectOfID returns the subject by which an id resolves. It fails if the id may mean another schema in the records
// of a mirror.
func (c *Converter) subjectOfID(state *catalog.State, id serde.ID) (string, error) {
	if id.IsGUID {
		return "", nil
	}
	return c.cfg.Origin.ResolveID(state, c.subject(), id.Number)
}

// catchUp makes sure that the registry has the schemas of all pending records.
func (c *Converter) catchUp(ctx context.Context) error {
	if !c.flushing {
		return errPending
	}
	if !c.caughtUp {
		if err := c.cfg.Registry.CatchUp(ctx); err != nil {
			return fmt.Errorf("reading the schema registry: %w", err)
		}
		c.caughtUp = true
		maps.DeleteFunc(c.schemas, func(_ serde.ID, s *registered) bool { return s.only != nil }) // may have grown
	}
	return nil
}

// lookUp adds a schema to the cache if the broker knows it under a subject that the topic may use.
func (c *Converter) lookUp(ctx context.Context, id serde.ID) error {
	state := c.cfg.Registry.State()
	subject := state.ResolveAlias(c.subject())
	if _, own := state.Uses(subject, id.Number); !own && !id.IsGUID {
		// The subject may just have got this id in another context, where it means another schema.
		if err := c.catchUp(ctx); err != nil {
			return err
		}
		state = c.cfg.Registry.State()
	}
	hint, refusal := c.subjectOfID(state, id)
	if refusal != nil {
		return nil // whyUnknown puts it into the row
	}
	versions := state.ByID(id.Number, hint, catalog.Permanent)
	if id.IsGUID {
		versions = state.ByGUID(id.String(), catalog.Permanent)
	}

	s, err := c.firstPermitted(ctx, state, subject, versions)
	if err != nil || s.Schema == nil {
		return err
	}
	s.parsed, s.invalid = c.cfg.Registry.ParsedSchema(ctx, s.Schema)
	if catalog.IsTransient(s.invalid) {
		return fmt.Errorf("parsing schema %s: %w", id, s.invalid)
	}
	source, _ := state.Source(s.Schema) // its error is s.invalid
	s.decoders, s.bytes = map[string]*decoder{}, parsers.ParsedMemory(source, s.parsed)
	c.cache(id, s, s.bytes)
	return nil
}

// firstPermitted returns the schema of the first of versions that the topic may use, unparsed. subject is the topic's
// own. Its Schema is nil if there is none.
func (c *Converter) firstPermitted(ctx context.Context, state *catalog.State, subject string,
	versions iter.Seq[catalog.Version]) (_ *registered, err error) {
	s := &registered{}
	for v := range versions {
		found := state.Schema(state.Entry(v).Key())
		_, name := catalog.Split(v.Subject)
		suffix, prefixed := strings.CutPrefix(name, c.cfg.Topic+"-")
		allowed := c.cfg.Readable == nil || v.Subject == subject || prefixed && (suffix == "value" || suffix == "key")
		if !allowed && found != nil {
			if allowed, err = c.disclose(ctx, state, v.Subject, found); err != nil {
				return nil, err
			}
		}
		if allowed {
			s.Schema, s.only = found, nil
			break
		} else if prefixed {
			s.Schema, s.only = found, append(s.only, suffix)
		}
	}
	return s, nil
}

// cache counts more bytes for s. If the cache is full, only s stays, without its decoders.
func (c *Converter) cache(id serde.ID, s *registered, bytes int64) {
	if c.cachedBytes += min(bytes, maxCachedBytes/2); c.cachedBytes > maxCachedBytes {
		clear(c.schemas)
		clear(c.embedded)
		clear(s.decoders)
		c.cachedBytes = min(s.bytes, maxCachedBytes/2) // a huge schema leaves room for its decoders
	}
	c.schemas[id] = s
}

// disclose reports whether the table may show a schema of another topic's subject. The table remembers those that it
// shows, so that a new user of the topic does not turn their records into bad rows.
func (c *Converter) disclose(ctx context.Context, state *catalog.State, subject string, s *catalog.Schema,
) (bool, error) {
	authorize := func(subject string) error {
		if !c.cfg.Readable(subject) {
			return errUnknown
		}
		return nil
	}
	_, err := state.AuthorizedSource(s, authorize)
	allowed, source := err == nil && c.cfg.Readable(subject), "guid:"+s.GUID
	err = c.evolve(ctx, func(t iceberg.Schema) iceberg.Schema {
		i := slices.IndexFunc(t.Fields, func(f iceberg.Field) bool { return f.ID == table.FieldSchemaID })
		if known := t.Fields[i].Sources; slices.Contains(known, source) {
			allowed = true
		} else if allowed && len(known) < maxDisclosed {
			t.ID, t.Fields = t.ID+1, slices.Clone(t.Fields)
			t.Fields[i].Sources = append(slices.Clip(known), source)
		}
		return t
	})
	return allowed, err
}

// decoderOf returns errUnknown for a message that the topic may not use.
func (c *Converter) decoderOf(ctx context.Context, s *registered, frame *serde.Frame) (v value, err error) {
	v = value{hasID: true, schemaID: s.ID, invalid: s.invalid}
	if v.invalid == nil {
		v.payload, c.message, v.invalid = s.payload(frame, c.message)
	}
	if v.invalid != nil {
		return v, nil
	}
	c.messageKey = serde.AppendFrame(c.messageKey[:0], serde.ID{}, s.Type, c.message)
	if v.decoder = s.decoders[string(c.messageKey)]; v.decoder != nil {
		return v, nil
	}
	if s.only != nil && !slices.Contains(s.only, s.parsed.Name(c.message)) {
		return v, errUnknown
	}
	former, err := c.formerNames(ctx, s.Schema)
	if err != nil {
		return v, err
	}
	v.decoder, err = c.bind(ctx, s.ID, func() (columns.Decoder, error) {
		d, err := formats[s.Type](s.parsed, c.message)
		if err == nil {
			former.Extend(d.Shape())
		}
		return d, err
	})
	if err == nil {
		c.cache(frame.ID, s, int64(decoderBytes+fieldBytes*len(v.decoder.binding)))
		s.decoders[string(c.messageKey)] = v.decoder
	}
	return v, err
}

func (s *registered) payload(frame *serde.Frame, scratch []int) (payload []byte, message []int, err error) {
	defer recoverTo(&err)
	payload, message, err = frame.Payload(s.Type, scratch)
	if p, ok := s.parsed.(interface{ ResolveMessage([]byte, []int) []int }); ok && len(message) > 1 {
		message = p.ResolveMessage(payload, message)
	}
	return payload, message, err
}

// formerNames collects the aliases in the topic's Avro schemas before s, which need not repeat them.
func (c *Converter) formerNames(ctx context.Context, s *catalog.Schema) (avrorow.FormerNames, error) {
	former, state := avrorow.FormerNames{}, c.cfg.Registry.State()
	if s.Type != schema.Avro {
		return former, nil
	}
	for _, v := range state.Versions(state.ResolveAlias(c.subject()), catalog.Filter{Deleted: true}) {
		earlier := state.Schema(state.Entry(v).Key())
		if earlier == nil || earlier.ID >= s.ID || !strings.Contains(earlier.Text, `"aliases"`) {
			continue
		}
		parsed, err := c.cfg.Registry.ParsedSchema(ctx, earlier)
		if catalog.IsTransient(err) {
			return nil, fmt.Errorf("parsing schema %d: %w", earlier.ID, err)
		} else if d, err := avrorow.New(parsed, nil); err == nil {
			former.Extend(d.Shape())
		}
	}
	return former, nil
}
