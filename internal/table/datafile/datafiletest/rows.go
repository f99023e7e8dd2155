// Package datafiletest reads data files for tests, with parquet-go's reader, which package datafile does not use.
package datafiletest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/big"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// Rows returns the rows of a file by column name. Nulls are nil, structs and maps map[string]any (keys by fmt.Sprint),
// lists []any, dates int32, timestamps int64, binaries []byte, and decimals strings like "12.30".
func Rows(t testing.TB, file []byte) []map[string]any {
	t.Helper()
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	var leaves []*node
	root, _ := parse(f.Metadata().Schema, 0, 0, &leaves)
	var rows []map[string]any
	for _, g := range f.RowGroups() {
		for i, chunk := range g.ColumnChunks() {
			leaves[i].values = values(t, chunk)
		}
		for range g.NumRows() {
			rows = append(rows, root.read(t).(map[string]any))
		}
	}
	return rows
}

// Names returns the names of a file's fields by their ids.
func Names(t testing.TB, file []byte) map[int]string {
	t.Helper()
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	names := map[int]string{}
	for _, e := range f.Metadata().Schema {
		names[int(e.FieldID)] = e.Name
	}
	return names
}

func values(t testing.TB, chunk parquet.ColumnChunk) (all []parquet.Value) {
	r := parquet.NewColumnChunkValueReader(chunk)
	defer func() { _ = r.Close() }()
	for batch := make([]parquet.Value, 256); ; {
		n, err := r.ReadValues(batch)
		for _, v := range batch[:n] {
			all = append(all, v.Clone())
		}
		if errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

type node struct {
	format.SchemaElement
	def, rep         int
	children, leaves []*node
	values           []parquet.Value // of a leaf, unread
}

func parse(rest []format.SchemaElement, def, rep int, leaves *[]*node) (*node, []format.SchemaElement) {
	n, first := &node{SchemaElement: rest[0], def: def, rep: rep}, len(*leaves)
	if n.RepetitionType.V != format.Required {
		n.def++
	}
	if n.RepetitionType.V == format.Repeated {
		n.rep++
	}
	if n.Type.Valid {
		*leaves = append(*leaves, n)
	}
	n.children, rest = make([]*node, n.NumChildren.V), rest[1:]
	for i := range n.children {
		n.children[i], rest = parse(rest, n.def, n.rep, leaves)
	}
	n.leaves = (*leaves)[first:]
	return n, rest
}

// skipAbsent reports whether the node has no value here, and then moves on.
func (n *node) skipAbsent(t testing.TB) bool {
	absent := n.leaves[0].values[0].DefinitionLevel() < n.def
	for _, l := range n.leaves {
		if absent != (l.values[0].DefinitionLevel() < n.def) {
			t.Fatalf("the leaves of %s disagree about a null", n.Name)
		}
		if absent {
			l.values = l.values[1:]
		}
	}
	return absent
}

func (n *node) read(t testing.TB) any {
	if n.skipAbsent(t) {
		return nil
	}
	if n.Type.Valid {
		v := n.values[0]
		n.values = n.values[1:]
		return n.scalar(v)
	}
	members, list := map[string]any{}, []any{}
	if !n.ConvertedType.Valid {
		for _, c := range n.children {
			members[c.Name] = c.read(t)
		}
		return members
	}
	group, first := n.children[0], n.leaves[0]
	for more := !group.skipAbsent(t); more; {
		list = append(list, group.children[0].read(t))
		if n.ConvertedType.V == deprecated.Map {
			members[fmt.Sprint(list[len(list)-1])] = group.children[1].read(t)
		}
		more = len(first.values) > 0 && first.values[0].RepetitionLevel() == group.rep
	}
	if n.ConvertedType.V == deprecated.List {
		return list
	}
	if len(members) != len(list) {
		t.Fatalf("map %s repeats a key: %v", n.Name, list)
	}
	return members
}

func (n *node) scalar(v parquet.Value) any {
	if n.Precision.Valid {
		unscaled := big.NewInt(v.Int64())
		if v.Kind() == parquet.Int32 {
			unscaled.SetInt64(int64(v.Int32()))
		} else if v.Kind() == parquet.FixedLenByteArray {
			b := v.ByteArray()
			unscaled.Sub(unscaled.SetBytes(b), new(big.Int).Lsh(big.NewInt(int64(b[0]>>7)), uint(8*len(b))))
		}
		unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n.Scale.V)), nil)
		return new(big.Rat).SetFrac(unscaled, unit).FloatString(int(n.Scale.V))
	}
	switch v.Kind() {
	case parquet.Boolean:
		return v.Boolean()
	case parquet.Int32:
		return v.Int32()
	case parquet.Int64:
		return v.Int64()
	case parquet.Float:
		return v.Float()
	case parquet.Double:
		return v.Double()
	}
	if n.ConvertedType.Valid {
		return string(v.ByteArray())
	}
	return append([]byte{}, v.ByteArray()...)
}
