package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/table/columns"
)

const (
	maxCachedFields = 20_000 // of all decoders
	decoderFields   = 10     // what a decoder counts for besides its fields
	maxLikelyID     = 10_000_000
)

// errUnknown does not tell whether another subject has the schema.
var errUnknown = errors.New("is not registered for this topic")

// registered is a schema that the topic may use.
type registered struct {
	*catalog.Schema
	parsed   schema.Schema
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
	if c.cachedFields > maxCachedFields {
		clear(c.schemas)
		c.cachedFields = 0
	}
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
		if c.flushing && c.caughtUp {
			return value{hasID: !id.IsGUID, schemaID: id.Number, invalid: fmt.Errorf(
				"schema %s %w: register or import it under the subject %s, then rebuild the table",
				id, errUnknown, c.subject())}, nil
		}
		if err := c.catchUp(ctx); err != nil {
			return value{}, err
		}
	}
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
	versions := state.ByID(id.Number, subject, catalog.Permanent)
	if id.IsGUID {
		versions = state.ByGUID(id.String(), catalog.Permanent)
	}

	s := &registered{}
	for v := range versions {
		_, name := catalog.Split(v.Subject)
		suffix, prefixed := strings.CutPrefix(name, c.cfg.Topic+"-")
		if c.cfg.AnySubject || v.Subject == subject || name == c.cfg.Topic ||
			prefixed && (suffix == "value" || suffix == "key") {
			s.Schema, s.only = state.Schema(state.Entry(v).Key()), nil
			break
		} else if prefixed || c.cfg.RecordNames {
			s.Schema, s.only = state.Schema(state.Entry(v).Key()), append(s.only, suffix)
		}
	}
	if s.Schema == nil {
		return nil
	}
	s.parsed, s.invalid = c.cfg.Registry.ParsedSchema(ctx, s.Schema)
	if code := catalog.CodeOf(s.invalid); s.invalid != nil && (code == 0 || code == catalog.Timeout) {
		return fmt.Errorf("parsing schema %s: %w", id, s.invalid)
	}
	s.decoders, c.schemas[id] = map[string]*decoder{}, s
	c.cachedFields += decoderFields
	return nil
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
	v.decoder, err = c.bind(ctx, s.ID, func() (columns.Decoder, error) { return formats[s.Type](s.parsed, c.message) })
	if err == nil {
		s.decoders[string(c.messageKey)] = v.decoder
		c.cachedFields += decoderFields + len(v.decoder.binding)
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
