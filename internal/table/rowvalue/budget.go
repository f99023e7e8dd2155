// Package rowvalue has what the decoders of records share: limits, and the conversion of decimals and times.
package rowvalue

import (
	"errors"

	"varve/internal/table/columns"
	"varve/internal/table/datafile"
)

// A FieldCount limits a Shape. A schema that uses its types repeatedly has exponentially many fields.
type FieldCount int

// Reserve counts more fields, down to a depth, if they fit. It leaves room in the table for later schemas.
func (c *FieldCount) Reserve(fields, depth int) bool {
	if depth > columns.MaxDepth || int(*c)+fields > columns.MaxFields*3/4 {
		return false
	}
	*c += FieldCount(fields)
	return true
}

// ErrExpands is the error of a record that exceeds its Budget.
var ErrExpands = errors.New("the record is too large: it expands to too many values")

// A Budget is the bytes that a row may still take beyond its payload. The payload alone bounds neither memory nor time:
// items can be empty, and names come from the schema.
type Budget int

// NewBudget returns the budget of one record.
func NewBudget(payload []byte) Budget {
	return Budget(min(64<<10+4096*len(payload), 16<<20+valueBytes*len(payload), 64<<20))
}

// Spend returns ErrExpands if the bytes exceed the budget.
func (b *Budget) Spend(bytes int) error {
	if *b -= Budget(bytes); *b < 0 {
		return ErrExpands
	}
	return nil
}

// SetText sets a string that is not a part of the payload.
func (b *Budget) SetText(c *datafile.Column, text []byte) error {
	err := b.Spend(len(text))
	if err == nil {
		c.SetBytes(text)
	}
	return err
}

const valueBytes = 8

// ItemBytes returns the cost of one item of a list or map, whose nulls take time and levels too.
func ItemBytes(c *datafile.Column) (bytes int) {
	for _, child := range c.Children {
		bytes += valueBytes + ItemBytes(child)
	}
	return bytes
}
