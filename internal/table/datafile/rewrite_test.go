package datafile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table"
	"varve/internal/table/datafile/datafiletest"
	"varve/internal/table/iceberg"
)

func TestDroppedRowsLeaveNoTrace(t *testing.T) {
	t.Parallel()
	// Nothing of the rows can remain if the result does not depend on them. They are in dictionaries and bounds.
	without := func(secret string) []byte {
		file := write(t, table.BaseSchema(), largeRows, func(w *Writer, row int) {
			key := "kept"
			if row%1000 == 0 {
				key = secret
			}
			w.Column(table.FieldKey).SetString(key)
			w.Column(table.FieldRaw).SetString(key)
		})
		keep := func(_ int32, _ int64, key []byte) bool { return string(key) != secret }
		return rewrite(t, table.BaseSchema(), keep, file)
	}
	if a := without("a secret"); !bytes.Equal(a, without("zzz")) || metricsOf(t, a).Rows != largeRows-17 {
		t.Error("the result depends on the dropped rows")
	}
}

type watchedReader struct {
	file         []byte
	reads, bytes int
	closed       bool
	err          error
}

func (r *watchedReader) ReadAt(b []byte, offset int64) (int, error) {
	if r.reads, r.bytes = r.reads+1, r.bytes+len(b); r.err != nil {
		return 0, r.err
	}
	return bytes.NewReader(r.file).ReadAt(b, offset)
}

func (r *watchedReader) Close() error {
	r.closed = true
	return nil
}

func TestLargeGroupsAreCopiedAndSmallOnesJoined(t *testing.T) {
	t.Parallel()
	set := orders(time.Second, largeRows)
	large := write(t, orderSchema, largeRows, set)
	small := write(t, orderSchema, 3, func(w *Writer, _ int) { w.Column(table.FieldError).SetString("bad") })
	readers := []*watchedReader{{file: small}, {file: small}, {file: large}, {file: small}}
	var sources []Source
	for i, r := range readers {
		sources = append(sources, Source{int64(len(r.file)), func() (io.ReaderAt, error) {
			if i > 0 && !readers[i-1].closed {
				t.Error("two sources are open")
			}
			return r, nil
		}})
	}
	var out bytes.Buffer
	got, err := Rewrite(t.Context(), &out, orderSchema, sources, acceptAll)
	want := Summary{int64(out.Len()), largeRows + 9, 9, 0, time.Unix(0, 0).UTC(), time.Unix(largeRows-1, 0).UTC()}
	if got != want || err != nil || readers[0].reads != 1 || readers[2].reads != 2 {
		t.Fatalf("%+v, %v after %d and %d reads", got, err, readers[0].reads, readers[2].reads)
	}
	footer, _ := footerOf(t, out.Bytes())
	if g := footer.RowGroups; len(g) != 3 || !bytes.Contains(out.Bytes(), large[4:g[1].TotalCompressedSize]) {
		t.Errorf("%d row groups, or not copied", len(g))
	}
	if row := datafiletest.Rows(t, rewrite(t, orderSchema, nil, out.Bytes()))[106]; row["kafka_offset"] != int64(100) {
		t.Error(row)
	}
	r := &watchedReader{file: large}
	if check(t, ScanKeys(t.Context(), r, int64(len(large)), acceptAll)); r.reads != 2 || r.bytes > len(large)*2/3 {
		t.Errorf("the key scan read %d of %d bytes in %d reads", r.bytes, len(large), r.reads)
	}
}

func TestChunksOfSeveralPages(t *testing.T) {
	t.Parallel()
	list := field(20, iceberg.List, field(21, iceberg.String))
	for _, distinct := range []int{3, 1000} {
		var values []any
		file := write(t, schemaWith(list), 200, func(w *Writer, row int) {
			s, c := fmt.Sprint(row%distinct, strings.Repeat("x", 7000)), w.Column(20)
			c.Begin()
			c.Children[0].SetString(s)
			c.Next()
			c.Next()
			c.End()
			values = append(values, []any{s, nil})
		})
		keep := func(_ int32, offset int64, _ []byte) bool { return offset > 0 }
		compareRows(t, rewrite(t, schemaWith(list), keep, file), list, values[1:])
	}
}

func acceptAll(int32, int64, []byte) bool { return true }

