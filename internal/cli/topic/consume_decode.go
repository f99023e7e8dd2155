package topic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/base/where"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/cli/topic/lazyregistry"
	"varve/internal/cli/topic/recordjson"
	"varve/internal/config"
	"varve/internal/registry/serde"
)

const useRegistryFlag = "use-schema-registry"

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

// A recordDecoder decodes and filters the records of one command. Only examine is safe for concurrent use.
type recordDecoder struct {
	*ConsumeOptions
	registry *lazyregistry.Registry
	decoder  *serde.Decoder
	noted    map[serde.Field]bool

	unreadable      int    // how many values --where could not read or compare
	firstUnreadable string // where the first of them is
	hasOtherFormat  bool   // one of them is not JSON
}

func newRecordDecoder(c *ConsumeOptions, kafka *kgo.Client) *recordDecoder {
	registry := lazyregistry.New(&c.Flags, kafka)
	decoder := serde.NewDecoder(registry)
	decoder.Declarations = registry
	return &recordDecoder{ConsumeOptions: c, registry: registry, decoder: decoder, noted: map[serde.Field]bool{}}
}

// A verdict is what becomes of a record. It has no effect before it is reported.
type verdict struct {
	record     recordjson.Record // as it is printed
	wanted     bool              // by --key and --where
	unreadable bool              // by --where
	isNoJSON   bool              // that is why
	err        error             // ends the command

	keyNote, valueNote error // why the field is not decoded, if a person should know
}

// isSilent reports whether there is nothing to say about the record.
func (v *verdict) isSilent() bool {
	return !v.unreadable && v.err == nil && v.keyNote == nil && v.valueNote == nil
}

// prepare returns r as it is printed, or false if --key or --where leaves it out.
func (d *recordDecoder) prepare(ctx context.Context, r *kgo.Record) (out recordjson.Record, wanted bool, err error) {
	v := d.examine(ctx, r)
	d.report(&v)
	return v.record, v.wanted, v.err
}

// examine may replace the key and value of r.
func (d *recordDecoder) examine(ctx context.Context, r *kgo.Record) (v verdict) {
	v.record.Record = r
	key, value := &v.record.DecodedKey, &v.record.DecodedValue
	if d.key != nil || d.shows(serde.Key) {
		*key, v.keyNote, v.err = d.decode(ctx, r, serde.Key, d.key != nil && d.key.isJSON())
		if v.err != nil || d.key != nil && !d.hasWantedKey(ctx, r, key.JSON) {
			return v
		}
	}
	if d.where != nil || d.shows(serde.Value) {
		*value, v.valueNote, v.err = d.decode(ctx, r, serde.Value, d.where != nil)
		if v.err != nil {
			return v
		}
	}

	text := value.JSON
	if text == nil {
		text = r.Value
	}
	v.wanted, v.unreadable = d.where.Check(text)
	v.isNoJSON = v.unreadable && !where.IsJSON(text)
	if v.wanted {
		d.place(r, serde.Key, key)
		d.place(r, serde.Value, value)
	}
	return v
}

// report prints the notes of a verdict, and counts it. It is called in the order of the records.
func (d *recordDecoder) report(v *verdict) {
	r := v.record.Record
	d.note(r, serde.Key, v.keyNote)
	d.note(r, serde.Value, v.valueNote)
	if !v.unreadable {
		return
	}
	if d.unreadable == 0 {
		d.firstUnreadable = position(r)
	}
	d.unreadable++
	d.hasOtherFormat = d.hasOtherFormat || v.isNoJSON
}

// note tells why a field is not decoded, only for the first key and the first value.
func (d *recordDecoder) note(r *kgo.Record, field serde.Field, cause error) {
	if cause != nil && !d.noted[field] && d.decoding.notes != nil {
		d.noted[field] = true
		fmt.Fprintln(d.decoding.notes, "note:", textfmt.Printable(notDecoded(r, field, cause).Error()))
	}
}

// warnOfUnreadable says how many records --where may have missed.
func (d *recordDecoder) warnOfUnreadable() {
	if d.decoding.notes == nil {
		return
	}
	fmt.Fprintf(d.decoding.notes, "warning: --where left out %s that could not be read as JSON or compared, "+
		"the first at %s", textfmt.Count(d.unreadable, "value"), d.firstUnreadable)
	if d.hasOtherFormat && !d.noted[serde.Value] && !d.decoding.isOff() { // otherwise the cause is known
		fmt.Fprintf(d.decoding.notes, ". Avro and Protobuf without a schema id need the topic setting %s, and the "+
			"permission to read it", config.TableSubject)
	}
	fmt.Fprintln(d.decoding.notes)
}

func position(r *kgo.Record) string {
	return fmt.Sprintf("offset %d of %s-%d", r.Offset, r.Topic, r.Partition)
}

func notDecoded(r *kgo.Record, field serde.Field, cause error) error {
	return fmt.Errorf("the %s at %s is not decoded: %w", field, position(r), cause)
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

func (d *recordDecoder) place(r *kgo.Record, field serde.Field, decoded *recordjson.Field) {
	switch {
	case !d.shows(field):
		*decoded = recordjson.Field{}
	case decoded.JSON != nil && d.replaces(field):
		field.Replace(r, decoded.JSON) // in place: a copy would have no delivery count
		decoded.JSON = nil
	}
}

// decode fails if the registry cannot be asked for an id and the output depends on it, as when the field is filtered.
// Of other failures it returns a note, if they are worth one.
func (d *recordDecoder) decode(ctx context.Context, r *kgo.Record, field serde.Field,
	filtered bool) (out recordjson.Field, note, err error) {
	if d.decoding.isOff() {
		return out, nil, nil
	}
	got, cause := d.decoder.Decode(ctx, r, field)
	if cause == nil {
		return recordjson.Field{JSON: got.JSON, Schema: got.Schema()}, nil, nil
	}
	if errors.Is(cause, serde.ErrNotFramed) {
		return out, nil, nil
	}
	if got.Declared {
		return recordjson.Field{Failure: cause.Error()}, cause, nil
	}

	asked := slices.Contains(d.decoding.fields, string(field))
	mayBeBinary := serde.IsPlain(cause) || errors.Is(cause, connect.ErrNoRegistry)
	if lazyregistry.IsUnanswered(cause) && (asked || filtered && !mayBeBinary) {
		return out, nil, notDecoded(r, field, cause)
	}
	if asked || filtered || !mayBeBinary || d.Printed.terminal {
		note = cause
	}
	if asked || !mayBeBinary {
		out.Failure = cause.Error()
	}
	return out, note, nil
}
