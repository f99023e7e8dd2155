package datafile

import (
	"bytes"
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"varve/internal/table"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/iceberg"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func schemaWith(fields ...iceberg.Field) iceberg.Schema {
	return iceberg.Schema{Fields: append(table.BaseSchema().Fields, fields...)}
}

// write returns a file whose rows have their number as offset.
func write(t testing.TB, schema iceberg.Schema, rows int, set func(w *Writer, row int)) []byte {
	t.Helper()
	var file bytes.Buffer
	w := NewWriter(&file, schema)
	for row := range rows {
		set(w, row)
		w.Column(table.FieldOffset).SetLong(int64(row))
		if err := w.EndRow(); err != nil {
			t.Fatal(err)
		}
	}
	check(t, w.Close())
	return file.Bytes()
}

func sourcesOf(files ...[]byte) (sources []Source) {
	for _, f := range files {
		sources = append(sources, Source{int64(len(f)), func() (io.ReaderAt, error) { return bytes.NewReader(f), nil }})
	}
	return sources
}

func rewrite(t testing.TB, schema iceberg.Schema, keep KeyFunc, files ...[]byte) []byte {
	t.Helper()
	var file bytes.Buffer
	_, err := Rewrite(t.Context(), &file, schema, sourcesOf(files...), keep)
	check(t, err)
	return file.Bytes()
}

type generator struct {
	*rand.Rand
	lastID int
}

var kinds = []iceberg.Kind{iceberg.String, iceberg.Int, iceberg.Long, iceberg.Boolean, iceberg.Float, iceberg.Double,
	iceberg.Decimal, iceberg.Date, iceberg.Timestamp, iceberg.Timestamptz, iceberg.Binary}

func (g *generator) field(name string, depth int) iceberg.Field {
	g.lastID++
	f := iceberg.Field{ID: g.lastID, Name: name, Kind: kinds[g.IntN(len(kinds))]}
	if name == "" {
		f.Name = []string{"z", "a.b", "ü \"x\",", "list"}[g.IntN(4)] + fmt.Sprint(f.ID)
	}
	switch n := g.IntN(5); {
	case name == "key":
		f.Kind, f.Required = kinds[g.IntN(4)], true
	case depth > 0 && n == 0:
		f.Kind, f.Fields = iceberg.Struct, []iceberg.Field{g.field("", depth-1), g.field("", depth-1)}
	case depth > 0 && n == 1:
		f.Kind, f.Fields = iceberg.List, []iceberg.Field{g.field("element", depth-1)}
	case depth > 0 && n == 2:
		f.Kind, f.Fields = iceberg.Map, []iceberg.Field{g.field("key", 0), g.field("value", depth-1)}
	case f.Kind == iceberg.Decimal:
		f.Precision = 1 + g.IntN(38)
	}
	return f
}

// evolve adds, renames, reorders and widens.
func (g *generator) evolve(f iceberg.Field) iceberg.Field {
	f.Fields = slices.Clone(f.Fields)
	for i := range f.Fields {
		f.Fields[i] = g.evolve(f.Fields[i])
	}
	switch f.Kind {
	case iceberg.Int:
		f.Kind = iceberg.Long
	case iceberg.Float:
		f.Kind = iceberg.Double
	case iceberg.Decimal:
		f.Precision += g.IntN(39 - f.Precision)
	case iceberg.Struct:
		f.Fields[0].Name += "'"
		f.Fields = append(f.Fields, g.field("", 1))
		slices.Reverse(f.Fields)
	}
	return f
}

