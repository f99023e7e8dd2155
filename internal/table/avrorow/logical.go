package avrorow

import (
	"encoding/binary"
	"errors"
	"strconv"

	"github.com/google/uuid"

	"varve/internal/registry/avro"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/rowvalue"
)

// logical returns nil unless the type has a valid logical type, or one of Connect's or Debezium's names.
func (d *decoder) logical(t avro.Type) *node {
	if n := d.connectDecimal(t); n != nil {
		return n
	}
	if precision, scale := t.Decimal(); precision > 0 {
		return d.decimal(t, rowvalue.DecimalShape(precision, scale), scale)
	}
	if t.IsFixedUUID() {
		return d.newNode(iceberg.String, func(c *datafile.Column) error {
			v, err := d.in.Bytes(t)
			if err == nil {
				c.SetString(uuid.UUID(v).String())
			}
			return err
		})
	}
	for _, name := range []string{t.Property("logicalType"), t.Property("connect.name")} {
		switch {
		case rowvalue.TimeTypes[name].Encoding == t.Kind():
			return d.time(t, rowvalue.TimeTypes[name])
		case name == "big-decimal" && t.Kind() == "bytes":
			return d.bigDecimal(t)
		case name == rowvalue.VariableScaleDecimal && t.Kind() == "record" && t.Len() == 2:
			return d.variableScaleDecimal(t)
		}
	}
	return nil
}

// connectDecimal returns nil unless the type has the name and the parameters of Connect's Decimal.
func (d *decoder) connectDecimal(t avro.Type) *node {
	const unknownPrecision = 64 // which Confluent's converter gives the logical type
	if t.Property("connect.name") != rowvalue.ConnectDecimal || t.Kind() != "bytes" {
		return nil
	}
	precision, scale := t.Decimal()
	if precision == 0 {
		var err error
		if scale, err = strconv.Atoi(t.Property("connect.parameters", "scale")); err != nil {
			return nil
		}
	}
	if precision == 0 || precision == unknownPrecision {
		precision, _ = strconv.Atoi(t.Property("connect.parameters", "connect.decimal.precision"))
	}
	return d.decimal(t, rowvalue.ConnectDecimalShape(precision, scale), scale)
}

func (d *decoder) decimal(t avro.Type, shape *columns.Shape, scale int) *node {
	n := d.newNode(iceberg.Decimal, func(c *datafile.Column) error {
		unscaled, err := d.in.Bytes(t)
		if err != nil {
			return err
		}
		return d.budget.SetDecimal(c, unscaled, scale)
	})
	n.shape = shape
	return n
}

// bigDecimal reads bytes that contain the unscaled value as bytes, and then the scale.
func (d *decoder) bigDecimal(t avro.Type) *node {
	return d.newNode(iceberg.String, func(c *datafile.Column) error {
		data, err := d.in.Bytes(t)
		if err != nil {
			return err
		}
		if size, n := binary.Varint(data); n > 0 && size >= 0 && size < int64(len(data)-n) {
			unscaled, rest := data[n:][:size], data[n:][size:]
			if scale, n := binary.Varint(rest); n == len(rest) {
				return d.budget.SetDecimal(c, unscaled, int(scale))
			}
		}
		return errors.New("the big-decimal is malformed")
	})
}

func (d *decoder) variableScaleDecimal(t avro.Type) *node {
	_, _, scaleType := t.Field(0)
	_, _, valueType := t.Field(1)
	if scaleType.Kind() != "int" || valueType.Kind() != "bytes" {
		return nil
	}
	return d.newNode(iceberg.String, func(c *datafile.Column) error {
		scale, err := d.in.Integer(scaleType)
		if err != nil {
			return err
		}
		unscaled, err := d.in.Bytes(valueType)
		if err != nil {
			return err
		}
		return d.budget.SetDecimal(c, unscaled, int(scale))
	})
}
