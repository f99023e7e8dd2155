package datafile

import (
	"context"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/registry/serde"
	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// A Key is what a row has of its record's key. Each part is nil if it is null, and valid only during the call.
type Key struct {
	Stored []byte
	JSON   []byte // table.KeyColumn
	// SchemaHeader is the value of the last header with the key's schema id. It may be nil if JSON is not.
	SchemaHeader []byte
}

// ScanEncodedKeys is ScanVersions with what it takes to decode the keys. keyField is table.KeyField, or 0 to leave
// Key.JSON out. It ends with the first error of visit.
func ScanEncodedKeys(ctx context.Context, src io.ReaderAt, size int64, keyField int,
	visit func(Key, Version) error) error {
	fields := keyFields(table.FieldTimestamp, table.FieldTombstone)
	if keyField != 0 {
		fields = append(fields, iceberg.Field{ID: keyField, Name: table.KeyColumn, Kind: iceberg.String})
	}
	plain := newTree(fields)
	withHeaders := newTree(append(slices.Clip(fields), baseFields(table.FieldHeaders)...))

	return scan(ctx, src, size, table.FieldTombstone, func(r *reader, g *format.RowGroup) error {
		// Headers can take longer than all the rest.
		t := plain
		if r.count(g, keyField) < r.count(g, table.FieldKey) && r.count(g, table.FieldHeaderKey) > 0 {
			t = withHeaders
		}
		decoded, headers, versions := t.byID[keyField], t.byID[table.FieldHeaders], t.versions()

		var err error
		row := int32(0)
		return r.visitKeys(g, t, func(partition int32, offset int64, stored []byte) bool {
			key := Key{Stored: stored}
			if decoded != nil {
				key.JSON = decoded.at(row)
			}
			if headers != nil {
				key.SchemaHeader = lastHeader(headers, row, serde.Key.Header())
			}
			err = visit(key, versions.at(row, partition, offset))
			row++
			return err == nil
		}, func(int32) error { return err })
	})
}

// count returns how many values a leaf has in g, without nulls.
func (r *reader) count(g *format.RowGroup, field int) int64 {
	i := slices.IndexFunc(r.leaves, func(l leaf) bool { return l.id == field })
	if i < 0 {
		return 0
	}
	chunk := &g.Columns[i].MetaData
	return chunk.NumValues - chunk.Statistics.NullCount
}

// lastHeader returns the value of a row's last header with a name, or nil.
func lastHeader(headers *Column, row int32, name string) []byte {
	i, ok := headers.find(row)
	if !ok {
		return nil
	}
	parts := headers.Children[0].Children
	for slot := headers.start(i+1) - 1; slot >= headers.start(i); slot-- {
		if string(parts[0].at(slot)) == name {
			return parts[1].at(slot)
		}
	}
	return nil
}
