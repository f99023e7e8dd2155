package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testenv"
)

func sample(codec Codec, n int) Batch {
	b := NewBuilder()
	b.Codec = codec
	b.ProducerID = 12
	b.ProducerEpoch = 3
	b.BaseSequence = math.MaxInt32 - 1
	b.Transactional = true
	for i := range n {
		b.Add(1600000000000-int64(i%3), fmt.Appendf(nil, "key-%d", i), bytes.Repeat([]byte("varve "), i),
			Header{Key: "a"}, Header{Key: "é", Value: []byte{}}, Header{Key: "a", Value: []byte("v")})
	}
	b.Add(1600000000009, nil, nil)
	return b.Build()
}

// seen is what a walk shows, copied.
func seen(t *testing.T, b Batch) (out []string) {
	t.Helper()
	err := b.Walk(0, func(r *Record) error {
		headers, err := ParseHeaders(r)
		out = append(out, fmt.Sprintf("%d %d %q %v %q %v %q", r.Offset(b), r.Timestamp(b), r.Key, r.Key == nil, r.Value,
			r.Value == nil, headers))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestBuilderIsReadByKmsg(t *testing.T) {
	b := sample(None, 5)
	var k kmsg.RecordBatch
	if err := k.ReadFrom(b); err != nil {
		t.Fatal(err)
	}
	if uint32(k.CRC) != b.CRC() || k.NumRecords != b.Count() || k.ProducerID != 12 || k.ProducerEpoch != 3 ||
		k.MaxTimestamp != b.MaxTimestamp() ||
		k.LastOffsetDelta != b.LastOffsetDelta() || k.FirstSequence != b.BaseSequence() ||
		int64(k.Length)+LogOverhead != b.Size() {
		t.Fatalf("kmsg reads %+v", k)
	}
	if b.LastSequence() != 3 || !b.Transactional() || b.Control() || b.LogAppendTime() ||
		b.MaxTimestamp() != 1600000000009 || b.BaseTimestamp() != 1600000000000 {
		t.Fatalf("last sequence %d, times %d, %d", b.LastSequence(), b.BaseTimestamp(), b.MaxTimestamp())
	}
}

func TestRewriteKeepsRecords(t *testing.T) {
	for from := None; from <= Zstd; from++ {
		for to := None; to <= Zstd; to++ {
			a := sample(from, 40)
			a.SetBaseOffset(77)
			b, err := Rewrite(a, to)
			if err != nil {
				t.Fatal(err)
			}
			if b.Codec() != to || !b.CheckCRC() || b.BaseSequence() != a.BaseSequence() || !b.Transactional() ||
				b.MaxTimestamp() != a.MaxTimestamp() {
				t.Fatalf("%v to %v: header changed", from, to)
			}
			if got, want := seen(t, b), seen(t, a); !slices.Equal(got, want) {
				t.Fatalf("%v to %v:\n got %q\nwant %q", from, to, got, want)
			}
		}
	}
}

// TestWhatIsRewrittenCanBeRead: a batch may decompress to so much for its size, and a rewrite makes
// it smaller.
func TestWhatIsRewrittenCanBeRead(t *testing.T) {
	testenv.All(t)
	noise := make([]byte, 1<<20)
	rand.NewChaCha8([32]byte{}).Read(noise)
	b := NewBuilder().Add(7, []byte("noise"), noise).
		Add(8, []byte("zeros"), make([]byte, baseBytes+8<<20)).
		Add(9, []byte("gone"), nil)
	b.Codec = Zstd
	batch := b.Build()

	read := func(what string, b Batch) {
		t.Helper()
		if err := b.Skim(func(*Record) error { return nil }); err != nil {
			t.Fatalf("%s: %d bytes of %v: %v", what, len(b), b.Codec(), err)
		}
	}

	read("the batch", batch)
	left, _, err := Filter(batch, func(r *Record) bool { return string(r.Key) != "noise" })
	if err != nil {
		t.Fatal(err)
	}
	read("what compaction leaves", left)
	if left, err = WithDeleteHorizon(left, 1000); err != nil {
		t.Fatal(err)
	}
	read("with a delete horizon", left)
	if _, err := Rewrite(left, Zstd); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("a batch that nobody would read: %v", err)
	}
}

func TestStampingKeepsTheCRC(t *testing.T) {
	b := sample(Snappy, 3)
	crc := b.CRC()
	b.SetBaseOffset(1 << 40)
	b.SetLeaderEpoch(9)
	b.SetMaxTimestamp(b.MaxTimestamp(), false)
	if b.CRC() != crc || !b.CheckCRC() || b.BaseOffset() != 1<<40 || b.LeaderEpoch() != 9 || b.LastOffset() != 1<<40+3 {
		t.Fatal("stamping outside of the CRC changed it")
	}
	b.SetMaxTimestamp(5, true)
	if b.CRC() == crc || !b.CheckCRC() || !b.LogAppendTime() || b.MaxTimestamp() != 5 || b.Codec() != Snappy {
		t.Fatal("the CRC does not cover the new timestamp")
	}
	b[len(b)-1] ^= 1
	if b.CheckCRC() {
		t.Fatal("a flipped bit goes unnoticed")
	}
}

func TestSplit(t *testing.T) {
	a := sample(None, 1)
	b := sample(LZ4, 2)
	first, rest, err := Split(slices.Concat(a, b))
	if err != nil || !bytes.Equal(first, a) || !bytes.Equal(rest, b) {
		t.Fatalf("%d and %d bytes, %v", len(first), len(rest), err)
	}
	short := slices.Clone(a)
	short[posLength+3] = 10 // no room for a header
	short[posLength+2] = 0
	for _, bad := range [][]byte{nil, a[:60], a[:len(a)-1], short} {
		if _, _, err := Split(bad); !errors.Is(err, kerr.CorruptMessage) {
			t.Errorf("%d bytes: %v", len(bad), err)
		}
	}
}

// raw makes a batch of count records whose compressed bytes are given.
func raw(codec Codec, count int32, data []byte) Batch {
	b := append(slices.Clone(NewBuilder().Build()), data...)
	b[posAttributes+1] = byte(codec)
	binary.BigEndian.PutUint32(b[posLength:], uint32(len(b)-LogOverhead))
	binary.BigEndian.PutUint32(b[posCount:], uint32(count))
	Batch(b).seal()
	return b
}

// TestBombs: what expands beyond the bound is refused, and a claim alone costs nothing.
func TestBombs(t *testing.T) {
	const bound = 1 << 20
	zeros := make([]byte, 64<<20)
	copy(zeros, []byte{0x80, 0x80, 0x80, 0x3e}) // the length of a record: 62 MiB

	var gz bytes.Buffer
	w := gzip.NewWriter(&gz)
	if _, err := w.Write(zeros); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	z, err := zstd.NewWriter(nil, zstd.WithWindowSize(64<<20))
	if err != nil {
		t.Fatal(err)
	}
	l, err := compress(LZ4, nil, zeros)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		what string
		b    Batch
	}{
		{"gzip", raw(Gzip, 1, gz.Bytes())}, {"zstd", raw(Zstd, 1, z.EncodeAll(zeros, nil))},
		{"lz4", raw(LZ4, 1, l)}, {"snappy", raw(Snappy, 1, snappy.Encode(nil, zeros))},
		{"xerial", raw(Snappy, 1, (&Builder{Codec: Snappy, records: zeros}).Build().Records())},
		{"snappy that claims 4 GiB", raw(Snappy, 1, []byte{0xff, 0xff, 0xff, 0xff, 0x0f, 0})},
		{"zstd with a window of 128 MiB", raw(Zstd, 1, []byte{0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x88, 0x01, 0x00, 0x00})},
	} {
		err := c.b.Walk(bound, func(*Record) error { return nil })
		if !errors.Is(err, kerr.MessageTooLarge) && !errors.Is(err, kerr.CorruptMessage) &&
			!errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("%s: %v", c.what, err)
		}
	}

	if err := raw(Codec(5), 1, []byte{1}).Walk(0, nil); !errors.Is(err, kerr.UnsupportedCompressionType) {
		t.Errorf("codec 5: %v", err)
	}
}