// set gives c a random value, and returns it in a form for expect.
func (g *generator) set(c *Column) any {
	if g.IntN(8) == 0 && g.set(c) != nil && g.IntN(2) == 0 {
		c.SetNull()
	}
	if !c.IsSet() && g.IntN(5) == 0 {
		return nil
	}
	n := int64(g.Uint64()) >> (c.Field.ID % 2 * 61) // half the columns get a dictionary
	switch c.Field.Kind {
	case iceberg.Struct:
		members := map[int]any{}
		c.Begin()
		defer c.End()
		for _, i := range g.Perm(len(c.Children)) {
			members[c.Children[i].Field.ID] = g.set(c.Children[i])
		}
		return members
	case iceberg.List, iceberg.Map:
		var elements [][2]any
		c.Begin()
		defer c.End()
		for range g.IntN(4) {
			var e [2]any
			for _, i := range g.Perm(len(c.Children)) {
				e[i] = g.set(c.Children[i])
			}
			elements = append(elements, e)
			c.Next()
		}
		return elements
	case iceberg.Boolean:
		c.SetBool(n < 0)
		return n < 0
	case iceberg.Int, iceberg.Date:
		c.SetInt(int32(n % 1e5))
		return int32(n % 1e5)
	case iceberg.Float, iceberg.Double:
		c.SetFloat(float32(n))
		return float32(n)
	case iceberg.String:
		s := strings.Repeat(fmt.Sprint("é\xff", n), int(n&3))
		c.SetString(s)
		return strings.ToValidUTF8(s, "\uFFFD")
	case iceberg.Binary:
		b := bytes.Repeat([]byte{byte(n)}, int(n&31))
		c.SetBytes(b)
		return b
	case iceberg.Decimal:
		d := big.NewInt(n)
		d.Rem(d.Lsh(d, 70), maxDecimal(c.Field.Precision))
		c.SetDecimal(twosComplement(d))
		return d.String()
	}
	c.SetLong(n % 1e15)
	return n % 1e15
}

func twosComplement(n *big.Int) []byte {
	return new(big.Int).Mod(n, new(big.Int).Lsh(big.NewInt(1), 160)).FillBytes(make([]byte, 20))
}

// expect returns what datafiletest should read for v as f.
func expect(f iceberg.Field, v any) any {
	members, list := map[string]any{}, []any{}
	switch v := v.(type) {
	case map[int]any:
		for _, m := range f.Fields {
			members[m.Name] = expect(m, v[m.ID])
		}
		return members
	case [][2]any:
		for _, e := range v {
			if list = append(list, expect(f.Fields[0], e[0])); f.Kind == iceberg.Map && e[0] != nil {
				members[fmt.Sprint(e[0])] = expect(f.Fields[1], e[1])
			}
		}
		if f.Kind == iceberg.Map {
			return members
		}
		return list
	case int32:
		if f.Kind == iceberg.Long {
			return int64(v)
		}
	case float32:
		if f.Kind == iceberg.Double {
			return float64(v)
		}
	}
	return v
}

func compareRows(t *testing.T, file []byte, f iceberg.Field, values []any) {
	t.Helper()
	rows := datafiletest.Rows(t, file)
	if len(rows) != len(values) {
		t.Fatalf("%d rows, want %d", len(rows), len(values))
	}
	for i, row := range rows {
		if want := expect(f, values[i]); !reflect.DeepEqual(row[f.Name], want) {
			t.Fatalf("row %d:\n got %#v\nwant %#v", i, row[f.Name], want)
		}
	}
}

func FuzzRandomSchemas(f *testing.F) {
	for seed := range uint64(60) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		g := &generator{rand.New(rand.NewPCG(seed, 0)), 100}
		field := g.field("v", 5)
		for field.Fields == nil {
			field = g.field("v", 5)
		}
		var files [][]byte
		var all, kept []any
		keep := func(_ int32, offset int64, _ []byte) bool { return offset%7 > 1 }
		for range 2 {
			var values []any
			rows := g.IntN(100)
			if seed%20 == 0 {
				rows = 1500 // enough for the leap in time to cut a row group
			}
			file := write(t, schemaWith(field), rows, func(w *Writer, row int) {
				c := w.Column(field.ID)
				if g.IntN(5) == 0 {
					c.Begin()
					g.set(c.Children[0])
					if w.Rollback(); w.RowBytes() != 0 {
						t.Fatalf("%d bytes after a rollback", w.RowBytes())
					}
				}
				w.Column(table.FieldTimestamp).SetLong(int64(row/1000) * 1e13)
				if values = append(values, g.set(c)); keep(0, int64(row), nil) {
					kept = append(kept, values[row])
				}
			})
			compareRows(t, file, field, values)
			files, all, field = append(files, file), append(all, values...), g.evolve(field)
		}
		compareRows(t, rewrite(t, schemaWith(field), nil, files...), field, all)
		compareRows(t, rewrite(t, schemaWith(field), keep, files...), field, kept)
	})
}
