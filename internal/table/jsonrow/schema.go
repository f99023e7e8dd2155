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

// connectNumbers are keyed by a JSON type, and by the name that JsonConverter or a connect.type has for it.
var connectNumbers = map[[2]string]iceberg.Kind{
	{"integer", "int8"}: iceberg.Int, {"integer", "int16"}: iceberg.Int, {"integer", "int32"}: iceberg.Int,
	{"number", "float"}: iceberg.Float, {"number", "float32"}: iceberg.Float,
	{"number", "double"}: iceberg.Double, {"number", "float64"}: iceberg.Double,
}

// jsonTypes are keyed by the encodings of times.
var jsonTypes = map[string]string{"int": "integer", "long": "integer", "string": "string"}

// scalarOf returns no kind for other types. Connect puts its qualified names into titles; other titles are prose.
func scalarOf(o *jsonschema.Outline) (iceberg.Kind, encoding) {
	if t, ok := rowvalue.TimeTypes[o.Title]; ok && strings.Contains(o.Title, ".") && jsonTypes[t.Encoding] == o.Type {
		return t.Kind, encoding{time: &t}
	}
	if o.Title == rowvalue.ConnectDecimal && (o.Type == "number" || o.Type == "string") {
		return iceberg.Decimal, encoding{base64: true, decimal: true, scale: o.Scale}
	}
	if kind, ok := connectNumbers[[2]string{o.Type, o.ConnectType}]; ok {
		return kind, encoding{ieee: kind != iceberg.Int}
	}
	kind := cmp.Or(scalars[[2]string{o.Type, cmp.Or(o.Format, o.ConnectType)}], scalars[[2]string{o.Type}])
	return kind, encoding{base64: kind == iceberg.Binary}
}

type decoder struct {
	text      string
	shape     *columns.Shape
	restOf    *columns.Shape // see LimitRest
	encodings map[*columns.Shape]encoding
}

// New returns the decoder of a *jsonschema.Schema. Like Confluent's deserializer, it does not validate.
func New(s schema.Schema, _ []int) (columns.Decoder, error) {
	return newDecoder(s.Text(), s.(*jsonschema.Schema).Outline(columns.MaxDepth-1, maxFields)), nil
}

// LimitRest makes columns.Rest keep only the members of a top-level struct, as if they were at the top level. It must
// precede Plan, and does nothing to the decoders of other packages.
func LimitRest(d columns.Decoder, member *columns.Shape) {
	if own, ok := d.(*decoder); ok {
		own.restOf = member
	}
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
	case kind == "":
		s.Kind, s.JSON = iceberg.String, true
	case kind == iceberg.Decimal:
		s = rowvalue.ConnectDecimalShape(o.Precision, o.Scale)
		s.Name = o.Name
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
		r.restOf, r.restColumn = r.root, column(restShape)
	}
	if d.restOf != nil {
		r.restOf = r.root.members[d.restOf.Name]
	}
	return func(payload []byte) error {
		defer r.release()
		return r.read(payload)
	}
}

func (d *decoder) node(s *columns.Shape, column func(*columns.Shape) *datafile.Column) *node {
	n := &node{name: s.Name, column: column(s), kind: s.Kind, isJSON: s.JSON, encoding: d.encodings[s]}
	if n.decimal || s.Kind == iceberg.Float && !slices.Contains(n.column.Field.Sources, iceberg.FloatSource) {
		n.kind = n.column.Field.Kind // the column may be from before it had this shape
	}
	for _, child := range s.Fields {
		if child != restShape {
			n.add(d.node(child, column))
		}
	}
	return n
}
