// Package datafile writes, rewrites and inspects the Parquet files of tables.
//
// It uses parquet-go's metadata and encodings, but not its writer, which copies whole values into the footer, counts
// no NaNs, and buffers every null. Files have only what all engines read: version 1 pages, plain or with a dictionary,
// compressed by zstd. Parquet's checksums leave out page headers and the footer, so a CRC-32 also follows each row
// group and precedes the footer, where other readers do not look. The package reads only files that it wrote.
package datafile

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// MaxMemory is the bytes that a Writer, a Rewrite or a ScanKeys holds at most with up to 2,000 columns. Add four times
// the largest row, and twice the footers, which have about 80 bytes for each column of each row group.
const MaxMemory = 64 << 20

const (
	magic       = "PAR1"
	bufferBytes = 12 << 20 // of a row group, before encoding
	maxRowBytes = 1 << 30  // positions have 31 bits
	// A row group ends once it spans groupSpan µs and has rowsPerColumn rows for each column. The first lets a query
	// skip over 99 % of a year. The second keeps the footer, which every query reads, near 1 % of the file at worst.
	groupSpan     = uint64(36 * time.Hour / time.Microsecond)
	rowsPerColumn = 128
)

var compact = new(thrift.CompactProtocol)

// Summary describes a written file. Bad rows are those with kafka_error. The times are zero without timestamps.
type Summary struct {
	Bytes, Rows, BadRows int64
	RestRows             int64 // with kafka_rest
	MinTime, MaxTime     time.Time
}

// A Writer writes rows to one file, in their order. It and its Columns are for one goroutine. An abandoned Writer
// needs no Close. After an error, EndRow and Close keep returning it.
type Writer struct {
	dst        *bufio.Writer
	rows       *tree
	rowStart   int      // the size of rows before the current one
	groups     [][]byte // the row groups' metadata, which is eight times as large when decoded
	crc        uint32   // of the current row group
	summary    Summary
	groupBytes int  // in memory
	sorted     bool // by other columns, so time does not end row groups
	err        error
}

// NewWriter begins a file on dst, which it buffers and does not close.
func NewWriter(dst io.Writer, schema iceberg.Schema) *Writer {
	w := &Writer{dst: bufio.NewWriterSize(dst, 64<<10), rows: newTree(schema.Fields), groupBytes: bufferBytes}
	w.err = w.rows.invalid
	w.write([]byte(magic))
	return w
}

// Columns mirrors the schema's Fields.
func (w *Writer) Columns() []*Column { return w.rows.Children }

// Column returns the column of a field at any depth, or nil.
func (w *Writer) Column(id int) *Column { return w.rows.byID[id] }

// RowBytes is the memory that the current row takes so far.
func (w *Writer) RowBytes() int { return *w.rows.size - w.rowStart }

// Size is the bytes of the finished row groups, and after Close those of the file.
func (w *Writer) Size() int64 { return w.summary.Bytes }

// Summary is complete after Close.
func (w *Writer) Summary() Summary { return w.summary }

// Rollback forgets all of the current row, also if structs, lists or maps are open.
func (w *Writer) Rollback() {
	for _, c := range w.rows.Children {
		c.SetNull()
	}
}

// EndRow ends the current row, and begins the next.
func (w *Writer) EndRow() error {
	if w.RowBytes() > maxRowBytes {
		w.fail(errors.New("a row is larger than 1 GiB"))
	}
	w.rows.Next()
	w.makeRoom(0)
	w.rowStart = *w.rows.size
	return w.err
}

// Close forgets a row that was not ended, and writes the rest of the file.
func (w *Writer) Close() error {
	w.Rollback()
	w.flush()
	// Thrift numbers fields relative to the one before, so FileMetaData can be joined from three parts.
	head := w.marshal(&struct {
		Version int32                  `thrift:"1,required"`
		Schema  []format.SchemaElement `thrift:"2,required"`
		NumRows int64                  `thrift:"3,required"`
	}{1, w.rows.elements, w.summary.Rows})
	tail := w.marshal(&struct {
		CreatedBy    string               `thrift:"2,required"`
		ColumnOrders []format.ColumnOrder `thrift:"3,required"`
	}{"varve version 1.0.0 (build 0)", // Java ignores the bounds of strings if it cannot parse this
		slices.Repeat([]format.ColumnOrder{{Value: &format.TypeDefinedOrder{}}}, len(w.rows.leaves))})
	if w.err != nil {
		return w.err
	}
	const nextFieldIsList, listOfStructs = 0x19, 0xfc
	head = binary.AppendUvarint(append(head[:len(head)-1], nextFieldIsList, listOfStructs), uint64(len(w.groups)))
	footer := slices.Concat(slices.Concat([][]byte{head}, w.groups, [][]byte{tail})...)
	w.writeUint32(crc32.ChecksumIEEE(footer))
	w.write(footer)
	w.writeUint32(uint32(len(footer)))
	w.write([]byte(magic))
	w.fail(w.dst.Flush())
	return w.err
}

