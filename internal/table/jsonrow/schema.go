package jsonrow

import (
	"cmp"
	"slices"
	"strings"

	"varve/internal/registry/jsonschema"
	"varve/internal/registry/schema"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/internal/table/rowvalue"
)

const orderedBytes = 64 << 10 // of a schema's text, in which the order of its properties is looked up

// scalars are keyed by a JSON type, and by a format, a connect.type or nothing.
var scalars = map[[2]string]iceberg.Kind{
	{"boolean"}: iceberg.Boolean, {"integer"}: iceberg.Long, {"number"}: iceberg.Double, {"string"}: iceberg.String,
	{"string", "date-time"}: iceberg.Timestamptz, {"string", "date"}: iceberg.Date, {"string", "bytes"}: iceberg.Binary,
}

// jsonTypes are keyed by the encodings of times.
var jsonTypes = map[string]string{"int": "integer", "long": "integer", "string": "string"}

// scalarOf returns no kind for other types. Connect puts its qualified names into titles; other titles are prose.
func scalarOf(o *jsonschema.Outline) (iceberg.Kind, encoding) {
	if t, ok := rowvalue.TimeTypes[o.Title]; ok && strings.Contains(o.Title, ".") && jsonTypes[t.Encoding] == o.Type {
		return t.Kind, encoding{time: &t}
	}
	if o.Title == rowvalue.ConnectDecimal && (o.Type == "number" || o.Type == "string") {
		return iceberg.Decimal, encoding{base64: true}
	}
	kind := cmp.Or(scalars[[2]string{o.Type, cmp.Or(o.Format, o.ConnectType)}], scalars[[2]string{o.Type}])
	return kind, encoding{base64: kind == iceberg.Binary}
}

type decoder struct {
	text      string
	shape     *columns.Shape
	encodings map[*columns.Shape]encoding
}

// New returns the decoder of a *jsonschema.Schema. Like Confluent's deserializer, it does not validate.
func New(s schema.Schema, _ []int) (columns.Decoder, error) {
	return newDecoder(s.Text(), s.(*jsonschema.Schema).Outline(columns.MaxDepth-1, maxFields)), nil
}

func newDecoder(text string, o *jsonschema.Outline) *decoder {
	d := &decoder{text: text[:min(len(text), orderedBytes)], encodings: map[*columns.Shape]encoding{}}
	if d.shape = d.shapeOf(o); d.shape.Kind == iceberg.Struct {
		d.shape.Fields = slices.Insert(d.shape.Fields, 0, restShape)
	}
	return d
}

func (d *decoder) shapeOf(o *jsonschema.Outline) *columns.Shape {
	s := &columns.Shape{Name: o.Name}
	kind, encoded := scalarOf(o)
	switch {
	case o.Title == rowvalue.VariableScaleDecimal && o.Type == "":
		s.Kind, encoded.variableScale = iceberg.String, true
	case o.Properties != nil:
		s.Kind = iceberg.Struct
		for _, p := range d.inOrder(o.Properties) {
			s.Fields = append(s.Fields, d.shapeOf(p))
		}
	case o.Type == "array":
		s.Kind, s.Fields = iceberg.List, listOf(d.shapeOf(o.Element))
	case o.Type == "object" && o.Element.Type != "":
		s.Kind, s.Fields = iceberg.Map, []*columns.Shape{{Kind: iceberg.String}, d.shapeOf(o.Element)}
	case kind == "", kind == iceberg.Decimal && (min(o.Scale, o.Precision) < 0 ||
		max(o.Scale, o.Precision) > maxDigits):
		s.Kind, s.JSON = iceberg.String, true
	case kind == iceberg.Decimal:
		s.Kind, s.Precision, s.Scale = kind, max(cmp.Or(o.Precision, maxDigits), o.Scale), o.Scale
	default:
		s.Kind = kind
	}
	d.encodings[s] = encoded
	return s
}

// inOrder sorts properties by Connect's index, or by where their names first occur: parsing has lost their order.
func (d *decoder) inOrder(properties []*jsonschema.Outline) []*jsonschema.Outline {
	position := map[string]uint{}
	for _, p := range properties {
		position[p.Name] = uint(strings.Index(d.text, `"`+p.Name+`":{`)) // -1 sorts last
	}
	return slices.SortedStableFunc(slices.Values(properties), func(a, b *jsonschema.Outline) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(position[a.Name], position[b.Name]))
	})
}

func (d *decoder) Shape() *columns.Shape { return d.shape }

func (d *decoder) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	r := &reader{root: d.node(d.shape, column)}
	if d.shape.Kind == iceberg.Struct {
		r.restColumn = column(restShape)
	}
	return func(payload []byte) error {
		defer r.release()
		return r.read(payload)
	}
}

func (d *decoder) node(s *columns.Shape, column func(*columns.Shape) *datafile.Column) *node {
	n := &node{name: s.Name, column: column(s), kind: s.Kind, isJSON: s.JSON, encoding: d.encodings[s]}
	for _, child := range s.Fields {
		if child != restShape {
			n.add(d.node(child, column))
		}
	}
	return n
}
