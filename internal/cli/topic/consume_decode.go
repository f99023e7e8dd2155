package topic

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/registry/client"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
)

const (
	useRegistryFlag = "use-schema-registry"
	// lookupTimeout is well below the time for which a share group locks a record.
	lookupTimeout = 10 * time.Second
)

// decodeOptions say which keys and values are decoded.
type decodeOptions struct {
	fields []string  // of --use-schema-registry
	notes  io.Writer // nil: nobody reads them
}

func (o *decodeOptions) addFlag(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&o.fields, useRegistryFlag, nil,
		"print JSON in place of the encoded key, value or both; none: decode nothing")
	cmd.Flags().Lookup(useRegistryFlag).NoOptDefVal = "key,value"
}

func (o *decodeOptions) check() error {
	for _, name := range o.fields {
		if name != string(serde.Key) && name != string(serde.Value) && !o.isOff() {
			return fmt.Errorf("--%s=%s: take key, value, both with a comma, or none alone", useRegistryFlag, name)
		}
	}
	return nil
}

func (o *decodeOptions) isOff() bool { return len(o.fields) == 1 && o.fields[0] == "none" }

// A decodedField is zero if the field has no known schema.
type decodedField struct {
	json    json.RawMessage
	schema  *serde.SchemaInfo
	failure string
}

// A decodedRecord is a record with what decoding adds to it.
type decodedRecord struct {
	*kgo.Record
	key, value decodedField
}

// A recordDecoder decodes and filters the records of one command.
type recordDecoder struct {
	*ConsumeOptions
	registry *lazyRegistry
	decoder  *serde.Decoder
	noted    map[serde.Field]bool
}

func newRecordDecoder(c *ConsumeOptions, kafka *kgo.Client) *recordDecoder {
	registry := &lazyRegistry{flags: &c.Flags, kafka: kafka}
	return &recordDecoder{c, registry, serde.NewDecoder(registry), map[serde.Field]bool{}}
}

// prepare returns r as it is printed, or false if --key or --where leaves it out.
func (d *recordDecoder) prepare(ctx context.Context, r *kgo.Record) (out decodedRecord, wanted bool, err error) {
	out.Record = r
	if d.key != nil || d.shows(serde.Key) {
		out.key, err = d.decode(ctx, r, serde.Key, d.key != nil && d.key.isJSON())
		if err != nil || d.key != nil && !d.hasWantedKey(ctx, r, out.key.json) {
			return out, false, err
		}
	}
	if d.where != nil || d.shows(serde.Value) {
		out.value, err = d.decode(ctx, r, serde.Value, d.where != nil)
		value := out.value.json
		if value == nil {
			value = r.Value
		}
		if err != nil || !d.where.Match(value) {
			return out, false, err
		}
	}
	d.place(&out, serde.Key, &out.key)
	d.place(&out, serde.Value, &out.value)
	return out, true, nil
}

// replaces reports whether JSON is printed in place of the field's bytes. Unless asked, that is so only where no
// script can depend on the bytes.
func (d *recordDecoder) replaces(field serde.Field) bool {
	if p := d.Printed; d.decoding.fields == nil {
		return p.terminal && (p.format == output.FormatText || p.format == output.FormatWide)
	}
	return slices.Contains(d.decoding.fields, string(field))
}

func (d *recordDecoder) shows(field serde.Field) bool {
	if d.Printed.layout != nil {
		return d.replaces(field)
	}
	return field == serde.Key || !d.metaOnly
}

func (d *recordDecoder) place(r *decodedRecord, field serde.Field, decoded *decodedField) {
	switch {
	case !d.shows(field):
		*decoded = decodedField{}
	case decoded.json != nil && d.replaces(field):
		field.Replace(r.Record, decoded.json) // in place: a copy would have no delivery count
		decoded.json = nil
	}
}

// decode fails if the registry cannot be asked and the output depends on it, as when the field is filtered.
func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record, field serde.Field,
	filtered bool) (decodedField, error) {
	if d.decoding.isOff() {
		return decodedField{}, nil
	}
	got, err := d.decoder.Decode(ctx, r, field)
	if err == nil {
		return decodedField{json: got.JSON, schema: got.Schema()}, nil
	}
	if errors.Is(err, serde.ErrNotFramed) {
		return decodedField{}, nil
	}

	asked := slices.Contains(d.decoding.fields, string(field))
	mayBeBinary := serde.IsPlain(err) || errors.Is(err, connect.ErrNoRegistry)
	explain := func() error {
		return fmt.Errorf("the %s at offset %d of %s-%d is not decoded: %w", field, r.Offset, r.Topic, r.Partition, err)
	}
	if _, failed := errors.AsType[registryError](err); failed && (asked || filtered && !mayBeBinary) {
		return decodedField{}, explain()
	}
	if !d.noted[field] && d.decoding.notes != nil && (asked || filtered || !mayBeBinary || d.Printed.terminal) {
		d.noted[field] = true
		fmt.Fprintln(d.decoding.notes, "note:", textfmt.Printable(explain().Error()))
	}
	if mayBeBinary && !asked {
		return decodedField{}, nil
	}
	return decodedField{failure: err.Error()}, nil
}

// A registryError says that the registry gave no answer about a schema.
type registryError struct{ error }

// Unwrap returns the cause.
func (e registryError) Unwrap() error { return e.error }

// A lazyRegistry is a serde.Resolver that connects at the first record with a schema id.
type lazyRegistry struct {
	flags  *connect.Flags
	kafka  *kgo.Client
	client *client.Client
}

// SchemaByID implements serde.Resolver.
func (l *lazyRegistry) SchemaByID(ctx context.Context, id int32, subject string) (schema.Source, error) {
	return l.ask(ctx, func(ctx context.Context) (schema.Source, error) {
		return serde.WithTopicContexts(l.client, l.kafka).SchemaByID(ctx, id, subject)
	})
}

// SchemaByGUID implements serde.Resolver.
func (l *lazyRegistry) SchemaByGUID(ctx context.Context, guid string) (schema.Source, error) {
	return l.ask(ctx, func(ctx context.Context) (schema.Source, error) { return l.client.SchemaByGUID(ctx, guid) })
}

func (l *lazyRegistry) ask(ctx context.Context,
	request func(context.Context) (schema.Source, error)) (source schema.Source, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if l.client == nil {
		l.client, err = l.flags.Registry(ctx, l.kafka)
	}
	if err == nil {
		source, err = request(ctx)
	}
	if err != nil && !errors.Is(err, serde.ErrNotFound) {
		err = registryError{err}
	}
	return source, err
}

func (l *lazyRegistry) close() {
	if l.client != nil {
		l.client.Close()
	}
}
