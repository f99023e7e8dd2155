package datafile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/internal/test/testenv"
)

func field(id int, kind iceberg.Kind, fields ...iceberg.Field) iceberg.Field {
	return iceberg.Field{ID: id, Name: fmt.Sprint("f", id), Kind: kind, Fields: fields}
}

func footerOf(t testing.TB, file []byte) (footer *format.FileMetaData, size int64) {
	f, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	check(t, err)
	return f.Metadata(), int64(binary.LittleEndian.Uint32(file[len(file)-8:]))
}

func metricsOf(t testing.TB, file []byte) iceberg.Metrics {
	m, err := Metrics(bytes.NewReader(file), int64(len(file)))
	check(t, err)
	return m
}

func TestBounds(t *testing.T) {
	t.Parallel()
	const none = "no bound"
	r, minusZero := strings.Repeat, math.Copysign(0, -1)
	for name, test := range map[string]struct {
		kind         iceberg.Kind
		precision    int
		values       []any
		lower, upper string
	}{
		"nulls":           {iceberg.Int, 0, []any{nil}, none, none},
		"signed":          {iceberg.Int, 0, []any{1, nil, -2, 256}, "\xfe\xff\xff\xff", "\x00\x01\x00\x00"},
		"NaN":             {iceberg.Double, 0, []any{1.0, math.NaN(), 2.0}, none, none},
		"+0":              {iceberg.Float, 0, []any{0.0}, "\x00\x00\x00\x80", "\x00\x00\x00\x00"},
		"-0":              {iceberg.Float, 0, []any{minusZero}, "\x00\x00\x00\x80", "\x00\x00\x00\x00"},
		"empty":           {iceberg.String, 0, []any{"b", "", "a"}, "", "b"},
		"long":            {iceberg.String, 0, []any{r("a", 17)}, r("a", 16), r("a", 15) + "b"},
		"within a rune":   {iceberg.String, 0, []any{r("€", 9)}, r("€", 5), r("€", 4) + "₭"},
		"surrogates next": {iceberg.String, 0, []any{"a" + r("\ud7ff", 9)}, "a" + r("\ud7ff", 5), "b"},
		"highest rune":    {iceberg.String, 0, []any{"a", r("\U0010ffff", 5)}, none, none},
		"carry":           {iceberg.Binary, 0, []any{"a" + r("\xff", 20)}, "a" + r("\xff", 15), "b"},
		"highest bytes":   {iceberg.Binary, 0, []any{"a", r("\xff", 20)}, none, none},
		"small decimal":   {iceberg.Decimal, 9, []any{[]byte{0, 128}, []byte{255}}, "\xff", "\x00\x80"},
		"large decimal":   {iceberg.Decimal, 20, []any{[]byte{0, 128}, []byte{255}}, "\xff", "\x00\x80"},
	} {
		f := field(20, test.kind)
		f.Precision = test.precision
		for groupEach, times := range map[bool]int{false: 20, true: 1} { // 20 make a dictionary
			m := metricsOf(t, write(t, schemaWith(f), times*len(test.values), func(w *Writer, row int) {
				if groupEach {
					w.flush()
				}
				switch c := w.Column(20); v := test.values[row/times].(type) {
				case int:
					c.SetInt(int32(v))
				case float64:
					c.SetDouble(v)
				case string:
					c.SetString(v)
				case []byte:
					c.SetDecimal(v)
				}
			}))
			lower, upper := none, none
			if m.LowerBounds[20] != nil || m.UpperBounds[20] != nil {
				lower, upper = string(m.LowerBounds[20]), string(m.UpperBounds[20])
			}
			if lower != test.lower || upper != test.upper || (m.NaNCounts[20] == int64(times)) != (name == "NaN") {
				t.Errorf("%s, a row group each %v: %q to %q, NaNs %v", name, groupEach, lower, upper, m.NaNCounts)
			}
		}
	}
}

func TestOnlySizesBelowLists(t *testing.T) {
	t.Parallel()
	m := metricsOf(t, write(t, orderSchema, 10, orders(time.Second, 10)))
	for id, want := range map[int]bool{23: true, 27: false, 28: false, 29: true} {
		_, counted := m.NullCounts[id]
		if counted != want || (m.LowerBounds[id] != nil) != want || m.ColumnSizes[id] == 0 {
			t.Errorf("field %d in %+v", id, m)
		}
	}
	if m.Rows != 10 || m.ValueCounts[table.FieldRaw] != 10 || m.NullCounts[table.FieldRaw] != 10 {
		t.Errorf("counts: %+v", m)
	}
}

