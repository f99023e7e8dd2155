package segment

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func prose(size int) []byte { return bytes.Repeat([]byte("a flight. "), size/10) }

// buildOf returns a segment with a batch for each value, and its bytes.
func buildOf(t *testing.T, values ...[]byte) (b *Built, log []byte) {
	t.Helper()
	for i, value := range values {
		one := record.NewBuilder()
		one.Add(int64(i), nil, value)
		batch := one.Build()
		batch.SetBaseOffset(int64(i))
		log = append(log, batch...)
	}
	b, err := Build(Source{Log: bytes.NewReader(log), Bundle: Bundle{Segment: metadata.RemoteSegment{
		EndOffset: int64(len(values)), LogBytes: int64(len(log))}}})
	noError(t, err)
	return b, log
}

// twoObjects is a bucket with one segment.
type twoObjects struct {
	objstore.Bucket
	log, idx []byte
}

func (o twoObjects) Get(_ context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	data := o.idx
	if _, isLog, _ := ParseKey(key); isLog {
		data = o.log
	}
	if length < 0 {
		length = int64(len(data))
	}
	return io.NopCloser(io.NewSectionReader(bytes.NewReader(data), offset, length)), nil
}

func (o twoObjects) Stat(context.Context, string) (objstore.ObjectInfo, error) {
	return objstore.ObjectInfo{Size: int64(len(o.log)), CRC32C: new(crc32.Checksum(o.log, objstore.Castagnoli))}, nil
}

func compressed(t *testing.T, b *Built) twoObjects {
	t.Helper()
	scratch := func(int64) (ScratchFile, error) { return os.CreateTemp(t.TempDir(), "") }
	spool, err := b.Compress(t.Context(), DefaultLevel, scratch, nil)
	if spool == nil {
		t.Fatalf("not compressed: %v", err)
	}
	defer spool.Close()
	o := twoObjects{log: make([]byte, b.Segment.StoredBytes), idx: b.Encode()}
	noError(t, readFullAt(spool, o.log, 0))
	b.Segment.IdxBytes = int64(len(o.idx))
	return o
}

func unpaced(r io.Reader) io.Reader { return r }

// TestCompressedReads: every way to read gives the same bytes, of the object and of each part that a fork
// can have. One batch spans frames, and one frame cannot be compressed.
func TestCompressedReads(t *testing.T) {
	t.Parallel()
	b, log := buildOf(t, prose(100), noise(2<<20), prose(3<<20), prose(5000), prose(2<<20))
	checkReads(t, b, log, compressed)
}

func TestDeferredReads(t *testing.T) {
	t.Parallel()
	b, log := buildOf(t, prose(100_000), noise(2<<20), prose(3<<20), prose(5000), prose(2<<20))
	checkReads(t, b, log, deferred)
}

// checkReads stores b, which has five batches, in a form, and reads it in every way.
func checkReads(t *testing.T, b *Built, log []byte, form func(*testing.T, *Built) twoObjects) {
	t.Helper()
	ctx := t.Context()
	b.Segment.StorageClass = "STANDARD_IA"
	bucket := form(t, b)

	for end := int64(1); end <= 5; end++ {
		want := log[:FindBatch(log, end)]
		row := &metadata.RemoteSegment{Shares: &b.Segment, EndOffset: end, MaxTimestamp: end - 1,
			LogBytes: int64(len(want)), LogCRC32C: crc32.Checksum(want, objstore.Castagnoli),
			IdxBytes: b.Segment.IdxBytes}
		noError(t, errors.Join(Verify(ctx, bucket, row, unpaced), VerifyMetadata(ctx, bucket, row)))

		got := map[string][]byte{}
		noError(t, EachBatch(ctx, bucket, row, func(b record.Batch) error {
			got["batches"] = append(got["batches"], b...)
			return nil
		}))
		at, half := LogAt(ctx, bucket, row, row.LogBytes), row.LogBytes/2
		data := make([]byte, len(want))
		noError(t, errors.Join(readFullAt(at, data[half:], half), readFullAt(at, data[:half], 0)))
		got["backwards"] = data

		table, err := FetchForReading(ctx, bucket, row)
		noError(t, err)
		sum, err := SummarizeBytes(ctx, bucket, row)
		noError(t, err)
		for how, table := range map[string]*Bundle{"chunks": table,
			"without the index": {Chunks: sum.Chunks, StoredEnds: sum.StoredEnds}} {
			for i := range table.Chunks {
				chunk, err := FetchChunk(ctx, bucket, table, row, i)
				noError(t, err)
				got[how] = append(got[how], chunk...)
			}
		}
		for i := range table.Blocks {
			block, err := FetchChunk(ctx, bucket, BlockTable(table), row, i)
			noError(t, err)
			got["blocks"] = append(got["blocks"], block...)
		}
		if IsPart(row) {
			got["blocks"] = append(got["blocks"], want[table.Chunks[len(table.Chunks)-1].Position:]...)
		}
		for how, data := range got {
			if !bytes.Equal(data, want) {
				t.Errorf("below offset %d, %s: other bytes", end, how)
			}
		}
	}

	found, err := Describe(ctx, bucket, b.Segment)
	noError(t, err)
	if found.Segment.State = b.Segment.State; found.Segment != b.Segment {
		t.Errorf("a restore finds %+v, want %+v", found.Segment, b.Segment)
	}
}

