package datafile

import (
	"context"
	"io"

	"github.com/parquet-go/parquet-go/format"

	"varve/commitlog/record"
	"varve/internal/table"
)

// ScanTombstones makes a record without a value of each of some rows, and calls visit with a batch of it. An error of
// visit ends the scan.
func ScanTombstones(ctx context.Context, src io.ReaderAt, size int64, rows Positions,
	visit func(partition int32, b record.Batch) error) error {
	t := newKeyTree(table.FieldTimestamp, table.FieldHeaders)
	var first int64 // of the row group
	return scan(ctx, src, size, table.FieldHeaderValue, func(r *reader, g *format.RowGroup) error {
		row := int32(-1)
		var batch record.Batch
		var partition int32
		err := r.visitKeys(g, t, func(p int32, offset int64, key []byte) bool {
			row++
			if !rows.Has(first + int64(row)) {
				return true
			}
			timestamp := int64(-1)
			if micros := t.byID[table.FieldTimestamp].at(row); micros != nil {
				timestamp = integer(micros) / 1000
			}
			partition, batch = p, record.NewBuilder().Add(timestamp, key, nil, t.headersAt(row)...).Build()
			batch.SetBaseOffset(offset)
			return false
		}, func(int32) error { return visit(partition, batch) })
		first += g.NumRows
		return err
	})
}

// headersAt returns the headers of a row. Their values are not copies.
func (t *tree) headersAt(row int32) (headers []record.Header) {
	list := t.byID[table.FieldHeaders]
	i, ok := list.find(row)
	if !ok {
		return nil
	}
	for slot := list.start(i); slot < list.start(i+1); slot++ {
		headers = append(headers, record.Header{Key: string(t.byID[table.FieldHeaderKey].at(slot)),
			Value: t.byID[table.FieldHeaderValue].at(slot)})
	}
	return headers
}
