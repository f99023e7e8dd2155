package convert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/jsonrow"
	"varve/internal/table/rowvalue"
)

var (
	errNoKey = errors.New("the update or delete has no key, so the table keeps the earlier row: " +
		"give the source table a primary key, or set Debezium's message.key.columns")
	errNoRow = errors.New(`the change event has no row or document in "after": ` +
		"for MongoDB, set Debezium's capture.mode=change_streams_update_full")
)

// A change is what a change event does to its row.
type change byte

const (
	noChange change = iota // the record is no change event
	insertRow
	updateRow
	deleteRow
)

// parseChange returns an error for an event that is not about one whole row, such as a truncation.
func parseChange(op []byte, hasAfter bool) (change, error) {
	switch name := string(op); {
	case name == "d":
		return deleteRow, nil
	case name != "c" && name != "r" && name != "u":
		return noChange,
			fmt.Errorf("the table cannot apply Debezium's operation %.10q, and may differ from its source", op)
	case !hasAfter:
		return noChange, errNoRow
	case name == "u":
		return updateRow, nil
	}
	return insertRow, nil
}

// An envelope is the decoder of Debezium's change events whose columns are those of the changed row. If "after" is no
// struct, it has no columns, and is read by document.
type envelope struct {
	event          columns.Decoder
	row, op, after *columns.Shape
	// The rest of an event goes into columns that are never written.
	unused  iceberg.Schema
	binding columns.Binding

	// Of the last event:
	change change
	text   []byte // of a document
}

// unwrapEnvelope returns d itself unless it reads change events.
func unwrapEnvelope(d columns.Decoder) (_ columns.Decoder, err error) {
	var signs rowvalue.Envelope
	var reserved []*columns.Shape
	members := map[string]*columns.Shape{}
	for _, s := range d.Shape().Fields {
		if s.Reserved {
			reserved = append(reserved, s)
			continue
		}
		members[s.Name] = s
		signs.HasOthers = signs.HasOthers || !rowvalue.IsEnvelopeMember(s.Name)
	}
	if source := members["source"]; source != nil {
		signs.HasConnector = slices.ContainsFunc(source.Fields,
			func(s *columns.Shape) bool { return s.Name == "connector" })
	}
	op, after := members["op"], members["after"]
	if members["before"] == nil || op == nil || op.Kind != iceberg.String || after == nil || !signs.IsChangeEvent() {
		return d, nil
	}

	e := &envelope{event: d, row: &columns.Shape{Kind: iceberg.Struct}, op: op, after: after}
	if !e.hasDocuments() {
		e.row.Fields = slices.Concat(reserved, after.Fields)
		jsonrow.LimitRest(d, after)
	}
	e.unused, e.binding, err = columns.Merge(iceberg.Schema{}, d.Shape(), 0)
	return e, err
}

func (e *envelope) hasDocuments() bool { return e.after.Kind != iceberg.Struct }

func (e *envelope) Shape() *columns.Shape { return e.row }

func (e *envelope) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	unused := datafile.NewWriter(io.Discard, e.unused)
	plan := e.event.Plan(
		func(s *columns.Shape) *datafile.Column { return cmp.Or(column(s), unused.Column(e.binding[s])) })
	op, after := unused.Column(e.binding[e.op]), unused.Column(e.binding[e.after])
	return func(payload []byte) (err error) {
		defer unused.Rollback()
		if err := plan(payload); err != nil {
			return err
		}
		hasAfter := after.IsSet() && !e.hasDocuments()
		if after.IsSet() && (e.after.Kind == iceberg.String || e.after.Kind == iceberg.Binary) {
			hasAfter, e.text = true, slices.Clone(after.Bytes())
		}
		e.change, err = parseChange(op.Bytes(), hasAfter)
		return err
	}
}

// envelope returns nil unless the value is a change event that its decoder has yet to unwrap.
func (v *value) envelope() *envelope {
	if v.decoder == nil || v.decoder.invalid != nil {
		return nil
	}
	e, _ := v.decoder.Decoder.(*envelope)
	return e
}

// classify says how to read a record's value. In place of a change event with a document, that is the document.
func (c *Converter) classify(ctx context.Context, r *row) (value, error) {
	c.current = jsonrow.Origin{Partition: r.partition, Offset: r.offset}
	event, err := c.byFormat(ctx, r)
	e := event.envelope()
	if err != nil || e == nil || !e.hasDocuments() {
		return event, err
	}

	v := value{invalid: event.decoder.decodeWithoutColumns(event.payload)}
	if v.invalid == nil {
		text := e.text
		e.text = nil // an idle decoder keeps no record
		if e.after.JSON {
			text = jsonrow.Document(text)
		}
		v, err = c.document(ctx, e.change, text)
	}
	v.hasID, v.schemaID = event.hasID, event.schemaID
	return v, err
}

// decodeWithoutColumns is decode for a decoder that writes nothing to the table.
func (d *decoder) decodeWithoutColumns(payload []byte) (err error) {
	defer recoverTo(&err)
	if d.plan == nil {
		d.plan = d.Plan(func(*columns.Shape) *datafile.Column { return nil })
	}
	return d.plan(payload)
}

// document classifies the "after" of a change event that has no schema for it.
func (c *Converter) document(ctx context.Context, change change, after []byte) (v value, err error) {
	if change != deleteRow {
		v, err = c.schemaless(ctx, after)
	}
	v.change = change
	return v, err
}

// checkRow completes a value of a latest-value table, whose columns are set in w. It takes back what is not known to
// be the row of its key.
func (v *value) checkRow(w *datafile.Writer, hasKey bool) {
	if e := v.envelope(); e != nil {
		v.change = e.change
	}
	switch {
	case v.invalid != nil:
	case !hasKey && (v.change == updateRow || v.change == deleteRow):
		w.Rollback()
		v.invalid = errNoKey
	case v.change == deleteRow:
		v.deleted = true
	case v.decoder != nil:
		v.incomplete = clearPlaceholders(w)
	}
}
