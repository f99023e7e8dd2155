package manifest

import (
	"context"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// scramble gives every field of v a value by chance, also a field that is added one day.
func scramble(t *testing.T, v reflect.Value, rnd *rand.Rand) {
	t.Helper()
	extremes := []int64{0, -1, math.MinInt64, math.MaxInt64, rnd.Int64()}

	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(rnd.IntN(2) == 0)
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		v.SetInt(extremes[rnd.IntN(len(extremes))])
	case reflect.Uint8, reflect.Uint32:
		v.SetUint(rnd.Uint64())
	case reflect.String:
		v.SetString([]string{"", metadata.CopyOfCompacted, "ü"}[rnd.IntN(3)])
	case reflect.Array:
		for i := range v.Len() {
			scramble(t, v.Index(i), rnd)
		}
	case reflect.Pointer: // the caller decides what is shared
	case reflect.Struct:
		if _, isTime := v.Interface().(time.Time); isTime {
			v.Set(reflect.ValueOf([]time.Time{{}, time.Unix(0, rnd.Int64())}[rnd.IntN(2)]))
			return
		}
		for i := range v.NumField() {
			scramble(t, v.Field(i), rnd)
		}
	default:
		t.Fatalf("a row has a field of type %s: pack it, and scramble it here", v.Type())
	}
}

// TestPackedRowsLoseNothing: every field of a row, and of what it shares, comes back.
func TestPackedRowsLoseNothing(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	rows := make([]metadata.RemoteSegment, 500)
	for i := range rows {
		scramble(t, reflect.ValueOf(&rows[i]).Elem(), rnd)
		if rnd.IntN(3) == 0 {
			rows[i].Shares = &metadata.RemoteSegment{}
			scramble(t, reflect.ValueOf(rows[i].Shares).Elem(), rnd)
		}
	}

	for i, got := range PackRows(rows).Rows() {
		if !reflect.DeepEqual(got, rows[i]) {
			t.Fatalf("row %d:\n%+v\nwant\n%+v", i, got, rows[i])
		}
	}
}

// hourly is a manifest in which each partition has so many segments of a GiB, one an hour.
type hourly int64

func (n hourly) LiveSegments(_ context.Context, tp metadata.TopicPartition, _ int64,
	_ int) (rows []metadata.RemoteSegment, _ error) {
	for i := range int64(n) {
		at := time.Unix(1_800_000_000+i*3600, rand.Int64N(1e9))
		rows = append(rows, metadata.RemoteSegment{ID: uuid.New(), TopicPartition: tp, BaseOffset: i << 20,
			EndOffset: (i + 1) << 20, State: metadata.SegmentLive, MaxTimestamp: at.UnixMilli(),
			LogBytes: 1<<30 - rand.Int64N(1<<20), IdxBytes: 1<<20 + rand.Int64N(1<<16), LogCRC32C: rand.Uint32(),
			CreatedAt: at, ChangedAt: at.Add(rand.N(time.Minute))})
	}
	return rows, nil
}

func liveHeap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// TestALiveSegmentTakesLittleMemory: a million of them fit in 256 MB, of which the garbage
// collector takes half. That also holds while all partitions are being read.
func TestALiveSegmentTakesLittleMemory(t *testing.T) {
	const partitions, each, mostBytes = 1000, 100, 90
	before := liveHeap()
	k := NewCatalog(hourly(each))
	topic := uuid.New()
	for i := range int32(partitions) {
		tp := metadata.TopicPartition{TopicID: topic, Partition: i}
		if _, err := k.EnsurePacked(t.Context(), tp); err != nil {
			t.Fatal(err)
		}
		packed, _ := k.Packed(tp)
		packed.recent.Next(0)
	}

	if got := (liveHeap() - before) / (partitions * each); got > mostBytes {
		t.Errorf("%d bytes for a segment, want at most %d", got, mostBytes)
	}
	runtime.KeepAlive(k)
}

// TestJoinedCRC: the checksum of chunks together is that of their bytes.
func TestJoinedCRC(t *testing.T) {
	t.Parallel()
	var all []byte
	var chunks []segment.Chunk
	for _, length := range []int32{61, 1, 0, 4096, segment.ChunkTarget + 12345} {
		data := make([]byte, length)
		_, _ = rand.NewChaCha8([32]byte{byte(length)}).Read(data) // it never fails
		all = append(all, data...)
		chunks = append(chunks, segment.Chunk{Length: length, CRC32C: crc32.Checksum(data, objstore.Castagnoli)})
		if got, want := segment.JoinedCRC(chunks), crc32.Checksum(all, objstore.Castagnoli); got != want {
			t.Errorf("%d chunks: %08x, want %08x", len(chunks), got, want)
		}
	}
}
