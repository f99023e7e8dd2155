package reader

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/base/wait"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

const (
	simLatency   = 30 * time.Millisecond
	simBandwidth = 80e6 // of a connection
	chunkBatches = 256  // of one record each
	simChunks    = 192  // of each partition
)

var simBatch = func() record.Batch {
	b := record.NewBuilder()
	b.Add(1000, nil, make([]byte, segment.ChunkTarget/chunkBatches))
	return b.Build()
}()

var chunkBytes = int64(chunkBatches * len(simBatch))

// generate fills p with the bytes that every partition has from position at on.
func generate(p []byte, at int64) {
	b := slices.Clone(simBatch)
	for size := int64(len(b)); len(p) > 0; {
		b.SetBaseOffset(at / size)
		n := copy(p, b[at%size:])
		p, at = p[n:], at+int64(n)
	}
}

const (
	blockBatches = 55
	chunkBlocks  = 5
)

var blockBytes = int64(blockBatches * len(simBatch))

// simBlocks are those of a partition in one segment.
var simBlocks = sync.OnceValue(func() (blocks []segment.Chunk) {
	buf := make([]byte, blockBytes)
	for offset := int64(0); offset < simChunks*chunkBatches; {
		batches := min(blockBatches, chunkBatches-offset%chunkBatches)
		data, at := buf[:batches*int64(len(simBatch))], offset*int64(len(simBatch))
		generate(data, at)
		blocks = append(blocks, segment.Chunk{Position: commitlog.Position(at), Length: int32(len(data)),
			FirstOffset: offset, MaxTimestamp: 1000, CRC32C: crc32.Checksum(data, objstore.Castagnoli)})
		offset += batches
	}
	return blocks
})

var simCRCs = sync.OnceValue(func() (crcs []uint32) {
	for blocks := range slices.Chunk(simBlocks(), chunkBlocks) {
		crcs = append(crcs, segment.JoinedCRC(blocks))
	}
	return crcs
})

// A sim is a distant store, its manifest and their reader, for a synctest bubble.
type sim struct {
	objstore.Bucket
	t             *testing.T
	r             *Reader
	segmentChunks int64
	lacksBlocks   bool // as the segments of releases up to 0.5.0
	// speed is that of the nth GET.
	speed func(n int64) (latency time.Duration, bandwidth float64)

	objects             sync.Map // by key: a bundle, or the position of a segment in its partition
	gets, fetched, rate atomic.Int64
	damaged             atomic.Int64 // a position whose byte is wrong; 0: none
}

func newSim(t *testing.T, memory, segmentChunks int64) *sim {
	s := &sim{t: t, segmentChunks: segmentChunks, speed: func(n int64) (time.Duration, float64) {
		if n%50 == 0 {
			return 10 * simLatency, simBandwidth
		}
		return simLatency, simBandwidth
	}}
	s.rate.Store(math.MaxInt64)
	s.r = New(manifest.NewCatalog(s), nil, Config{Bucket: s, MemoryBytes: memory, FetchRate: s})
	t.Cleanup(s.r.Close)
	return s
}

func (s *sim) BytesPerSecond() int64 { return s.rate.Load() }

