package datafile

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// ScanKeys calls visit until it returns false. Of large row groups it reads only the columns up to the key.
func ScanKeys(ctx context.Context, src io.ReaderAt, size int64, visit KeyFunc) error {
	keys, stop := newKeyTree(), errors.New("stop")
	err := scan(ctx, src, size, table.FieldKey, func(r *reader, g *format.RowGroup) error {
		return r.visitKeys(g, keys, visit, func(int32) error { return stop })
	})
	if errors.Is(err, stop) {
		return nil
	}
	return err
}

// A Version is what decides whether a row is the current one of its key.
type Version struct {
	Offset    int64
	Time      int64 // µs; -1 if it is null
	Partition int32
	Tombstone bool
}

// ScanVersions calls visit for each row, with a key as in KeyFunc.
func ScanVersions(ctx context.Context, src io.ReaderAt, size int64, visit func(key []byte, v Version)) error {
	t := newKeyTree(table.FieldTimestamp, table.FieldTombstone)
	versions := t.versions()
	return scan(ctx, src, size, table.FieldTombstone, func(r *reader, g *format.RowGroup) error {
		row := int32(0)
		return r.visitKeys(g, t, func(partition int32, offset int64, key []byte) bool {
			visit(key, versions.at(row, partition, offset))
			row++
			return true
		}, nil)
	})
}

// versionColumns are those of a Version, besides its position.
type versionColumns struct{ times, tombstones *Column }

func (t *tree) versions() versionColumns {
	return versionColumns{t.byID[table.FieldTimestamp], t.byID[table.FieldTombstone]}
}

func (c versionColumns) at(row, partition int32, offset int64) Version {
	v := Version{offset, -1, partition, string(c.tombstones.at(row)) == "\x01"}
	if at := c.times.at(row); at != nil {
		v.Time = integer(at)
	}
	return v
}

// scan calls visit for each row group, after one read of its columns up to lastField.
func scan(ctx context.Context, src io.ReaderAt, size int64, lastField int,
	visit func(*reader, *format.RowGroup) error) error {
	r, err := newReader(src, size)
	if err != nil {
		return err
	}
	last := max(0, slices.IndexFunc(r.leaves, func(l leaf) bool { return l.id == lastField }))
	return r.eachGroup(func(g *format.RowGroup) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		chunk, ahead := &g.Columns[last].MetaData, int64(0)
		if g.TotalCompressedSize < readBytes/16 { // another request would cost more than the other columns
			ahead = readBytes
		}
		end := chunkOffset(chunk) + chunk.TotalCompressedSize
		if _, err := r.read(g.FileOffset, end-g.FileOffset, ahead); err != nil {
			return err
		}
		return visit(r, g)
	})
}

func newKeyTree(more ...int) *tree { return newTree(keyFields(more...)) }

// keyFields returns the columns that visitKeys needs, and more.
func keyFields(more ...int) []iceberg.Field {
	return baseFields(append(more, table.FieldPartition, table.FieldOffset, table.FieldKey)...)
}

func baseFields(ids ...int) []iceberg.Field {
	return slices.DeleteFunc(table.BaseSchema().Fields, func(f iceberg.Field) bool {
		return !slices.Contains(ids, f.ID)
	})
}

// visitKeys calls visit for the rows of g, and refused where it returns false. t is scratch space from newKeyTree.
func (r *reader) visitKeys(g *format.RowGroup, t *tree, visit KeyFunc, refused func(row int32) error) error {
	defer t.reset()
	if err := r.decode(g, t); err != nil {
		return err
	}
	partitions, offsets, keys := t.byID[table.FieldPartition], t.byID[table.FieldOffset], t.byID[table.FieldKey]
	if int64(min(len(partitions.values), len(offsets.values))) != g.NumRows {
		return damaged("it lacks partitions or offsets")
	}
	k := 0
	for row := range int(g.NumRows) {
		var key []byte
		if k < len(keys.values) && int(keys.values[k].slot) == row {
			key = keys.plain(k, k+1)[4:]
			k++
		}
		if !visit(int32(integer(partitions.plain(row, row+1))), integer(offsets.plain(row, row+1)), key) {
			if err := refused(int32(row)); err != nil {
				return err
			}
		}
	}
	return nil
}
