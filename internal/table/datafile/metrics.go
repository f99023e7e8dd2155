package datafile

import (
	"io"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table/iceberg"
)

// Metrics describes a file from its footer, with at most two reads. Bounds have the file's own types, which engines
// widen. Columns with a NaN have no bounds, and those below a list or a map have only sizes.
func Metrics(src io.ReaderAt, size int64) (iceberg.Metrics, error) {
	r, err := newReader(src, size)
	if err != nil {
		return iceberg.Metrics{}, err
	}
	m := iceberg.Metrics{ColumnSizes: map[int]int64{}, ValueCounts: map[int]int64{}, NullCounts: map[int]int64{},
		NaNCounts: map[int]int64{}, LowerBounds: map[int][]byte{}, UpperBounds: map[int][]byte{}}
	all := make([]bounds, len(r.leaves))
	err = r.eachGroup(func(g *format.RowGroup) error {
		m.Rows += g.NumRows
		m.SplitOffsets = append(m.SplitOffsets, g.FileOffset)
		for i, l := range r.leaves {
			chunk := &g.Columns[i].MetaData
			if m.ColumnSizes[l.id] += chunk.TotalCompressedSize; l.repeated {
				continue
			}
			m.ValueCounts[l.id] += chunk.NumValues
			m.NullCounts[l.id] += chunk.Statistics.NullCount
			if l.isFloat() {
				m.NaNCounts[l.id] += chunk.Statistics.NaNCount.V
			}
			if chunk.Statistics.NullCount < chunk.NumValues {
				all[i].extend(l.physical, &chunk.Statistics)
			}
		}
		return nil
	})
	for i, l := range r.leaves {
		if b := all[i]; b.found && !b.unbounded {
			m.LowerBounds[l.id], m.UpperBounds[l.id] = l.icebergValue(b.lower), l.icebergValue(b.upper)
		}
	}
	return m, err
}

// bounds cover the row groups in which a column has values.
type bounds struct {
	lower, upper     []byte
	found, unbounded bool
}

func (b *bounds) extend(p physical, s *format.Statistics) {
	if !s.IsMinValueExact.Valid { // an empty MinValue may be the empty string
		b.unbounded = true
		return
	}
	if !b.found || p.compare(s.MinValue, b.lower) < 0 {
		b.lower = s.MinValue
	}
	if !b.found || p.compare(s.MaxValue, b.upper) > 0 {
		b.upper = s.MaxValue
	}
	b.found = true
}