func (s *sim) LiveSegments(_ context.Context, tp metadata.TopicPartition, from int64,
	limit int) (rows []metadata.RemoteSegment, _ error) {
	for first := max(from, 0) / chunkBatches; first < simChunks && len(rows) < limit; first += s.segmentChunks {
		b := segment.Bundle{Segment: metadata.RemoteSegment{ID: uuid.New(), TopicPartition: tp, MaxTimestamp: 1000,
			BaseOffset: first * chunkBatches, EndOffset: (first + s.segmentChunks) * chunkBatches,
			LogBytes: s.segmentChunks * chunkBytes}}
		for i := range s.segmentChunks {
			b.Chunks = append(b.Chunks, segment.Chunk{Position: commitlog.Position(i * chunkBytes), MaxTimestamp: 1000,
				Length: int32(chunkBytes), FirstOffset: (first + i) * chunkBatches, CRC32C: simCRCs()[first+i]})
		}
		for _, block := range simBlocks()[first*chunkBlocks:][:s.segmentChunks*chunkBlocks] {
			block.Position -= commitlog.Position(first * chunkBytes)
			b.Blocks = append(b.Blocks, block)
		}
		if s.lacksBlocks {
			b.Blocks = nil
		}
		idx := b.Encode()
		b.Segment.IdxBytes = int64(len(idx))
		s.objects.Store(segment.IdxKey(&b.Segment), idx)
		s.objects.Store(segment.LogKey(&b.Segment), first*chunkBytes)
		rows = append(rows, b.Segment)
	}
	return rows, nil
}

func (s *sim) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	latency, bandwidth := s.speed(s.gets.Add(1))
	if !wait.Sleep(ctx, latency) {
		return nil, ctx.Err()
	}
	object, _ := s.objects.Load(key)
	if idx, ok := object.([]byte); ok {
		return io.NopCloser(bytes.NewReader(idx[offset : offset+length])), nil
	}
	return io.NopCloser(io.LimitReader(&simBody{s, ctx, object.(int64) + offset, bandwidth}, length)), nil
}

type simBody struct {
	s         *sim
	ctx       context.Context
	at        int64
	bandwidth float64
}

func (b *simBody) Read(p []byte) (int, error) {
	p = p[:min(len(p), 256<<10)]
	if !wait.Sleep(b.ctx, timeFor(len(p), b.bandwidth)) {
		return 0, b.ctx.Err()
	}
	generate(p, b.at)
	if i := b.s.damaged.Load() - b.at; i > 0 && i < int64(len(p)) {
		p[i] ^= 1
	}
	b.at += int64(len(p))
	b.s.fetched.Add(int64(len(p)))
	return len(p), nil
}

func timeFor(bytes int, rate float64) time.Duration {
	return time.Duration(float64(bytes) / rate * 1e9)
}

// try reads about 1 MiB, and returns the offset behind the whole batches.
func (s *sim) try(partition int, offset int64) (_ commitlog.Slice, next int64, _ <-chan struct{}, _ error) {
	tp := metadata.TopicPartition{Partition: int32(partition)}
	got, ready, err := s.r.Read(tp, offset, math.MaxInt64, 1<<20, true)
	for _, piece := range got.Pieces {
		for b, rest, err := record.Split(piece.Mem); err == nil; b, rest, err = record.Split(rest) {
			if b.BaseOffset() != offset {
				s.t.Errorf("offset %d in place of %d", b.BaseOffset(), offset)
			}
			offset++
		}
	}
	return got, offset, ready, err
}

// read is try that waits.
func (s *sim) read(partition int, offset int64) (commitlog.Slice, int64, error) {
	for {
		got, next, ready, err := s.try(partition, offset)
		if ready == nil {
			return got, next, err
		}
		<-ready
	}
}

// consume reads the first chunks of a partition over a line of that rate, and returns the MB/s.
func (s *sim) consume(partition int, chunks int64, rate float64) float64 {
	began := time.Now()
	for offset := int64(0); offset < chunks*chunkBatches; {
		got, next, err := s.read(partition, offset)
		sent := wait.Sleep(s.t.Context(), timeFor(got.Bytes, rate))
		got.Release()
		if !sent || err != nil {
			return 0
		}
		offset = next
	}
	return float64(chunks*chunkBytes) / 1e6 / time.Since(began).Seconds()
}

// seek returns how long the first record in the middle of a chunk takes.
func (s *sim) seek(chunk int64) time.Duration {
	began := time.Now()
	got, _, err := s.read(0, chunk*chunkBatches+100)
	if err != nil {
		s.t.Error(err)
	}
	got.Release()
	return time.Since(began)
}
