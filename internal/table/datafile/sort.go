package datafile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"varve/internal/table/iceberg"
)

// A SortField is a leaf outside of lists and maps. Nulls are its lowest values.
type SortField struct {
	ID         int
	Descending bool
}

// ParseOrder reads a list such as "customer.id, placed desc". It leaves out the columns that it cannot sort by, and
// returns an error for them beside the others.
func ParseOrder(schema iceberg.Schema, list string) (order []SortField, err error) {
	for item := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		path, descending := strings.CutSuffix(strings.ToLower(strings.TrimSpace(item)), " desc")
		f := iceberg.Field{Kind: iceberg.Struct, Fields: schema.Fields}
		for name := range strings.SplitSeq(strings.TrimSpace(strings.TrimSuffix(path, " asc")), ".") {
			i := slices.IndexFunc(f.Fields, func(m iceberg.Field) bool { return strings.EqualFold(m.Name, name) })
			if i < 0 || f.Kind != iceberg.Struct {
				f.ID = 0
				break
			}
			f = f.Fields[i]
		}
		if f.ID == 0 || len(f.Fields) > 0 {
			err = fmt.Errorf("%q is no column of a simple type", strings.TrimSpace(item))
		} else {
			order = append(order, SortField{f.ID, descending})
		}
	}
	return order, err
}

// Sort copies a file with that very schema, and orders its rows. Equal ones keep their order. What exceeds the memory
// goes through scratch, an empty file that grows to a few times the size.
func Sort(ctx context.Context, dst io.Writer, schema iceberg.Schema, src *io.SectionReader, order []SortField,
	scratch *os.File) (Summary, error) {
	s := sorter{schema: schema, order: order, scratch: scratch, runBytes: bufferBytes}
	return s.sort(ctx, dst, src)
}

// A sorter is an external merge sort, whose runs are Parquet files with small row groups.
type sorter struct {
	schema   iceberg.Schema
	order    []SortField
	scratch  *os.File
	written  int64 // to scratch
	runBytes int   // in memory
	fanIn    int
}

// A cursor is a row of a file, whose row group it holds.
type cursor struct {
	*tree
	file *reader
	keys []*Column
	row  int32
}

func (s *sorter) newCursor(file *reader) *cursor {
	c := &cursor{tree: newTree(s.schema.Fields), file: file}
	for _, f := range s.order {
		c.keys = append(c.keys, c.byID[f.ID])
	}
	return c
}

// load moves to the next row group. It has no rows at the end of the file.
func (c *cursor) load(ctx context.Context) error {
	c.reset()
	if c.row = 0; c.file.groups == 0 {
		return nil
	}
	g, err := c.file.nextGroup()
	if err != nil {
		return err
	}
	return cmp.Or(ctx.Err(), c.file.decode(g, c.tree))
}

func (s *sorter) compare(a *cursor, i int32, b *cursor, j int32) (result int) {
	for k := 0; k < len(s.order) && result == 0; k++ {
		switch x, y := a.keys[k].at(i), b.keys[k].at(j); {
		case x != nil && y != nil:
			result = a.keys[k].compare(x, y)
		case x != nil:
			result = 1
		case y != nil:
			result = -1
		}
		if s.order[k].Descending {
			result = -result
		}
	}
	return result
}

func (s *sorter) sort(ctx context.Context, dst io.Writer, src *io.SectionReader) (Summary, error) {
	runs, err := s.makeRuns(ctx, src)
	for i := 0; len(runs) > s.fanIn && err == nil; i = (i + 1) % (len(runs) - 1) {
		end := min(i+s.fanIn, len(runs))
		var merged *io.SectionReader
		merged, err = s.writeRun(func(w *Writer) error { return s.merge(ctx, w, runs[i:end]) })
		runs = slices.Replace(runs, i, end, merged)
	}
	if err != nil {
		return Summary{}, err
	}
	w := NewWriter(dst, s.schema)
	w.sorted = true
	err = cmp.Or(s.merge(ctx, w, runs), w.Close())
	return w.summary, err
}

func (s *sorter) makeRuns(ctx context.Context, src *io.SectionReader) (runs []*io.SectionReader, _ error) {
	r, err := newReader(src, src.Size())
	if err != nil {
		return nil, err
	}
	s.fanIn = min(max(2, 4096/len(r.leaves)), 16) // small row groups of many columns make large footers
	in, buffer := s.newCursor(r), s.newCursor(nil)
	for r.groups > 0 {
		if err := in.load(ctx); err != nil {
			return nil, err
		}
		if buffer.appendElements(&in.Column, 0, in.next); r.groups > 0 && *buffer.size < s.runBytes/2 {
			continue
		}
		rows := make([]int32, buffer.next)
		for i := range rows {
			rows[i] = int32(i)
		}
		slices.SortFunc(rows, func(i, j int32) int { return cmp.Or(s.compare(buffer, i, buffer, j), int(i-j)) })
		run, err := s.writeRun(func(w *Writer) error {
			for _, row := range rows {
				w.copyRow(buffer.tree, row)
			}
			return nil
		})
		if runs = append(runs, run); err != nil {
			return nil, err
		}
		buffer.reset()
	}
	return runs, nil
}

func (w *Writer) copyRow(from *tree, row int32) {
	w.rows.appendElements(&from.Column, row, row+1)
	w.makeRoom(0)
}

func (s *sorter) writeRun(fill func(*Writer) error) (*io.SectionReader, error) {
	w := NewWriter(s.scratch, s.schema)
	w.sorted, w.groupBytes = true, s.runBytes/s.fanIn
	err := cmp.Or(fill(w), w.Close())
	s.written += w.Size()
	return io.NewSectionReader(s.scratch, s.written-w.Size(), w.Size()), err
}

func (s *sorter) merge(ctx context.Context, w *Writer, runs []*io.SectionReader) error {
	var open []*cursor
	for _, run := range runs {
		r, err := newReader(run, run.Size())
		if err != nil {
			return err
		}
		open = append(open, s.newCursor(r))
		if err := open[len(open)-1].load(ctx); err != nil {
			return err
		}
	}
	for len(open) > 0 {
		c := slices.MinFunc(open, func(a, b *cursor) int { return s.compare(a, a.row, b, b.row) })
		w.copyRow(c.tree, c.row)
		if c.row++; c.row == c.next {
			if err := cmp.Or(w.err, c.load(ctx)); err != nil {
				return err
			}
			open = slices.DeleteFunc(open, func(c *cursor) bool { return c.next == 0 })
		}
	}
	return nil
}
