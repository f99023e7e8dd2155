package console

import (
	"context"
	"errors"
	"strconv"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/display"
	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

// newDecoder returns a decoder with the person's permissions, or nil without a registry.
func (v *visit) newDecoder() *serde.Decoder {
	if v.console.cfg.Registry == nil {
		return nil
	}
	d := serde.NewDecoder(serde.WithTopicContexts(v.console.cfg.Registry.Resolver(v.user()), v.client))
	d.Parse = v.console.cfg.Registry.ParseStored
	d.Declarations = declarations{v}
	return d
}

// declarations finds declared schemas with a person's permissions.
type declarations struct{ visit *visit }

// Declaration implements serde.Declarations.
func (d declarations) Declaration(ctx context.Context, topic string) (serde.Declaration, error) {
	if !d.visit.may(toDescribeConfigs, onTopic(topic)) { // asking would put a denial into the audit log for each page
		return serde.Declaration{}, nil
	}
	return serde.TopicDeclaration(ctx, d.visit.client, topic)
}

// Versions implements serde.Declarations.
func (d declarations) Versions(ctx context.Context, subject string) ([]int32, error) {
	return d.visit.console.cfg.Registry.Versions(ctx, d.visit.user(), subject, catalog.Filter{})
}

// Version implements serde.Declarations.
func (d declarations) Version(ctx context.Context, subject string, version int32) (int32, schema.Source, error) {
	registry, user := d.visit.console.cfg.Registry, d.visit.user()
	entry, err := registry.Version(ctx, user, subject, version, false)
	if err != nil {
		return 0, schema.Source{}, err
	}
	source, err := registry.Resolver(user).SchemaByGUID(ctx, entry.GUID)
	return entry.ID, source, err
}

// decode returns neither JSON nor an error for data without a schema.
func (v *visit) decode(r *kgo.Record, field serde.Field) (serde.Decoded, error) {
	if v.decoder == nil || v.ctx.Err() != nil {
		return serde.Decoded{}, v.ctx.Err()
	}
	decoded, err := v.decoder.Decode(v.ctx, r, field)
	if err == nil {
		return decoded, nil
	}
	decoded.JSON = nil
	if decoded.Declared {
		return decoded, err
	}

	// A small 64-bit integer begins like the id 0, and other binary data like an unknown large id or a guid.
	isBinary := decoded.ID == serde.ID{} || serde.IsPlain(err) && display.SchemaID(*field.Of(r)) == 0
	if errors.Is(err, serde.ErrNotFramed) || isBinary && len(serde.SchemaHeaders(r)) == 0 {
		return serde.Decoded{}, nil
	}
	return decoded, err
}

// decodedPayload returns up to limit bytes of a key or value. With raw, they are those stored, and else its JSON if
// it has a schema.
func (v *visit) decodedPayload(r *kgo.Record, field serde.Field, limit int, raw bool) payload {
	p := payloadOf(*field.Of(r), limit)
	decoded, err := v.decode(r, field)
	if err != nil {
		p.Failure = err.Error()
	} else if decoded.JSON != nil && !raw {
		p = payloadOf(decoded.JSON, limit)
		p.Size, p.Decoded = int64(len(*field.Of(r))), true
		p.Declared = decoded.Declared
	}
	if decoded.Type != "" {
		p.Schema = &schemaLink{decoded.ID.String(), decoded.Name, decoded.Type,
			link("schema", "id", decoded.ID, "topic", serde.SourceTopic(r), "field", field)}
	}
	return p
}

type schemaLink struct {
	ID, Name string
	Type     schema.Type
	Address  string
}

// An encoding is what the form for a new record says about the schema of its key or value.
type encoding struct {
	Schema  string // an id, a guid, or a subject for its latest version; empty: none
	Message string // of Protobuf; empty: the first
}

// encode replaces the JSON in a field of r by its encoding. Null stays null.
func (v *visit) encode(r *kgo.Record, field serde.Field, e encoding) error {
	if e.Schema == "" || *field.Of(r) == nil {
		return nil
	}
	entry, err := v.findSchema(e.Schema, r.Topic, field)
	if err != nil {
		return err
	}
	// Readers look the id up in the topic's context.
	if read, err := v.findSchema(strconv.Itoa(int(entry.ID)), r.Topic, field); err != nil {
		return err
	} else if read.GUID != entry.GUID {
		return badInput("In this topic's context, the id %d means another schema. Choose one of that context.",
			entry.ID)
	}
	source, err := v.console.cfg.Registry.Resolver(v.user()).SchemaByID(v.ctx, entry.ID, entry.Subject)
	if err != nil {
		return err
	}
	encoder, err := serde.NewEncoder(serde.ID{Number: entry.ID}, source, e.Message)
	if err != nil {
		return badInput("The %s cannot be encoded: %v.", field, err)
	}
	data, err := encoder.Encode(*field.Of(r))
	if err != nil {
		return badInput("The %s does not fit schema %d: %v.", field, entry.ID, err)
	}
	field.Replace(r, data)
	return nil
}

// findSchema looks up an id, a guid or a subject, in the context of a topic if there is one.
func (v *visit) findSchema(name, topic string, field serde.Field) (entry catalog.Entry, err error) {
	registry, hint := v.console.cfg.Registry, ""
	if registry == nil {
		return entry, errNoRegistry
	}
	if topic != "" {
		if hint, err = serde.TopicSubject(v.ctx, v.client, topic, field); err != nil {
			return entry, err
		}
	}
	if id, err := strconv.ParseInt(name, 10, 32); err == nil {
		return registry.SchemaByID(v.ctx, v.user(), int32(id), hint)
	}
	if guid, err := uuid.Parse(name); err == nil {
		return registry.SchemaByGUID(v.ctx, v.user(), guid.String())
	}
	return registry.Version(v.ctx, v.user(), catalog.Qualify(catalog.ContextOf(hint), name), catalog.Latest, false)
}

// decodeForEditing replaces a field of r by its JSON, and returns how to encode that again. A value of a declared
// schema keeps its bytes, because encoding would give it a schema id.
func (v *visit) decodeForEditing(r *kgo.Record, field serde.Field) (e encoding) {
	if decoded, _ := v.decode(r, field); decoded.JSON != nil && !decoded.Declared {
		field.Replace(r, decoded.JSON)
		if e.Schema = decoded.ID.String(); decoded.Type == schema.Protobuf {
			e.Message = decoded.Name
		}
	}
	return e
}