func TestDecimalsKeepTheirPrecision(t *testing.T) {
	t.Parallel()
	for precision, width := range map[int]int{1: 4, 9: 4, 10: 8, 18: 8, 19: 9, 21: 9, 22: 10, 38: 16} {
		c := newTree([]iceberg.Field{{Kind: iceberg.Decimal, Precision: precision}}).leaves[0]
		nines, power := strings.Repeat("9", precision), "1"+strings.Repeat("0", precision)
		for text, fits := range map[string]bool{nines: true, "-" + nines: true, power: false, "-" + power: false,
			power + "000": false} {
			n, _ := new(big.Int).SetString(text, 10)
			if c.SetDecimal(twosComplement(n)) != fits || c.width != width {
				t.Errorf("%s with precision %d in %d bytes", text, precision, c.width)
			}
		}
	}
}

func TestMisuseFails(t *testing.T) {
	t.Parallel()
	if NewWriter(io.Discard, schemaWith(field(20, iceberg.Struct))).Close() == nil {
		t.Error("wrote a struct without members")
	}
	w := NewWriter(io.Discard, orderSchema)
	w.Column(23).SetString("x")
	if check(t, w.EndRow()); w.Close() == nil {
		t.Error("wrote a member without its struct")
	}
}

var orderSchema = schemaWith(field(20, iceberg.String), field(21, iceberg.Long),
	field(22, iceberg.Struct, field(23, iceberg.String), field(24, iceberg.String)),
	field(25, iceberg.List, field(26, iceberg.Struct, field(27, iceberg.Int), field(28, iceberg.Double))),
	field(29, iceberg.Boolean))

// orders sets rows of orderSchema, one partition after another.
func orders(interval time.Duration, perPartition int) func(*Writer, int) {
	random, id := rand.New(rand.NewPCG(1, 1)), make([]byte, 64)
	return func(w *Writer, row int) {
		var n uint64
		for i := range id {
			if n >>= 4; i%16 == 0 {
				n = random.Uint64()
			}
			id[i] = "0123456789abcdef"[n&15]
		}
		c := w.Columns()
		c[0].SetInt(int32(row / perPartition))
		c[2].SetLong(int64(row%perPartition) * interval.Microseconds())
		c[3].SetBytes(id[:16])
		c[9].SetBytes(id[16:])
		c[10].SetLong(random.Int64N(1e6))
		c[11].Begin()
		c[11].Children[0].SetBytes(id[:1])
		c[11].Children[1].SetBytes(id[1:3])
		c[11].End()
		c[12].Begin()
		for range 2 {
			item := c[12].Children[0]
			item.Begin()
			item.Children[0].SetInt(random.Int32N(5))
			item.Children[1].SetDouble(random.Float64())
			item.End()
			c[12].Next()
		}
		c[12].End()
		c[13].SetBool(row%3 == 0)
	}
}

func TestAnHourOfAYearReadsLittle(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	testenv.NoRace(t)
	const year, perPartition = 365 * 24 * time.Hour, 250_000
	file := write(t, orderSchema, 2*perPartition, orders(year/perPartition, perPartition))
	for _, file := range [][]byte{file, rewrite(t, orderSchema, nil, file)} {
		footer, read := footerOf(t, file)
		for _, g := range footer.RowGroups {
			s, from := g.Columns[2].MetaData.Statistics, year/3
			if integer(s.MinValue) < (from+time.Hour).Microseconds() && integer(s.MaxValue) >= from.Microseconds() {
				read += g.TotalCompressedSize
			}
		}
		if read*50 > int64(len(file)) {
			t.Errorf("reads %d of %d bytes", read, len(file))
		}
	}
}

