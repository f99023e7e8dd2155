package datafile

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"reflect"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table/iceberg"
)

// A row group with this many rows, or bytes before compression, gains little from being joined with others.
const largeRows, largeBytes = 1 << 14, 2 << 20

// ErrSchema is wrapped by the error of a Rewrite whose schema lacks a column in which a source has values.
var ErrSchema = errors.New("the schema cannot hold a column of the file")

// A Source is a file to read. Open is called once, in its turn. The reader is closed if it is an io.Closer.
type Source struct {
	Size int64
	Open func() (io.ReaderAt, error)
}

// A SourceError says which source could not be read.
type SourceError struct {
	Index int
	Err   error
}

// Error implements error.
func (e *SourceError) Error() string { return fmt.Sprintf("source %d: %v", e.Index, e.Err) }

// Unwrap returns the cause.
func (e *SourceError) Unwrap() error { return e.Err }

// A KeyFunc is called once for each row, in order. The key is nil if it is null, and valid only during the call.
type KeyFunc = func(partition int32, offset int64, key []byte) bool

// Rewrite writes one file with the rows of sources that keep accepts, in their order; nil accepts all. Nothing of the
// other rows remains. The sources may have earlier versions of schema, and its variants, which are cast. What
// fails in one is a *SourceError.
func Rewrite(ctx context.Context, dst io.Writer, schema iceberg.Schema, sources []Source, keep KeyFunc,
) (Summary, error) {
	w := rewriter{Writer: NewWriter(dst, schema), decoded: newTree(schema.Expanded().Fields),
		keys: newKeyTree(), keep: keep}
	for i, s := range sources {
		err := w.addSource(ctx, s)
		if w.fail(ctx.Err()); w.err != nil {
			return Summary{}, w.err
		}
		if err != nil {
			return Summary{}, &SourceError{i, err}
		}
	}
	err := w.Close()
	return w.summary, err
}

type rewriter struct {
	*Writer
	decoded, keys *tree
	keep          KeyFunc
	casts         map[int]bool // the top-level fields of which the current source has variants
	inexact       bool         // a cast has rounded
}

func (w *rewriter) addSource(ctx context.Context, s Source) error {
	src, err := s.Open()
	if err != nil {
		return err
	}
	if c, ok := src.(io.Closer); ok {
		defer func() { _ = c.Close() }() // it was only read
	}
	r, err := newReader(src, s.Size)
	if err != nil {
		return err
	}
	w.casts = map[int]bool{}
	for _, l := range r.leaves {
		if c := w.decoded.byID[l.id]; c != nil && w.Column(l.id) == nil {
			w.casts[c.path[0].target()] = true
		}
	}
	sameSchema := reflect.DeepEqual(r.elements, w.rows.elements)
	return r.eachGroup(func(g *format.RowGroup) error {
		if w.fail(ctx.Err()); w.err != nil {
			return w.err
		}
		for i, l := range r.leaves {
			c, chunk := w.decoded.byID[l.id], &g.Columns[i].MetaData
			if c == nil && chunk.Statistics.NullCount < chunk.NumValues || c != nil && !l.widensTo(c.physical) {
				return fmt.Errorf("%w: field %d", ErrSchema, l.id)
			}
		}
		return w.addRows(r, g, sameSchema && (g.NumRows >= largeRows || g.TotalByteSize >= largeBytes))
	})
}

func (w *rewriter) addRows(r *reader, g *format.RowGroup, mayCopy bool) error {
	raw, err := r.read(g.FileOffset, g.TotalCompressedSize+4, readBytes)
	if err != nil {
		return err
	}
	if n := g.TotalCompressedSize; crc32.ChecksumIEEE(raw[:n]) != binary.LittleEndian.Uint32(raw[n:]) {
		return damaged("a row group's checksum is wrong")
	}
	var dropped []int32
	if w.keep != nil {
		err := r.visitKeys(g, w.keys, w.keep, func(row int32) error {
			dropped = append(dropped, row)
			return nil
		})
		if err != nil || int64(len(dropped)) == g.NumRows {
			return err
		}
	}
	if mayCopy && dropped == nil {
		w.copyGroup(g, raw)
		return nil
	}
	if err := r.decode(g, w.decoded); err != nil {
		return err
	}
	w.makeRoom(*w.decoded.size)
	lo := int32(0)
	for _, hi := range append(dropped, int32(g.NumRows)) {
		if lo < hi && len(w.casts) > 0 {
			w.castRows(lo, hi)
		} else if lo < hi {
			w.rows.appendElements(&w.decoded.Column, lo, hi)
		}
		lo = hi + 1
	}
	w.decoded.reset()
	w.makeRoom(0)
	return nil
}

func (w *rewriter) copyGroup(g *format.RowGroup, raw []byte) {
	w.flush()
	shift := w.Size() - g.FileOffset
	g.FileOffset += shift
	for i := range g.Columns {
		chunk := &g.Columns[i].MetaData
		if chunk.DataPageOffset += shift; chunk.DictionaryPageOffset != 0 {
			chunk.DictionaryPageOffset += shift
		}
	}
	w.write(raw)
	w.addGroup(g)
}
