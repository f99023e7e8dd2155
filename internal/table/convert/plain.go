package convert

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/table/columns"
	"varve/internal/table/jsonrow"
)

// embeddedVersion is that of Connect's schemas. With 0, their names would count as inferred.
const embeddedVersion = 1

// plain classifies a value without a schema id: by the schema in it, by the topic's, by inference, or as text.
func (c *Converter) plain(ctx context.Context, data []byte) (v value, err error) {
	if c.cfg.Latest || c.cfg.Infer && !c.cfg.Legacy {
		switch embedded, payload := c.unwrapper.Connect(data); {
		case c.cfg.Latest && string(payload) == "null":
			return value{deleted: true}, nil
		case string(embedded) == "null":
			data = payload
		case embedded != nil:
			if d, err := c.embeddedDecoder(ctx, embedded); d != nil || err != nil {
				return value{decoder: d, payload: payload}, err
			}
		}
	}
	if c.cfg.Subject != "" || c.infers(data) && !c.cfg.Legacy {
		// Inference adds the members that a JSON Schema does not declare.
		if v, err = c.byDeclaration(ctx, data); err != nil || v.invalid != nil ||
			v.decoder != nil && (!c.infers(data) || !c.inference.Declare(v.decoder.Decoder, v.decoder.binding)) {
			return v, err
		}
	}
	if c.cfg.Latest {
		if op, after := c.unwrapper.Debezium(data); op != nil {
			change, invalid := parseChange(op, after != nil)
			if invalid != nil {
				return value{invalid: invalid}, nil
			}
			return c.document(ctx, change, after)
		}
	}
	return c.schemaless(ctx, data)
}

// schemaless classifies a value by inference, or as text.
func (c *Converter) schemaless(ctx context.Context, data []byte) (v value, err error) {
	switch v.payload = data; {
	case c.infers(data):
		if c.inferred == nil {
			c.inferred, err = c.bind(ctx, 0, func() (columns.Decoder, error) { return &c.inference, nil })
		}
		v.decoder = c.inferred
	case isText(data):
		if c.text == nil {
			c.text, err = c.bind(ctx, 0, newText)
		}
		v.decoder = c.text
	}
	return v, err
}

func (c *Converter) infers(data []byte) bool { return c.cfg.Infer && jsonrow.IsObject(data) }

// embeddedDecoder returns nil unless text is a schema of Kafka Connect.
func (c *Converter) embeddedDecoder(ctx context.Context, text []byte) (*decoder, error) {
	if d := c.embedded[string(text)]; d != nil {
		return d, nil
	}
	parsed := jsonrow.NewConnect(text)
	if parsed == nil {
		return nil, nil
	}
	d, err := c.bind(ctx, embeddedVersion, func() (columns.Decoder, error) { return parsed, nil })
	if err != nil {
		return nil, err
	}
	if c.cachedBytes += int64(len(text) + decoderBytes + fieldBytes*len(d.binding)); c.cachedBytes > maxCachedBytes {
		clear(c.schemas)
		clear(c.embedded)
		c.cachedBytes = 0
	}
	c.embedded[string(text)] = d
	return d, nil
}

// byDeclaration returns the zero value if the topic declares no schema.
func (c *Converter) byDeclaration(ctx context.Context, data []byte) (v value, err error) {
	if c.declared == nil {
		c.declared, err = c.lookUpDeclared(ctx)
	}
	if err != nil || c.declared.IsEmpty() {
		return v, err
	}
	frame := c.declared.Frame(data)
	return c.framed(ctx, &frame)
}

func (c *Converter) lookUpDeclared(ctx context.Context) (*serde.DeclaredSchema, error) {
	if err := c.cfg.Registry.CatchUp(ctx); err != nil {
		return nil, fmt.Errorf("reading the schema registry: %w", err)
	}
	state := c.cfg.Registry.State()
	subject := catalog.Qualify(catalog.ContextOf(c.subject()), cmp.Or(c.cfg.Subject, c.subject()))
	found := &serde.DeclaredSchema{Declaration: serde.Declaration{Subject: subject, Message: c.cfg.Message}}
	for _, v := range slices.Backward(state.Versions(state.ResolveAlias(subject), catalog.Filter{})) {
		s := state.Schema(state.Entry(v).Key())
		if s == nil || c.cfg.Subject == "" && s.Type != schema.JSON {
			break
		}
		parsed, err := c.cfg.Registry.ParsedSchema(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("parsing the declared schema %d: %w", s.ID, err)
		}
		guid, _ := uuid.Parse(s.GUID) // an invalid one is unknown
		needsEarlier, err := found.Add(serde.ID{GUID: guid, IsGUID: true}, s.Type, parsed)
		if err != nil {
			return nil, err
		}
		if !needsEarlier {
			break
		}
	}
	if found.IsEmpty() && c.cfg.Subject != "" {
		return nil, found.ErrNoSchema()
	}
	return found, nil
}
