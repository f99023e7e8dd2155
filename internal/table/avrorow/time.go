package avrorow

import (
	"fmt"
	"time"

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
	var at time.Time
	switch {
	case err != nil:
		return err
	case rowvalue.Infinities[string(text)] != 0:
		c.SetLong(rowvalue.Infinities[string(text)])
	case at.UnmarshalText(text) != nil:
		return fmt.Errorf("%.40q is not an RFC 3339 timestamp", text)
	default:
		c.SetLong(at.UnixMicro())
	}
	return nil
}