// skimmed is what Skim shows.
func skimmed(t *testing.T, b Batch) (out []string) {
	t.Helper()
	err := b.Skim(func(r *Record) error {
		out = append(out, fmt.Sprint(r.Offset(b), r.Timestamp(b), r.Key == nil, r.Value == nil, r.HeaderCount))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestSkimHoldsNoRecord: the memory that a skim takes does not follow the size of a record,
// whatever of it is large.
func TestSkimHoldsNoRecord(t *testing.T) {
	large := make([]byte, 20<<20)
	plain := NewBuilder().Add(7, nil, []byte("before")).
		Add(8, large, nil, Header{Key: "a"}).
		Add(9, []byte{}, large, Header{Key: "b", Value: large}).
		Add(6, []byte("key"), nil)
	want := skimmed(t, plain.Build())

	for codec := Gzip; codec <= Zstd; codec++ {
		plain.Codec = codec
		b := plain.Build()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := skimmed(t, b)
		runtime.ReadMemStats(&after)

		if !slices.Equal(got, want) {
			t.Errorf("%v: got %q\nwant %q", codec, got, want)
		}
		if took := (after.TotalAlloc - before.TotalAlloc) >> 20; took > 15 { // a decoder with a window of 8 MiB
			t.Errorf("%v: %d MiB were allocated for records of 60 MiB", codec, took)
		}

		for _, delta := range []int32{-1, 1} {
			b[posCount+3] = byte(4 + delta)
			if err := b.Skim(func(*Record) error { return nil }); !errors.Is(err, kerr.InvalidRecord) {
				t.Errorf("%v, count off by %d: %v", codec, delta, err)
			}
		}
	}
}

// TestSkimRefusesWhatWalkRefuses: lengths that do not add up, in a record that is larger than the
// buffer.
func TestSkimRefusesWhatWalkRefuses(t *testing.T) {
	size := 3 * streamBuffer
	good := NewBuilder().Add(7, make([]byte, size), make([]byte, size),
		Header{Key: "a", Value: make([]byte, size)}).Build().Records()
	value := 3 + 1 + 1 + 1 + 3 + size // of the record: length, attributes, timestamp, offset, key
	for what, at := range map[string]int{"record": 0, "key": 6, "value": value, "headers": value + 3 + size,
		"header key": value + 4 + size, "header value": value + 6 + size} {
		for _, change := range []byte{1, 2, 0x40} {
			data := slices.Clone(good)
			data[at] ^= change
			b := raw(Zstd, 1, must(compress(Zstd, nil, data)))
			walked := b.Walk(0, func(*Record) error { return nil })
			skimmed := b.Skim(func(*Record) error { return nil })
			if !errors.Is(walked, kerr.InvalidRecord) || !errors.Is(skimmed, kerr.InvalidRecord) {
				t.Errorf("%s, %#x: Walk says %v, Skim %v", what, change, walked, skimmed)
			}
		}
	}
}

// TestAGiBInThirtyKB: the bound of a batch follows its size, and what comes before the bound is not
// held.
func TestAGiBInThirtyKB(t *testing.T) {
	const blocks, blockSize = 8 << 10, 128 << 10
	zeros := int64(blocks * blockSize)

	// The record: attributes, timestamp, offset, no key, a value. The last zero is the number of
	// its headers.
	start := binary.AppendVarint([]byte{0, 0, 0, 1}, zeros-1)
	start = append(binary.AppendVarint(nil, int64(len(start))+zeros), start...)

	// The frame: a window of 2 MiB, a block that is not compressed, and blocks of a repeated byte.
	frame := []byte{0x28, 0xb5, 0x2f, 0xfd, 0, 0x58, byte(len(start) << 3), 0, 0}
	frame = append(frame, start...)
	for i := range blocks {
		header := uint32(blockSize<<3 | 1<<1)
		if i == blocks-1 {
			header |= 1
		}
		frame = append(frame, byte(header), byte(header>>8), byte(header>>16), 0)
	}

	b := raw(Zstd, 1, frame)
	if err := b.walkCompressed(2*zeros, &excerpt{}, func(*Record) error { return nil }); err != nil {
		t.Fatalf("the batch is not sound: %v", err)
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := b.Skim(func(*Record) error { return nil })
	runtime.ReadMemStats(&after)
	if took := (after.TotalAlloc - before.TotalAlloc) >> 20; !errors.Is(err, kerr.MessageTooLarge) || took > 15 {
		t.Errorf("%d bytes: %v after %d MiB", len(b), err, took)
	}
	if err := b.Walk(0, func(*Record) error { return nil }); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("Walk: %v", err)
	}
}

func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

// TestLargeWindows: Java's producer asks for windows of up to 128 MiB at its highest levels,
// however little it sends.
func TestLargeWindows(t *testing.T) {
	for _, c := range []struct {
		size int
		want error
	}{{1 << 10, nil}, {5 << 20, nil}, {31 << 20, nil}, {40 << 20, kerr.MessageTooLarge}} {
		var out bytes.Buffer
		w, err := zstd.NewWriter(&out, zstd.WithWindowSize(128<<20))
		if err != nil {
			t.Fatal(err)
		}

		data := NewBuilder().Add(7, nil, make([]byte, c.size)).Build().Records()
		for len(data) > 0 && err == nil { // in pieces: the size is not known when the header is written
			n := min(len(data), 1<<20)
			_, err = w.Write(data[:n])
			data = data[n:]
		}
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}

		var h zstd.Header
		if err := h.Decode(out.Bytes()); err != nil {
			t.Fatal(err)
		}
		for range 2 * wholeFrames { // each gives back its slot
			if err := raw(Zstd, 1, out.Bytes()).Skim(func(*Record) error { return nil }); !errors.Is(err, c.want) {
				t.Fatalf("%d bytes, window of %d: %v", c.size, h.WindowSize, err)
			}
		}
	}
}

// TestLargeWindowsOverText: what is decoded whole may outgrow a buffer in the middle of a block,
// which the decoder reports otherwise than at its end.
func TestLargeWindowsOverText(t *testing.T) {
	var text []byte
	for i := 0; len(text) < 3<<20; i++ {
		text = fmt.Appendf(text, "event %d of %d; ", i, i*i%1009)
	}

	var out bytes.Buffer
	w, err := zstd.NewWriter(&out, zstd.WithWindowSize(128<<20))
	if err != nil {
		t.Fatal(err)
	}
	data := NewBuilder().Add(7, nil, text).Build().Records()
	for piece := range slices.Chunk(data, 100_000) {
		if _, err := w.Write(piece); err != nil {
			t.Fatal(err)
		}
		if err := w.Flush(); err != nil { // ends a block
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}

	err = raw(Zstd, 1, out.Bytes()).Walk(0, func(r *Record) error {
		if !bytes.Equal(r.Value, text) {
			t.Errorf("%d bytes came out of %d", len(r.Value), len(text))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	err = raw(Zstd, 1, out.Bytes()).Walk(2<<20, func(*Record) error { return nil })
	if !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("more than the bound: %v", err)
	}
}

func TestWalkFindsWrongCounts(t *testing.T) {
	for codec := None; codec <= Zstd; codec++ {
		for _, delta := range []int32{-1, 1} {
			b := sample(codec, 3)
			b[posCount+3] = byte(b.Count() + delta)
			if err := b.Walk(0, func(*Record) error { return nil }); !errors.Is(err, kerr.InvalidRecord) {
				t.Errorf("%v, count off by %d: %v", codec, delta, err)
			}
		}
	}
}

func TestBareSnappyBlock(t *testing.T) {
	plain := sample(None, 4)
	if got, want := seen(t, withTimes(raw(Snappy, 5, snappy.Encode(nil, plain.Records())), plain)),
		seen(t, plain); !slices.Equal(got, want) {
		t.Fatalf("got %q\nwant %q", got, want)
	}
}

// withTimes gives b the timestamps of from.
func withTimes(b, from Batch) Batch {
	copy(b[posLastDelta:posProducerID], from[posLastDelta:posProducerID])
	b.seal()
	return b
}

func TestMarker(t *testing.T) {
	for _, want := range []Marker{{true, 7}, {false, 0}} {
		b := NewMarker(5, 2, want, 99)
		got, ok, err := ParseMarker(b)
		if err != nil || !ok || got != want || !b.Control() || !b.Transactional() || b.ProducerID() != 5 ||
			b.MaxTimestamp() != 99 || !b.CheckCRC() {
			t.Fatalf("%+v became %+v, %v, %v", want, got, ok, err)
		}
	}
}

func TestSequencesWrap(t *testing.T) {
	for _, c := range [][3]int32{{0, 0, 0}, {5, 3, 8}, {math.MaxInt32, 1, 0}, {math.MaxInt32 - 1, 3, 1}} {
		if got := AddSequence(c[0], c[1]); got != c[2] {
			t.Errorf("%d + %d = %d", c[0], c[1], got)
		}
		if got := SubSequence(c[2], c[1]); got != c[0] {
			t.Errorf("%d - %d = %d", c[2], c[1], got)
		}
	}
}