func (w *Writer) fail(err error) { w.err = cmp.Or(w.err, err) }

func (w *Writer) marshal(v any) []byte {
	b, err := thrift.Marshal(compact, v)
	w.fail(err)
	return b
}

func (w *Writer) write(b []byte) {
	_, err := w.dst.Write(b)
	w.fail(err)
	w.summary.Bytes += int64(len(b))
	w.crc = crc32.Update(w.crc, crc32.IEEETable, b)
}

func (w *Writer) writeUint32(v uint32) { w.write(binary.LittleEndian.AppendUint32(nil, v)) }

func (w *Writer) makeRoom(n int) {
	if *w.rows.size+n >= w.groupBytes {
		w.flush()
	}
}

// flush writes the buffered rows.
func (w *Writer) flush() {
	e := encoders.Get().(*encoder)
	defer e.release()
	for lo := int32(0); lo < w.rows.next && w.err == nil; {
		hi := w.groupEnd(lo)
		g := format.RowGroup{NumRows: int64(hi - lo), FileOffset: w.Size(),
			Columns: make([]format.ColumnChunk, len(w.rows.leaves))}
		w.crc = 0
		for i, c := range w.rows.leaves {
			chunk := &g.Columns[i].MetaData
			chunk.PathInSchema = w.rows.names[i]
			e.writeChunk(w, chunk, c, lo, hi)
			g.TotalByteSize += chunk.TotalUncompressedSize
		}
		g.TotalCompressedSize = w.Size() - g.FileOffset
		w.writeUint32(w.crc)
		w.addGroup(&g)
		lo = hi
	}
	w.rows.reset()
}

// groupEnd returns the end of the row group that begins with the buffered row lo.
func (w *Writer) groupEnd(lo int32) int32 {
	c := w.Column(table.FieldTimestamp)
	if !isRecordTime(c) || w.sorted {
		return w.rows.next
	}
	enough := int32(rowsPerColumn * len(w.rows.leaves))
	var earliest, latest int64
	first := c.search(lo)
	for i := first; i < len(c.values); i++ {
		t, row := integer(c.plain(i, i+1)), c.values[i].slot
		if i == first {
			earliest, latest = t, t
		}
		before := uint64(latest - earliest)
		earliest, latest = min(earliest, t), max(latest, t)
		// A leap, as from the end of one partition to the start of the next, would make most queries read the group.
		span := uint64(latest - earliest)
		if span > groupSpan && (row-lo >= enough || row-lo >= enough/8 && span/2 > before) {
			return row
		}
	}
	return w.rows.next
}

func isRecordTime(c *Column) bool {
	return c != nil && c.Field.ID == table.FieldTimestamp && c.Field.Kind == iceberg.Timestamptz && c.rep == 0
}

func (c *Column) isRest() bool { return len(c.path) == 1 && c.Field.Name == table.RestColumn }

func (w *Writer) addGroup(g *format.RowGroup) {
	g.Ordinal = int16(len(w.groups)) // matters only to encryption, but is always encoded
	w.groups = append(w.groups, slices.Clone(w.marshal(g)))
	s := &w.summary
	s.Rows += g.NumRows
	for i, c := range w.rows.leaves {
		stats := &g.Columns[i].MetaData.Statistics
		if c.Field.ID == table.FieldError {
			s.BadRows += g.NumRows - stats.NullCount
		} else if c.isRest() {
			s.RestRows += g.NumRows - stats.NullCount
		} else if isRecordTime(c) && len(stats.MinValue) > 0 {
			if t := time.UnixMicro(integer(stats.MinValue)).UTC(); s.MinTime.IsZero() || t.Before(s.MinTime) {
				s.MinTime = t
			}
			if t := time.UnixMicro(integer(stats.MaxValue)).UTC(); s.MaxTime.IsZero() || t.After(s.MaxTime) {
				s.MaxTime = t
			}
		}
	}
}
