package convert

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/jsonrow"
)

// A decoder has columns in the table, or the reason why all its records are bad rows.
type decoder struct {
	columns.Decoder
	binding columns.Binding
	invalid error
	checked int // the id of the last schema in which it has looked for variants

	plan   columns.Plan
	writer *datafile.Writer // of plan
}

func (d *decoder) decode(w *datafile.Writer, payload []byte) (err error) {
	if d.invalid != nil {
		return d.invalid
	}
	defer recoverTo(&err)
	if d.writer != w {
		d.plan = d.Plan(func(s *columns.Shape) *datafile.Column { return w.Column(d.binding[s]) })
		d.writer = w
	}
	return d.plan(payload)
}

// needsVariants reports whether d writes to variants of a schema. It says so only once for each.
func (d *decoder) needsVariants(s iceberg.Schema) bool {
	if d == nil || d.checked == s.ID {
		return false
	}
	d.checked = s.ID
	return !s.HasAll(maps.Values(d.binding))
}

// recoverTo keeps a record from stopping every broker that converts it.
func recoverTo(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the decoder failed, which is a bug in Varve: %v", cause)
	}
}

// bind creates a decoder and its columns.
func (c *Converter) bind(ctx context.Context, version int32, create func() (columns.Decoder, error)) (*decoder, error) {
	d := &decoder{}
	func() {
		defer recoverTo(&d.invalid)
		if d.Decoder, d.invalid = create(); d.invalid == nil && c.cfg.Latest {
			d.Decoder, d.invalid = unwrapEnvelope(d.Decoder)
		}
	}()
	if d.invalid != nil {
		return d, nil
	}
	if err := c.evolve(ctx, func(s iceberg.Schema) iceberg.Schema {
		s, d.binding, d.invalid = c.merge(s, d.Shape(), version)
		return s
	}); err != nil {
		return nil, err
	}
	return d, nil
}

func (c *Converter) merge(s iceberg.Schema, root *columns.Shape, version int32) (iceberg.Schema, columns.Binding,
	error) {
	if c.cfg.Split {
		return columns.MergeSplit(s, root, version)
	}
	return columns.Merge(s, root, version)
}

// infer adds and widens the columns that a sample wants.
func (c *Converter) infer(ctx context.Context, sample *jsonrow.Sample) error {
	if c.inferred == nil {
		return nil
	}
	defer func() { c.causes = nil }()
	return c.evolve(ctx, func(s iceberg.Schema) iceberg.Schema {
		s, _, _ = c.merge(s, sample.Shape(s, &c.inference), 0) // in a full table, the members go to columns.Rest
		c.causes = sample.Causes
		return s
	})
}

// evolve asks the store only if the known schema does not suffice.
func (c *Converter) evolve(ctx context.Context, change func(iceberg.Schema) iceberg.Schema) (err error) {
	if change(c.cfg.Schema).ID == c.cfg.Schema.ID {
		return ctx.Err()
	}
	if !c.flushing {
		return errPending
	}
	var before iceberg.Schema
	c.cfg.Schema, err = c.cfg.Evolve(ctx, func(s iceberg.Schema) (iceberg.Schema, error) {
		before = s
		return change(s), nil
	})
	// A widening that replaces a field fences its own converter.
	if c.cfg.Logger != nil && (err == nil || errors.Is(err, table.ErrFenced)) {
		c.logWidening("", before.Fields, c.cfg.Schema.Fields)
	}
	return err
}

// text is the decoder of text without a schema.
type text struct{ shape columns.Shape }

func newText() (columns.Decoder, error) { return &text{columns.Shape{Kind: iceberg.String}}, nil }

func (t *text) Shape() *columns.Shape { return &t.shape }

func (t *text) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	c := column(&t.shape)
	return func(payload []byte) error {
		c.SetBytes(payload)
		return nil
	}
}
