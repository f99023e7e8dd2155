package avrorow

import (
	"fmt"

	"varve/internal/registry/avro"
	"varve/internal/table/datafile"
	"varve/internal/table/rowvalue"
)

func (d *decoder) time(t avro.Type, typ rowvalue.TimeType) *node {
	if typ.Encoding == "string" {
		return d.newNode(typ.Kind, d.readTimestampText)
	}
	return d.newNode(typ.Kind, func(c *datafile.Column) error {
		v, err := d.in.Integer(t)
		converted, ok := typ.Value(v)
		if !ok {
			return fmt.Errorf("the timestamp %d is out of range", v)
		}
		c.SetLong(converted)
		return err
	})
}

func (d *decoder) readTimestampText(c *datafile.Column) error {
	text, err := d.in.Text()
	if err != nil {
		return err
	}
	micros, _, ok := rowvalue.ParseTimestamp(text)
	if !ok {
		return fmt.Errorf("%.40q is not an RFC 3339 timestamp, or out of range", text)
	}
	c.SetLong(micros)
	return nil
}
