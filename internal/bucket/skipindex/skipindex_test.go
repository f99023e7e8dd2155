package skipindex

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// An object is a bucket with one skip index.
type object struct {
	objstore.Bucket
	row         metadata.RemoteSegment
	data        []byte
	oldest      int64
	gets, bytes int64
}

func (o *object) Get(_ context.Context, _ string, offset, length int64) (io.ReadCloser, error) {
	o.gets, o.bytes = o.gets+1, o.bytes+length
	return io.NopCloser(bytes.NewReader(o.data[offset : offset+length])), nil
}

func (o *object) open(t testing.TB) (*Index, error) {
	o.row.IdxBytes = int64(len(o.data))
	return Open(t.Context(), o, "key", &o.row)
}

func (o *object) mustOpen(t *testing.T) *Index {
	t.Helper()
	x, err := o.open(t)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func (o *object) check(t *testing.T, batches ...record.Batch) error {
	x, err := o.open(t)
	if err != nil {
		return err
	}
	c := NewChecker(x)
	for _, b := range batches {
		c.Add(t.Context(), b)
	}
	return c.Finish(t.Context())
}

func build(memory int64, batches ...record.Batch) *object {
	o := &object{}
	for _, b := range batches {
		b.SetBaseOffset(o.row.EndOffset)
		o.row.EndOffset = b.LastOffset() + 1
	}
	builder := NewBuilder(&o.row, o.row.EndOffset, min(memory, FilterMemory(o.row.EndOffset)))
	for _, b := range batches {
		builder.Add(b)
	}
	o.data, o.oldest = builder.Finish()
	return o
}

func keyOf(i int) []byte { return fmt.Appendf(nil, "key-%d", i) }

func numbered(records, distinct int) record.Batch {
	b := record.NewBuilder()
	for i := range records {
		b.Add(5, keyOf(i%distinct), nil)
	}
	return b.Build()
}

func probe(t *testing.T, x *Index, keys ...[]byte) []Range {
	t.Helper()
	var hashes []uint64
	for _, key := range keys {
		hashes = append(hashes, HashKey(x.Seed(), key))
	}
	ranges, err := x.Probe(t.Context(), hashes)
	if err != nil {
		t.Fatal(err)
	}
	return ranges
}

func TestSizeAndFalsePositives(t *testing.T) {
	t.Parallel()
	const keys = 50_000
	o := build(MaxMemory, numbered(2*keys, keys))
	x := o.mustOpen(t)
	if probe(t, x, keyOf(7)) == nil || o.gets > 2 || o.bytes > 21<<10 || len(o.data)*8 > 18*keys {
		t.Errorf("a probe reads %d of %d bytes in %d requests", o.bytes, len(o.data), o.gets)
	}
	positives := 0
	for i := range 100 {
		var absent [][]byte
		for j := range 1000 {
			absent = append(absent, keyOf(keys+i*1000+j))
		}
		positives += len(probe(t, x, absent...))
		if i%10 == 0 && probe(t, x, append(absent, keyOf(i))...) == nil {
			t.Errorf("key %d is not found among others", i)
		}
	}
	if positives > 5 {
		t.Errorf("%d false positives in 100,000", positives)
	}
}

// TestNoFalseNegatives: with little memory there are several sets, and then offsets without any.
func TestNoFalseNegatives(t *testing.T) {
	t.Parallel()
	const records = 10_000
	batch := numbered(records, records)
	for memory, covered := range map[int64]bool{0: false, 1: false, 10_000: false, 40_000: true, MaxMemory: true} {
		o := build(memory, batch)
		x := o.mustOpen(t)
		if err := o.check(t, batch); err != nil || sizeOf(x.blocks) > memory || HasFilter(o.data) != (memory > 1) {
			t.Errorf("memory %d: %d bytes: %v", memory, len(o.data), err)
		}
		if got := probe(t, x, keyOf(-1)); covered != (got == nil) {
			t.Errorf("memory %d: an absent key may be in %v", memory, got)
		}
		for i := int64(0); i < records; i += 99 {
			got := probe(t, x, keyOf(int(i)))
			if !slices.ContainsFunc(got, func(r Range) bool { return r.First <= i && i < r.End }) {
				t.Errorf("memory %d: offset %d is not in %v", memory, i, got)
			}
		}
	}
}

func TestKindsOfKeys(t *testing.T) {
	t.Parallel()
	large := bytes.Repeat([]byte("k"), 2<<20) // more than a decoder's buffer
	for i, c := range []struct {
		key    []byte
		header string
		schema bool
	}{{}, {key: []byte{}}, {key: large}, {key: make([]byte, 5), schema: true},
		{key: bytes.Repeat([]byte{1}, 17), schema: true}, {large, "__key_schema_id", true}} {
		b := record.NewBuilder()
		b.Codec = record.Snappy
		x := build(MaxMemory, b.Add(1, c.key, nil, record.Header{Key: c.header, Value: []byte{0}}).Build()).mustOpen(t)
		if probe(t, x, c.key) == nil || probe(t, x, keyOf(0)) != nil || x.HasSchemaKeys() != c.schema {
			t.Errorf("case %d: %+v", i, x.footer)
		}
	}
}

// TestFiltersSayWhetherKeysDecode: else a search by a decoded key would skip its segment.
func TestFiltersSayWhetherKeysDecode(t *testing.T) {
	t.Parallel()
	spaces := string(bytes.Repeat([]byte(" "), 2*hashedBytes))
	for key, isJSON := range map[string]bool{"": false, " a": false, "7": false, `"a"`: false, "{user}:7": false,
		`{"id":7}`: true, "\n{ \"id\":7}": true, "{}": true, "[7]": true, spaces + "[7]": true,
		"{" + spaces + "}": true} {
		batch := record.NewBuilder().Add(1, []byte(key), nil).Add(1, keyOf(0), nil).Build()
		o := build(MaxMemory, batch)
		if x := o.mustOpen(t); x.HasJSONKeys() != isJSON || x.HasOnlyPlainKeys() == isJSON || o.check(t, batch) != nil {
			t.Errorf("%.20q: %+v", key, x.footer)
		}
	}
}

func TestMinimumTimestamps(t *testing.T) {
	t.Parallel()
	unordered := func(codec record.Codec) record.Batch {
		b := record.NewBuilder()
		b.Codec = codec
		return b.Add(30, nil, nil).Add(10, nil, nil).Add(20, nil, nil).Build()
	}
	appended, broken := unordered(record.None), unordered(record.Snappy)
	appended.SetMaxTimestamp(99, true)
	clear(broken.Records())
	for _, memory := range []int64{0, MaxMemory} {
		for want, b := range map[int64]record.Batch{10: unordered(record.Snappy), 99: appended, math.MinInt64: broken} {
			if o := build(memory, b); o.oldest != want || probe(t, o.mustOpen(t), nil) == nil {
				t.Errorf("memory %d: minimum %d, want %d", memory, o.oldest, want)
			}
		}
	}

	x := build(0, record.NewBuilder().Add(50, nil, make([]byte, ChunkBytes)).Build(), unordered(0)).mustOpen(t)
	if got := fmt.Sprint(x.During(0, 9), x.During(0, 10), x.During(31, 49), x.During(50, 50)); got !=
		"[] [{1 4}] [] [{0 1}]" {
		t.Error(got)
	}
}

func TestDamageIsDetected(t *testing.T) {
	t.Parallel()
	o := build(MaxMemory, numbered(20, 20))
	for i := range o.data {
		o.data[i] ^= 1
		if err := o.check(t); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrMissing) {
			t.Errorf("byte %d: %v", i, err)
		}
		o.data[i] ^= 1
	}
	for name, b := range map[string]*record.Builder{"key": record.NewBuilder().Add(5, keyOf(20), nil),
		"time": record.NewBuilder().Add(4, keyOf(0), nil)} {
		if err := o.check(t, b.Build()); !errors.Is(err, ErrDamaged) {
			t.Errorf("another %s: %v", name, err)
		}
	}
	if o.row.LogCRC32C++; !errors.Is(o.check(t), ErrDamaged) {
		t.Error("the index of another segment is accepted")
	}
}

