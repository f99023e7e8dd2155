package jsonrow

import (
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

const (
	maxMembers = 200                   // that inference gives a struct, or the top level
	maxFields  = columns.MaxFields / 2 // of a JSON Schema, and of a table to which inference adds
)

var (
	restShape = &columns.Shape{Name: columns.Rest, Reserved: true, Kind: iceberg.String}
	onlyRest  = &columns.Shape{Kind: iceberg.Struct, Fields: []*columns.Shape{restShape}}
)

// Inference is the columns.Decoder of objects without a schema. It fills whatever columns have their members' names.
// A Sample proposes more.
type Inference struct {
	Writer   *datafile.Writer // must be set before Plan
	reader   reader
	declared map[int]encoding // by field id
}

// Declare gives columns the types of a JSON Schema, which no Sample widens. It must precede Plan. It returns false
// unless d is from New.
func (i *Inference) Declare(d columns.Decoder, binding columns.Binding) bool {
	own, ok := d.(*decoder)
	if ok && i.declared == nil {
		i.declared = map[int]encoding{}
		for shape, id := range binding {
			i.declared[id] = own.encodings[shape]
		}
	}
	return ok
}

// Shape implements columns.Decoder.
func (*Inference) Shape() *columns.Shape { return onlyRest }

// Plan implements columns.Decoder.
func (i *Inference) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	i.reader.root, i.reader.restColumn = &node{kind: iceberg.Struct}, column(restShape)
	i.reader.restOf = i.reader.root
	i.addColumns(i.reader.root, i.Writer.Columns())
	return i.reader.read
}

// WantsColumns reports whether a Sample with the last payload may propose or widen a column.
func (i *Inference) WantsColumns() bool { return i.reader.wantsColumns }

func (i *Inference) addColumns(n *node, children []*datafile.Column) {
	for _, c := range children {
		if name, ok := c.Field.SourceName(); ok || n.kind != iceberg.Struct {
			child := &node{name: name, column: c, kind: c.Field.Kind, isJSON: c.Field.IsJSON()}
			child.encoding, child.declared = i.declared[c.Field.ID]
			i.addColumns(child, c.Children)
			n.add(child)
		}
	}
}
