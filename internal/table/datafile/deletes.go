package datafile

import (
	"bytes"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table/iceberg"
)

var deleteSchema = iceberg.Schema{Fields: []iceberg.Field{
	{ID: iceberg.FieldFilePath, Name: "file_path", Kind: iceberg.String, Required: true},
	{ID: iceberg.FieldPosition, Name: "pos", Kind: iceberg.Long, Required: true},
}}

// Positions is a set of the rows of a data file, which count from 0. The zero value is empty.
type Positions []uint64

// Has reports whether a row is in the set.
func (p Positions) Has(row int64) bool { return row/64 < int64(len(p)) && p[row/64]>>(row%64)&1 != 0 }

// Set adds or removes a row, and reports whether that is a change.
func (p *Positions) Set(row int64, in bool) bool {
	if p.Has(row) == in {
		return false
	}
	*p = append(*p, make(Positions, max(0, int(row/64)+1-len(*p)))...)
	(*p)[row/64] ^= 1 << (row % 64)
	return true
}

// WriteDeletes returns a position delete file for the data file at path, and the number of its rows.
func WriteDeletes(path string, rows Positions) ([]byte, int64, error) {
	var file bytes.Buffer
	w := NewWriter(&file, deleteSchema)
	for i, word := range rows {
		for ; word != 0; word &= word - 1 {
			w.Columns()[0].SetString(path)
			w.Columns()[1].SetLong(int64(64*i + bits.TrailingZeros64(word)))
			_ = w.EndRow() // Close returns it
		}
	}
	err := w.Close()
	return file.Bytes(), w.summary.Rows, err
}

// ReadDeletes decodes what WriteDeletes has returned.
func ReadDeletes(file []byte) (rows Positions, err error) {
	r, err := newReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, err
	}
	t := newTree(deleteSchema.Fields[1:])
	err = r.eachGroup(func(g *format.RowGroup) error {
		defer t.reset()
		err := r.decode(g, t)
		for v := range slices.Chunk(t.Children[0].data, 8) {
			rows.Set(integer(v), true)
		}
		return err
	})
	return rows, err
}
