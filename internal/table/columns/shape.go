// Package columns decides which columns of a table take the fields of records.
package columns

import (
	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
)

// The limits of a table. Decoders make JSON text of what lies deeper.
const (
	MaxFields = 2000 // nested ones included
	MaxDepth  = 16   // a top-level column has depth 1
)

// The columns that tables get when they first need them.
const (
	Value = "value" // a value that is no record
	Rest  = table.RestColumn
)

// A Shape is the column that a part of a record's schema wants. Shapes form a tree: no node occurs twice.
type Shape struct {
	Name string // ignored for the root and the parts of lists and maps
	// Message names the parent, if that is a Protobuf message or an Avro record. Within it, a field is identified by
	// its Protobuf Number, or by Aliases, its former names in Avro.
	Message string
	Number  int
	Aliases []string
	// Reserved marks a column of ours, such as Rest, which no field of a record shares.
	Reserved bool

	Kind             iceberg.Kind
	Precision, Scale int
	JSON             bool // a string of JSON text
	OrString         bool // a decimal whose decoder also writes to a string, if the table has that already
	Union            bool // a struct in which one member is set
	// Fields are the members of a struct, the element of a list, or the key and value of a map. Only the root may be
	// a struct without members.
	Fields []*Shape
}

// A Binding has the field id of each node of a Shape, except a root struct. No two nodes have the same. A field has
// its node's kind and scale, or is wider: long for int, double for float, or a greater precision. It may be a variant,
// or a string for OrString.
type Binding map[*Shape]int

// A Decoder reads the payloads of one schema, or of one Protobuf message. It is used by one goroutine.
type Decoder interface {
	// Shape always returns the same tree. The members of a root struct become top-level columns; any other root
	// becomes the column Value.
	Shape() *Shape
	// Plan prepares for one file, and ends the use of earlier plans. column returns nil for a root struct, which is
	// neither begun nor ended.
	Plan(column func(*Shape) *datafile.Column) Plan
}

// A Plan sets the current row's columns from a payload without framing, which it does not keep. After an error or a
// panic the caller rolls the row back, and calls the plan again for the next record.
type Plan func(payload []byte) error
