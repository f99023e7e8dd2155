package jsonrow

import (
	"slices"
	"strings"

	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
)

// Values of another class than their column's stay in columns.Rest, unless they are one in misfitShare of a sample.
// Since a sample may be a few records of a large table, it also takes minMisfits to change a column that exists.
const (
	misfitShare = 10
	minMisfits  = 100
)

// A class has the values that can share a column other than a string.
type class int

const (
	texts class = iota
	numbers
	times
	booleans
	objects
	arrays
	classCount
)

// classes lacks binary, which takes all values like a string.
var classes = map[iceberg.Kind]class{
	iceberg.Int: numbers, iceberg.Long: numbers, iceberg.Decimal: numbers, iceberg.Float: numbers,
	iceberg.Double: numbers, iceberg.Date: times, iceberg.Timestamp: times, iceberg.Timestamptz: times,
	iceberg.Boolean: booleans, iceberg.Struct: objects, iceberg.Map: objects, iceberg.List: arrays,
}

// narrowestFirst orders the kinds that are inferred for numbers, and those for times.
var narrowestFirst = []iceberg.Kind{iceberg.Long, iceberg.Decimal, iceberg.Double, iceberg.Date, iceberg.Timestamptz}

// An Origin is the place of a record in its topic.
type Origin struct {
	Partition int32
	Offset    int64
}

// A tally is the values of one class.
type tally struct {
	count  int
	kind   iceberg.Kind // that holds all
	origin Origin       // of the first that needs this kind
}

func (t *tally) add(kind iceberg.Kind, origin Origin) {
	if t.count == 0 || kind != t.kind && slices.Index(narrowestFirst, kind) > slices.Index(narrowestFirst, t.kind) {
		t.kind, t.origin = kind, origin
	}
	t.count++
}

func (t *tally) shape(name string) *columns.Shape {
	s := &columns.Shape{Name: name, Kind: t.kind}
	if t.kind == iceberg.Decimal {
		s.Precision = maxDigits
	}
	return s
}

// counts are the values at one path that are not null.
type counts struct {
	name   string
	values [classCount]tally
	blanks int // "", which often stands for a missing value of any type

	members []*counts // in order of appearance
	byName  map[string]*counts
	element *counts
}

func (c *counts) total() int {
	total := c.blanks
	for _, t := range c.values {
		total += t.count
	}
	return total
}

// nameIsData reports whether a member's name looks like an id, a date or an address.
func (c *counts) nameIsData() bool {
	return strings.IndexAny(c.name, "0123456789") == 0 || strings.Index(c.name, "@") > 0
}

// typed returns the values that tell a type, and their number.
func (c *counts) typed() (values [classCount]tally, total int) {
	values = c.values
	if !slices.ContainsFunc(c.members, func(m *counts) bool { return m.commonType() != nil }) {
		values[objects] = tally{}
	}
	if c.element == nil || c.element.commonType() == nil {
		values[arrays] = tally{}
	}
	for _, t := range values {
		total += t.count
	}
	return values, total
}

func mostFrequent(values [classCount]tally) tally {
	return slices.MaxFunc(values[:], func(a, b tally) int { return a.count - b.count })
}

// commonType returns the type of a new column, without its fields, or nil if no value tells one.
func (c *counts) commonType() *columns.Shape {
	values, total := c.typed()
	most := mostFrequent(values)
	switch misfits := total - most.count; {
	case total == 0 && c.blanks == 0:
		return nil
	case misfits < most.count && (misfits == 1 || misfits*misfitShare < total):
		return most.shape(c.name)
	}
	return &columns.Shape{Name: c.name, Kind: iceberg.String}
}

// widen returns the type that f needs for the values, and a record that needs it. It is nil if f is to stay.
func (c *counts) widen(f *iceberg.Field) (*columns.Shape, Origin) {
	class := classes[f.Kind]
	if class == texts {
		return nil, Origin{}
	}
	values, total := c.typed()
	own := values[class]
	if misfits := total - own.count; misfits >= minMisfits && misfits*misfitShare >= total {
		values[class] = tally{}
		return &columns.Shape{Name: c.name, Kind: iceberg.String}, mostFrequent(values).origin
	}
	if own.count == 0 || own.kind == f.Kind || class != numbers && class != times {
		return nil, Origin{}
	}
	wide := columns.CommonType(columns.TypeOf(f), own.shape(c.name))
	if wide.Kind == iceberg.String { // no decimal has enough digits
		return nil, Origin{}
	}
	wide.Name = c.name
	return wide, own.origin
}