func TestZstdGivesTheSegmentBack(t *testing.T) {
	t.Parallel()
	for name, form := range compressedForms {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, log := buildOf(t, prose(5<<20), noise(100))
			checkWithZstd(t, form(t, b).log, log)
		})
	}
}

func checkWithZstd(t *testing.T, object, log []byte) {
	t.Helper()
	plain, err := zstd.NewReader(bytes.NewReader(object))
	noError(t, err)
	defer plain.Close()
	if got, err := io.ReadAll(plain); err != nil || !bytes.Equal(got, log) {
		t.Errorf("the library: %d of %d bytes, %v", len(got), len(log), err)
	}

	program := exec.CommandContext(t.Context(), "zstd", "-dc")
	program.Stdin = bytes.NewReader(object)
	if got, err := program.Output(); !errors.Is(err, exec.ErrNotFound) && (err != nil || !bytes.Equal(got, log)) {
		t.Errorf("the program: %d of %d bytes, %v", len(got), len(log), err)
	}
}

type countedReads struct {
	io.ReaderAt
	bytes int
}

func (c *countedReads) ReadAt(p []byte, offset int64) (int, error) {
	c.bytes += len(p)
	return c.ReaderAt.ReadAt(p, offset)
}

func TestIncompressibleDataIsOnlySampled(t *testing.T) {
	t.Parallel()
	b, log := buildOf(t, noise(8<<20))
	reads := &countedReads{ReaderAt: b.Log}
	b.Log = reads
	spool, err := b.Compress(t.Context(), DefaultLevel, nil, nil)
	if version := b.Encode()[7]; spool != nil || err != nil || reads.bytes > len(log)/10 || version != 1 {
		t.Errorf("%v; %d bytes were read, the bundle has version %d", err, reads.bytes, version)
	}
}

// TestCompressChecksItsInput: the store checks only the compressed bytes.
func TestCompressChecksItsInput(t *testing.T) {
	t.Parallel()
	b, log := buildOf(t, prose(5000))
	log[1000] ^= 1
	if spool, err := b.Compress(t.Context(), DefaultLevel, nil, nil); spool != nil || !errors.Is(err, ErrDamaged) {
		t.Errorf("a bit that flipped after Build: %v", err)
	}
}

// TestCompressedDamage: each flipped byte and each missing end is damage, and no broken connection is.
func TestCompressedDamage(t *testing.T) {
	t.Parallel()
	b, _ := buildOf(t, prose(5000))
	sound, row := compressed(t, b), &b.Segment
	ignore := func(record.Batch) error { return nil }
	for i := range sound.log {
		flipped := slices.Clone(sound.log)
		flipped[i] ^= 0x10
		for _, object := range [][]byte{flipped, sound.log[:max(i, 1)]} {
			_, ofChunk := DecodeChunk(&b.Bundle, row, 0, object)
			ofHead := VerifyMetadata(t.Context(), twoObjects{log: object, idx: sound.idx}, row)
			for _, err := range []error{ofChunk, ofHead, ReadBatches(bytes.NewReader(object), "", ignore)} {
				if !SaysDamaged(err) {
					t.Errorf("byte %d of %d: %v", i, len(object), err)
				}
			}
		}
		broken := io.MultiReader(bytes.NewReader(sound.log[:i]), iotest.ErrReader(io.ErrUnexpectedEOF))
		if err := ReadBatches(broken, "", ignore); err == nil || SaysDamaged(err) {
			t.Errorf("the connection breaks at byte %d: %v", i, err)
		}
	}
}

// FuzzFrames: both readers agree, and no frame yields more than its header says or the format allows.
func FuzzFrames(f *testing.F) {
	bomb := encodeFrame(nil, make([]byte, 4*maxFrameBytes))
	f.Add(slices.Clone(bomb))
	binary.BigEndian.PutUint32(bomb[16:], 100)
	f.Add(bomb)
	f.Add(slices.Concat(encodeFrame(nil, prose(500)), encodeFrame(nil, noise(30))))
	f.Fuzz(func(t *testing.T, data []byte) {
		_ = sampleBundle(false).decodeStored(data)
		if n := len(data); n > 0 && n <= maxFrameBytes {
			again := make([]byte, n)
			if err := decodeFrames(again, encodeFrame(nil, data)); err != nil || !bytes.Equal(again, data) {
				t.Fatalf("round trip: %v", err)
			}
		}

		// Hardly any change would get past the checksum.
		data = slices.Clone(data)
		if stored, _, err := frameSizes(data); err == nil && stored <= len(data) {
			binary.BigEndian.PutUint32(data[8:], crc32.Checksum(data[12:stored], objstore.Castagnoli))
		}
		d := newDecompressor(bytes.NewReader(data))
		streamed, err := io.ReadAll(io.NewSectionReader(d, 0, 4*maxFrameBytes))
		if err != nil && !SaysDamaged(err) || len(d.content) > maxFrameBytes {
			t.Fatalf("%v, with a buffer of %d bytes", err, len(d.content))
		}
		whole := make([]byte, len(streamed))
		if err := decodeFrames(whole, data); err != nil || !bytes.Equal(whole, streamed) {
			t.Fatalf("the readers disagree: %v", err)
		}
	})
}
