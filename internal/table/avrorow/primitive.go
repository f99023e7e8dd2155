package avrorow

import (
	"errors"

	"varve/internal/registry/avro"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// primitive may set a column in spite of an error, after which the row is rolled back.
func (d *decoder) primitive(t avro.Type) *node {
	switch t.Kind() {
	case "boolean":
		return d.newNode(iceberg.Boolean, func(c *datafile.Column) error {
			v, err := d.in.Boolean()
			c.SetBool(v)
			return err
		})
	case "int", "long":
		return d.newNode(iceberg.Kind(t.Kind()), func(c *datafile.Column) error {
			v, err := d.in.Integer(t)
			c.SetLong(v)
			return err
		})
	case "float", "double":
		return d.newNode(iceberg.Kind(t.Kind()), func(c *datafile.Column) error {
			v, err := d.in.Float(t)
			c.SetDouble(v)
			return err
		})
	case "bytes", "fixed":
		return d.newNode(iceberg.Binary, func(c *datafile.Column) error {
			v, err := d.in.Bytes(t)
			c.SetBytes(v)
			return err
		})
	case "enum":
		return d.newNode(iceberg.String, func(c *datafile.Column) error {
			i, err := d.in.Index(t)
			if err != nil {
				return err
			}
			c.SetString(t.Symbols()[i])
			return d.budget.Spend(len(t.Symbols()[i]))
		})
	case "string":
		return d.text()
	}
	return d.newNode(iceberg.String, func(*datafile.Column) error { return nil }) // Iceberg has no type null
}

func (d *decoder) text() *node {
	return d.newNode(iceberg.String, func(c *datafile.Column) error {
		v, err := d.in.Text()
		if !c.SetBytes(v) {
			return errors.New("the string is not UTF-8")
		}
		return err
	})
}
