package convert

import (
	"cmp"
	"fmt"
	"io"

	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// An envelope is the decoder of Debezium's change events whose columns are those of the changed row.
type envelope struct {
	event   columns.Decoder
	row, op *columns.Shape
	// The rest of an event goes into columns that are never written.
	unused  iceberg.Schema
	binding columns.Binding
	deleted bool // by the last event
}

// unwrapEnvelope returns d itself unless it reads change events.
func unwrapEnvelope(d columns.Decoder) (_ columns.Decoder, err error) {
	members, row := map[string]*columns.Shape{}, &columns.Shape{Kind: iceberg.Struct}
	for _, s := range d.Shape().Fields {
		if members[s.Name] = s; s.Reserved {
			row.Fields = append(row.Fields, s)
		}
	}
	op, after := members["op"], members["after"]
	if members["before"] == nil || op == nil || op.Kind != iceberg.String || after == nil ||
		after.Kind != iceberg.Struct {
		return d, nil
	}
	row.Fields = append(row.Fields, after.Fields...)
	e := &envelope{event: d, row: row, op: op}
	e.unused, e.binding, err = columns.Merge(iceberg.Schema{}, d.Shape(), 0)
	return e, err
}

func (e *envelope) Shape() *columns.Shape { return e.row }

func (e *envelope) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	unused := datafile.NewWriter(io.Discard, e.unused)
	plan := e.event.Plan(
		func(s *columns.Shape) *datafile.Column { return cmp.Or(column(s), unused.Column(e.binding[s])) })
	return func(payload []byte) (err error) {
		defer unused.Rollback()
		if err = plan(payload); err == nil {
			e.deleted, err = effectOf(unused.Column(e.binding[e.op]).Bytes())
		}
		return err
	}
}

// effectOf returns an error for an operation that is not about one row, such as a truncation.
func effectOf(op []byte) (deleted bool, _ error) {
	switch string(op) {
	case "c", "r", "u", "d":
		return op[0] == 'd', nil
	}
	return false, fmt.Errorf("the table cannot apply Debezium's operation %.10q, and may differ from its source", op)
}