// TestInterleavedPartitionsReadLittle: history arrives in chunks of each partition in turn. Engines read some more
// than the footer and the matching row groups, so this leaves a margin below 2 %.
func TestInterleavedPartitionsReadLittle(t *testing.T) {
	t.Parallel()
	testenv.All(t)
	testenv.NoRace(t)
	const year, perPartition, chunk = 365 * 24 * time.Hour, 250_000, 7000
	order := orders(year/perPartition, perPartition)
	file := write(t, orderSchema, 24*chunk, func(w *Writer, i int) {
		order(w, i/chunk%4*perPartition+i/(4*chunk)*chunk+i%chunk)
	})
	footer, size := footerOf(t, file)
	var data int64 // on average over the hours of the year
	for _, g := range footer.RowGroups {
		s := g.Columns[2].MetaData.Statistics
		data += g.TotalCompressedSize * (integer(s.MaxValue) - integer(s.MinValue)) / year.Microseconds()
	}
	t.Logf("reads %d bytes of footer and %d of rows, of %d", size, data, len(file))
	if float64(size+data) > .017*float64(len(file)) {
		t.Error("that is too much")
	}
}

func TestManyPartitionsKeepTheFooterSmall(t *testing.T) {
	t.Parallel()
	for _, interval := range []time.Duration{time.Second, 1000 * time.Hour} {
		if _, size := footerOf(t, write(t, orderSchema, 10_000, orders(interval, 10))); size > 10_000 {
			t.Errorf("rows %v apart: %d bytes", interval, size)
		}
	}
}

func TestOnlyRepeatingValuesGetADictionary(t *testing.T) {
	t.Parallel()
	footer, _ := footerOf(t, write(t, orderSchema, 2000, orders(time.Second, 2000)))
	var got []string
	for _, c := range footer.RowGroups[0].Columns {
		if path := c.MetaData.PathInSchema; c.MetaData.DictionaryPageOffset != 0 {
			got = append(got, path[len(path)-1])
		}
	}
	if !reflect.DeepEqual(got, []string{"kafka_partition", "f23", "f24", "f27"}) {
		t.Error(got)
	}
}

// Not parallel: it counts the allocations of the process.
func TestRowsAllocateNothing(t *testing.T) {
	testenv.NoRace(t)
	w, set := NewWriter(io.Discard, schemaWith(append(orderSchema.Fields[9:],
		field(30, iceberg.Map, field(31, iceberg.Int), field(32, iceberg.Int)))...)), orders(1, 1)
	if n := testing.AllocsPerRun(5000, func() {
		set(w, 0)
		m := w.Column(30)
		m.Begin()
		for key := range int32(3) {
			m.Children[0].SetInt(key)
			m.Next()
		}
		m.End()
		check(t, w.EndRow())
	}); n > 0 {
		t.Errorf("%v allocations a row", n)
	}
}

// A heapWatcher notes the highest live heap, after each 4 MiB that are written to it.
type heapWatcher struct{ written, peak int }

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func (h *heapWatcher) Write(b []byte) (int, error) {
	if h.written += len(b); h.written > 4<<20 {
		h.written, h.peak = 0, max(h.peak, liveHeap())
	}
	return len(b), nil
}

// Not parallel: it measures the heap of the process.
func TestMemoryIsBounded(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	noise := make([]byte, 50e6)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for _, test := range []struct{ columns, rows, bytes int }{{2000, 8000, 9000}, {1, 1, len(noise)}} {
		schema := table.BaseSchema()
		for i := range test.columns {
			schema.Fields = append(schema.Fields, field(20+i, iceberg.Binary))
		}
		file := write(t, schema, test.rows, func(w *Writer, row int) {
			w.Column(20 + row/4).SetBytes(noise[row%4*test.bytes:][:test.bytes])
		})
		schema.Fields[0].Name = "renamed, so that nothing is copied"
		before, dst := liveHeap(), new(heapWatcher)
		_, err := Rewrite(t.Context(), dst, schema, sourcesOf(file), nil)
		check(t, err)
		_, footer := footerOf(t, file)
		t.Logf("%+v: %d bytes of heap, %d of footer", test, dst.peak-before, footer)
		if dst.peak-before > MaxMemory+4*test.bytes || footer > 1<<20 {
			t.Fail()
		}
	}
}

func BenchmarkWriter(b *testing.B) {
	w, set := NewWriter(io.Discard, orderSchema), orders(time.Millisecond, math.MaxInt)
	for row := range b.N {
		set(w, row)
		w.Columns()[1].SetLong(int64(row))
		_ = w.EndRow() // Close returns it
	}
	check(b, w.Close())
	b.ReportMetric(float64(w.Size())/float64(b.N), "bytes/row")
}