// TestStoredFormat: with another hash or code, stored filters would lose keys.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	const want = "1a01186451991c000000000000000000000000000000030000000000000000000000000000000000" +
		"00000000000000000000000000010001000000000000000300000000000000050000000000000005" +
		"00000000000000030000000310000000071eb178e90000005ea4dda1d656415256534b5031"
	// That is the index of release 0.4.0. Now a byte follows in the footer, which says that no key is JSON.
	o := build(MaxMemory, numbered(3, 3))
	if got := hex.EncodeToString(o.data[:len(o.data)-suffixBytes]); got != want[:len(want)-2*suffixBytes]+"01" {
		t.Error(got)
	}
	o.data, _ = hex.DecodeString(want)
	if x := o.mustOpen(t); probe(t, x, keyOf(1)) == nil || x.HasOnlyPlainKeys() || x.HasJSONKeys() {
		t.Errorf("release 0.4.0 has not said whether keys are JSON: %+v", x.footer)
	}
	if HashKey(uuid.UUID{1}, nil) == HashKey(uuid.UUID{2}, nil) {
		t.Error("the seed does not count")
	}
}

// FuzzIndex repairs the footer's checksum, so that inputs reach the parser.
func FuzzIndex(f *testing.F) {
	batch := numbered(300, 300)
	for _, memory := range []int64{0, 1000, MaxMemory} {
		f.Add(build(memory, batch).data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		o := &object{data: slices.Clone(data), row: metadata.RemoteSegment{EndOffset: 300}}
		if size, err := footerSize(data); err == nil && size <= int64(len(data)) {
			sum := crc32.Checksum(data[len(data)-int(size):len(data)-suffixBytes], objstore.Castagnoli)
			binary.BigEndian.PutUint32(o.data[len(data)-12:], sum)
		}
		HasFilter(o.data)
		if !slices.IsSorted(set{Bits: minBits}.decode(nil, 0, data)) {
			t.Error("the values of a block do not ascend")
		}
		if x, err := o.open(t); err == nil {
			_, _ = x.Probe(t.Context(), []uint64{0, math.MaxUint64})
			if o.check(t, batch) == nil && (probe(t, x, keyOf(7)) == nil || x.During(5, 5) == nil) {
				t.Error("a verified index loses a record")
			}
		}
	})
}

// BenchmarkBuild counts uncompressed bytes, of 1 kB records with distinct keys.
func BenchmarkBuild(b *testing.B) {
	for _, codec := range []record.Codec{record.None, record.Zstd} {
		var batches []record.Batch
		for i := range 200 {
			batch := record.NewBuilder()
			batch.Codec = codec
			for j := range 50 {
				var value []byte
				for len(value) < 1000 {
					value = fmt.Appendf(value, `"field%d":%d,`, len(value)/16, (i*50+j)*len(value)%9973)
				}
				batch.Add(5, keyOf(i*50+j), value)
			}
			batches = append(batches, batch.Build())
		}
		for _, memory := range []int64{0, MaxMemory} {
			b.Run(fmt.Sprintf("%v/filter=%t", codec, memory > 0), func(b *testing.B) {
				b.SetBytes(10_000_000)
				for b.Loop() {
					build(memory, batches...)
				}
			})
		}
	}
}
