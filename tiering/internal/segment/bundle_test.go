package segment

import (
	"bytes"
	"errors"
	"hash/crc32"
	"reflect"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

func sampleBundle(txns bool) *Bundle {
	b := &Bundle{ClusterID: uuid.New(), Topic: "events", Index: []byte("index"), TimeIndex: []byte("time index"),
		Producers:    []byte{},
		LeaderEpochs: []commitlog.EpochEntry{{Epoch: 0, StartOffset: 0}, {Epoch: 7, StartOffset: 90}},
		Chunks:       []Chunk{{0, 4 << 20, 100, 1700000000000, 1}, {4 << 20, 500, 900, -1, 2}},
		Segment: metadata.RemoteSegment{ID: uuid.New(), TopicPartition: metadata.TopicPartition{TopicID: uuid.New(),
			Partition: 3}, BaseOffset: 100,
			EndOffset: 1000, LeaderEpoch: 7, MaxTimestamp: 1700000000000, LogBytes: 4<<20 + 500, LogCRC32C: 99}}
	if txns {
		b.TxnIndex = []byte("aborted")
		b.Lineage = &Lineage{Incarnation: uuid.New(), Sequence: 1 << 60, Cause: metadata.CauseMerge,
			Replaces: []uuid.UUID{uuid.New(), uuid.New()}, LogStart: 70}
	}
	return b
}

func compressedBundle() *Bundle {
	b := sampleBundle(true)
	b.StoredEnds, b.StoredCRC32C = []int64{1000, 1100}, 5
	b.Segment.StoredBytes, b.Segment.StorageClass = 1100, "GLACIER_IR"
	return b
}

// TestBundle: what was encoded comes back.
func TestBundle(t *testing.T) {
	t.Parallel()
	for _, want := range []*Bundle{sampleBundle(false), sampleBundle(true), compressedBundle()} {
		got, err := Decode(want.Encode())
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v\nwant %+v", got, want)
		}
	}
}

// TestBundleDamage: no flipped byte and no missing end goes unnoticed.
func TestBundleDamage(t *testing.T) {
	t.Parallel()
	data := compressedBundle().Encode()
	for i := range data {
		broken := bytes.Clone(data)
		broken[i] ^= 0x10
		if _, err := Decode(broken); err == nil {
			t.Errorf("byte %d of %d flipped: accepted", i, len(data))
		}
		if _, err := Decode(data[:i]); err == nil {
			t.Errorf("cut at %d: accepted", i)
		}
	}
}

// TestBundleHead: the bound holds for the longest topic name and for any size of segment, and the
// head is checked like the whole.
func TestBundleHead(t *testing.T) {
	t.Parallel()
	b := sampleBundle(true)
	b.Topic = strings.Repeat("t", 249)
	b.Index = make([]byte, 1<<20)
	data := b.Encode()
	n := HeadBytes(b.Segment.LogBytes)
	head, err := DecodeHead(data[:n])
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(head.Chunks, b.Chunks) || head.Segment != b.Segment || head.Topic != b.Topic ||
		head.Index != nil {
		t.Errorf("got %+v", head)
	}

	end := bytes.Index(data, encodeChunks(b.Chunks)) + len(encodeChunks(b.Chunks))
	for i := range end {
		broken := bytes.Clone(data[:n])
		broken[i] ^= 1
		if _, err := DecodeHead(broken); err == nil {
			t.Errorf("byte %d of %d flipped: accepted", i, end)
		}
		if _, err := DecodeHead(data[:i]); err == nil {
			t.Errorf("cut at %d of %d: accepted", i, end)
		}
	}

	const gib = 1 << 30
	if n := HeadBytes(gib); n > 12<<10 || n < gib/ChunkTarget*ChunkEntryBytes {
		t.Errorf("the head of a bundle of 1 GiB has up to %d bytes", n)
	}
}

func TestFetchForReading(t *testing.T) {
	t.Parallel()
	want := sampleBundle(true)
	data := want.Encode()
	row := want.Segment
	row.IdxBytes, row.HasTxnIndex = int64(len(data)), true
	kept, err := FetchForReading(t.Context(), twoObjects{idx: data}, &row)
	noError(t, err)
	if !reflect.DeepEqual(kept.Chunks, want.Chunks) || !bytes.Equal(kept.TxnIndex, want.TxnIndex) {
		t.Errorf("got %+v", kept)
	}
}

