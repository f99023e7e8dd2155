package datafile

import (
	"io"

	"github.com/parquet-go/parquet-go/format"
)

// Filled returns the field ids of a file's leaf columns, and whether each has a value. It reads only the footer.
func Filled(src io.ReaderAt, size int64) (map[int]bool, error) {
	r, err := newReader(src, size)
	if err != nil {
		return nil, err
	}
	filled := map[int]bool{}
	return filled, r.eachGroup(func(g *format.RowGroup) error {
		for i, l := range r.leaves {
			chunk := &g.Columns[i].MetaData
			filled[l.id] = filled[l.id] || chunk.Statistics.NullCount < chunk.NumValues
		}
		return nil
	})
}