func TestScanKeys(t *testing.T) {
	t.Parallel()
	file := write(t, table.BaseSchema(), 4, func(w *Writer, row int) {
		if w.Column(table.FieldPartition).SetInt(7); row != 1 {
			w.Column(table.FieldKey).SetString("abc"[:row])
		}
	})
	var got []string
	check(t, ScanKeys(t.Context(), bytes.NewReader(file), int64(len(file)), func(p int32, offset int64, k []byte) bool {
		got = append(got, fmt.Sprintf("%d %d %q %v", p, offset, k, k == nil))
		return offset < 2
	}))
	if !slices.Equal(got, []string{`7 0 "" false`, `7 1 "" true`, `7 2 "ab" false`}) {
		t.Error(got)
	}
}

func TestEveryDamagedByteIsFound(t *testing.T) {
	t.Parallel()
	schema := iceberg.Schema{Fields: table.BaseSchema().Fields[:4]}
	file := write(t, schema, 20, func(w *Writer, row int) { w.Column(table.FieldKey).SetString(fmt.Sprint(row % 2)) })
	scan := func(file []byte) (rows string, err error) {
		err = ScanKeys(t.Context(), bytes.NewReader(file), int64(len(file)), func(p int32, o int64, k []byte) bool {
			rows += fmt.Sprint(p, o, k)
			return true
		})
		return rows, err
	}
	want, _ := scan(file)
	for i := range file {
		bad := slices.Clone(file)
		bad[i] ^= 1 << (i % 8)
		_, err := Rewrite(t.Context(), io.Discard, schema, sourcesOf(file, bad), nil)
		source, _ := errors.AsType[*SourceError](err)
		if i >= len(magic) && (!errors.Is(err, ErrDamaged) || source.Index != 1) {
			t.Errorf("byte %d: %v", i, err)
		}
		if got, err := scan(bad); !errors.Is(err, ErrDamaged) && got != want {
			t.Errorf("byte %d: scanned %s, %v", i, got, err)
		}
		for _, size := range []int{i, len(file)} {
			if _, err := Metrics(bytes.NewReader(file[:i]), int64(size)); !errors.Is(err, ErrDamaged) {
				t.Errorf("cut at %d: %v", i, err)
			}
		}
	}
}

func TestOtherErrorsAreNotDamage(t *testing.T) {
	t.Parallel()
	expect := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) || errors.Is(err, ErrDamaged) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	for _, cause := range []error{io.ErrUnexpectedEOF, fmt.Errorf("GET: %w", io.EOF)} {
		expect(ScanKeys(t.Context(), &watchedReader{err: cause}, 100, acceptAll), cause)
	}
	sources := sourcesOf(write(t, orderSchema, 1, orders(1, 1)))
	_, closed := io.Pipe()
	check(t, closed.Close())
	_, err := Rewrite(t.Context(), closed, orderSchema, sources, nil)
	expect(err, io.ErrClosedPipe)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = Rewrite(ctx, io.Discard, orderSchema, sources, nil)
	expect(err, context.Canceled)

	// A schema that is older than a source would lose values.
	_, err = Rewrite(t.Context(), io.Discard, table.BaseSchema(), sources, nil)
	expect(err, ErrSchema)
	narrow := schemaWith(orderSchema.Fields[9:]...)
	narrow.Fields[10].Kind = iceberg.Int
	_, err = Rewrite(t.Context(), io.Discard, narrow, sources, nil)
	expect(err, ErrSchema)
}

// FuzzPages damages what precedes the footer, and decodes it without the row group's checksum.
func FuzzPages(f *testing.F) {
	file := write(f, orderSchema, 20, orders(1, 10))
	f.Add(uint(5), []byte{0})
	f.Fuzz(func(t *testing.T, at uint, patch []byte) {
		bad := slices.Clone(file)
		copy(bad[at%uint(len(bad)):], patch)
		r, err := newReader(bytes.NewReader(bad), int64(len(bad)))
		if err == nil {
			err = r.eachGroup(func(g *format.RowGroup) error { return r.decode(g, newTree(orderSchema.Fields)) })
		}
		if err != nil && !errors.Is(err, ErrDamaged) {
			t.Fatal(err)
		}
	})
}
