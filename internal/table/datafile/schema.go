package datafile

import (
	"fmt"
	"math/big"
	"slices"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table/iceberg"
)

// maxDepth keeps levels within a byte.
const maxDepth = 127

// A tree buffers rows by column. Its root is like a list of the rows.
type tree struct {
	Column
	byID     map[int]*Column
	leaves   []*Column
	names    [][]string // Parquet's path of each leaf
	elements []format.SchemaElement
	invalid  error // why Parquet cannot hold the fields
}

func newTree(fields []iceberg.Field) *tree {
	t := &tree{Column: Column{Field: iceberg.Field{Fields: fields}, size: new(int), repeated: true},
		byID: map[int]*Column{}}
	t.elements = []format.SchemaElement{{Name: "table", NumChildren: thrift.New(int32(len(fields)))}}
	t.addChildren(&t.Column, 0, nil)
	return t
}

func (t *tree) addChildren(parent *Column, def byte, parentNames []string) {
	for i, f := range parent.Field.Fields {
		c := &Column{Field: f, slot: parent.slot, size: t.size, def: def, rep: parent.rep}
		c.path = append(slices.Clip(parent.path), c)
		parent.Children, t.byID[f.ID] = append(parent.Children, c), c
		if parent.repeated {
			c.slot = &parent.next
		}
		e := schemaElement(f)
		if f.Required || parent.Field.Kind == iceberg.Map && i == 0 {
			e.RepetitionType.Set(format.Required)
			parent.required = append(parent.required, c)
		} else {
			e.RepetitionType.Set(format.Optional)
			c.def++
		}
		if e.Type.Valid != (len(f.Fields) == 0) || len(c.path) > maxDepth {
			t.invalid = fmt.Errorf("field %q of kind %q has no form in Parquet", f.Name, f.Kind)
		}
		t.elements = append(t.elements, e)
		names := append(slices.Clip(parentNames), f.Name)
		switch f.Kind {
		case iceberg.Struct:
			t.addChildren(c, c.def, names)
		case iceberg.List, iceberg.Map:
			group := format.SchemaElement{Name: "list", RepetitionType: thrift.New(format.Repeated),
				NumChildren: thrift.New(int32(len(f.Fields)))}
			if f.Kind == iceberg.Map {
				group.Name = "key_value"
			}
			t.elements = append(t.elements, group)
			c.repeated, c.rep = true, c.rep+1
			t.addChildren(c, c.def+1, append(names, group.Name))
		default:
			t.leaves, t.names = append(t.leaves, c), append(t.names, names)
			if c.physical = physicalOf(&e); c.decimal {
				limit := maxDecimal(f.Precision)
				limit.FillBytes(c.max[:])
				limit.Sub(new(big.Int).Lsh(big.NewInt(1), 128), limit).FillBytes(c.min[:])
			}
		}
	}
}

// reset removes all rows. It keeps the buffers unless a large row, or one column after another, has grown them.
func (t *tree) reset() {
	held := 0
	for _, c := range t.byID {
		held += cap(c.data) + valueBytes*cap(c.values)
	}
	for _, c := range t.byID {
		if held > bufferBytes*3/2 {
			c.values, c.data = nil, nil
		}
		c.values, c.data, c.next = c.values[:0], c.data[:0], 0
	}
	t.next, *t.size = 0, 0
}

func maxDecimal(precision int) *big.Int {
	return new(big.Int).Sub(powerOfTen(precision), big.NewInt(1))
}

var physicalTypes = map[iceberg.Kind]format.Type{
	iceberg.Boolean: format.Boolean, iceberg.Float: format.Float, iceberg.Double: format.Double,
	iceberg.Int: format.Int32, iceberg.Date: format.Int32,
	iceberg.Long: format.Int64, iceberg.Timestamp: format.Int64, iceberg.Timestamptz: format.Int64,
	iceberg.String: format.ByteArray, iceberg.Binary: format.ByteArray,
}

// schemaElement maps a field as Appendix A of Iceberg's specification does.
func schemaElement(f iceberg.Field) format.SchemaElement {
	e := format.SchemaElement{Name: f.Name, FieldID: int32(f.ID)}
	e.Type.V, e.Type.Valid = physicalTypes[f.Kind]
	annotate := func(logical format.LogicalTypeValue, converted deprecated.ConvertedType) {
		e.LogicalType.Value, e.ConvertedType = logical, thrift.New(converted)
	}
	switch f.Kind {
	case iceberg.Struct:
		e.NumChildren.Set(int32(len(f.Fields)))
	case iceberg.List:
		e.NumChildren.Set(1)
		annotate(&format.ListType{}, deprecated.List)
	case iceberg.Map:
		e.NumChildren.Set(1)
		annotate(&format.MapType{}, deprecated.Map)
	case iceberg.String:
		annotate(&format.StringType{}, deprecated.UTF8)
	case iceberg.Date:
		annotate(&format.DateType{}, deprecated.Date)
	case iceberg.Timestamp, iceberg.Timestamptz:
		annotate(&format.TimestampType{IsAdjustedToUTC: f.Kind == iceberg.Timestamptz,
			Unit: format.TimeUnit{Value: &format.MicroSeconds{}}}, deprecated.TimestampMicros)
	case iceberg.Decimal:
		if f.Precision < 1 || f.Precision > 38 || f.Scale < 0 || f.Scale > f.Precision {
			break
		}
		e.Precision, e.Scale = thrift.New(int32(f.Precision)), thrift.New(int32(f.Scale))
		annotate(&format.DecimalType{Precision: e.Precision.V, Scale: e.Scale.V}, deprecated.Decimal)
		switch {
		case f.Precision <= 9:
			e.Type.Set(format.Int32)
		case f.Precision <= 18:
			e.Type.Set(format.Int64)
		default:
			e.Type.Set(format.FixedLenByteArray)
			e.TypeLength.Set(int32(maxDecimal(f.Precision).BitLen()/8 + 1))
		}
	}
	return e
}

// physical says how a leaf's values are stored.
type physical struct {
	typ           format.Type
	width         int // bytes of a value, or of the length before it
	text, decimal bool
}

func physicalOf(e *format.SchemaElement) physical {
	p := physical{typ: e.Type.V, width: 4, text: e.ConvertedType == thrift.New(deprecated.UTF8),
		decimal: e.Precision.Valid}
	switch p.typ {
	case format.Boolean:
		p.width = 1
	case format.Int64, format.Double:
		p.width = 8
	case format.FixedLenByteArray:
		p.width = int(e.TypeLength.V)
	}
	return p
}

func (p physical) isFloat() bool { return p.typ == format.Float || p.typ == format.Double }

// widensTo reports whether Iceberg lets a column change from p to q.
func (p physical) widensTo(q physical) bool {
	return p == q || p.decimal == q.decimal && p.width < q.width &&
		(p.decimal || p.typ == format.Int32 && q.typ == format.Int64 || p.isFloat() && q.isFloat())
}
