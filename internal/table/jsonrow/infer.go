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
	Writer *datafile.Writer // must be set before Plan
	reader reader
}

// Shape implements columns.Decoder.
func (*Inference) Shape() *columns.Shape { return onlyRest }

// Plan implements columns.Decoder.
func (i *Inference) Plan(column func(*columns.Shape) *datafile.Column) columns.Plan {
	i.reader.root, i.reader.restColumn = &node{kind: iceberg.Struct}, column(restShape)
	i.reader.root.addColumns(i.Writer.Columns())
	return i.reader.read
}

// WantsColumns reports whether a Sample with the last payload may propose a column.
func (i *Inference) WantsColumns() bool { return i.reader.wantsColumns }

func (n *node) addColumns(children []*datafile.Column) {
	for _, c := range children {
		if name, ok := columns.SourceName(&c.Field); ok || n.kind != iceberg.Struct {
			child := &node{name: name, column: c, kind: c.Field.Kind, isJSON: columns.IsJSON(&c.Field)}
			child.addColumns(c.Children)
			n.add(child)
		}
	}
}