// TestSummarize cuts a segment of many batches into chunks at batch boundaries, with the right
// checksums.
func TestSummarize(t *testing.T) {
	t.Parallel()
	var log []byte
	for offset := int64(0); len(log) < 9<<20; offset += 10 {
		log = append(log, testBatch(t, offset, 10, 1000+offset, 64<<10)...)
	}
	s, err := Summarize(bytes.NewReader(log), whole(log), nil)
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Chunks) != 3 || s.CRC32C != crc32.Checksum(log, objstore.Castagnoli) {
		t.Fatalf("%d chunks, checksum %08x", len(s.Chunks), s.CRC32C)
	}

	at := int64(0)
	for i, c := range s.Chunks {
		body := log[c.Position:c.end()]
		if int64(c.Position) != at || c.CRC32C != crc32.Checksum(body, objstore.Castagnoli) || c.FirstOffset%10 != 0 ||
			i < 2 && c.Length < ChunkTarget {
			t.Errorf("chunk %d: %+v", i, c)
		}
		if got := ChunkOf(s.Chunks, c.FirstOffset+5); got != i {
			t.Errorf("offset %d is in chunk %d, not %d", c.FirstOffset+5, got, i)
		}
		if got := ChunkSince(s.Chunks, 0, c.MaxTimestamp); got != i {
			t.Errorf("timestamp %d is in chunk %d, not %d", c.MaxTimestamp, got, i)
		}
		at += int64(c.Length)
	}

	if ChunkSince(s.Chunks, 0, s.MaxTimestamp+1) != len(s.Chunks) || s.MaxTimestamp != s.Chunks[2].MaxTimestamp {
		t.Error("a timestamp after the last was found")
	}
	if _, err := Summarize(bytes.NewReader(log[:len(log)-1]), whole(log[:len(log)-1]), nil); err == nil {
		t.Error("a cut batch was accepted")
	}
	log[s.Chunks[1].Position+200] ^= 1
	if _, err := Summarize(bytes.NewReader(log), whole(log), nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("a flipped bit: %v", err)
	}
}

// whole describes a segment that begins at offset 0 and consists of log.
func whole(log []byte) commitlog.SegmentInfo {
	return commitlog.SegmentInfo{EndOffset: 1 << 30, Bytes: int64(len(log))}
}

// TestSummarizeFindsWhatNoCRCCovers flips each bit of the base offset and of the leader epoch of a
// batch that has neighbours: none goes to the bucket.
func TestSummarizeFindsWhatNoCRCCovers(t *testing.T) {
	t.Parallel()
	var log []byte
	for offset := int64(100); offset < 140; offset += 10 {
		batch := record.Batch(testBatch(t, offset, 10, 1000, 100))
		batch.SetLeaderEpoch(0)
		log = append(log, batch...)
	}

	segment := commitlog.SegmentInfo{BaseOffset: 100, EndOffset: 140, Bytes: int64(len(log))}
	epochs := []commitlog.EpochEntry{{Epoch: 0, StartOffset: 0}, {Epoch: 3, StartOffset: 140}}
	if _, err := Summarize(bytes.NewReader(log), segment, epochs); err != nil {
		t.Fatal(err)
	}

	size := len(log) / 4
	for batch := range 4 {
		for bit := range 64 + 32 {
			at := batch*size + bit/8
			if bit >= 64 {
				at += 4 // the length lies between them
			}
			broken := bytes.Clone(log)
			broken[at] ^= 1 << (bit % 8)
			if _, err := Summarize(bytes.NewReader(broken), segment, epochs); !errors.Is(err, ErrDisplaced) {
				t.Errorf("batch %d, byte %d, bit %d: %v", batch, at%size, bit%8, err)
			}
		}
	}
}

func FuzzBundle(f *testing.F) {
	f.Add(sampleBundle(true).Encode())
	f.Add(sampleBundle(false).Encode())
	f.Add(compressedBundle().Encode())
	f.Add(sampleBundle(true).Lineage.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		// Within a bundle, hardly any change of a section would get past its checksum.
		if l, err := decodeLineage(data); err == nil {
			want := l.encode()
			if len(data) < len(want) {
				want = bytes.TrimSuffix(want, make([]byte, 8)) // the log start is optional
			}
			if !bytes.HasPrefix(data, want) {
				t.Errorf("%x is read as %+v", data, l)
			}
		}

		b, err := Decode(data)
		if err != nil {
			_, _ = DecodeHead(data) // may read less, must not panic
			return
		}
		inHead := b.Segment
		inHead.StorageClass = ""
		if head, err := DecodeHead(data); err != nil || head.Segment != inHead ||
			!reflect.DeepEqual(head.Chunks, b.Chunks) {
			t.Errorf("head: %+v, %v", head, err)
		}
		again, err := Decode(b.Encode())
		if err != nil || !reflect.DeepEqual(again.Segment, b.Segment) ||
			!reflect.DeepEqual(again.Lineage, b.Lineage) {
			t.Errorf("%v\n%+v\n%+v", err, again, b)
		}
	})
}

// testBatch is a batch of count records from offset on, one ms apart from timestamp on, of about
// size bytes in all.
func testBatch(t testing.TB, offset int64, count int, timestamp int64, size int) []byte {
	t.Helper()
	b := record.NewBuilder()
	b.BaseOffset = offset
	value := make([]byte, size/count)
	for i := range value {
		value[i] = byte(offset) + byte(i)
	}
	for i := range count {
		b.Add(timestamp+int64(i), []byte("key"), value)
	}
	return b.Build()
}
