package segment

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"slices"
	"testing"

	"varve/internal/bucket/objstore"
)

// A firstBytes can be read only below limit.
type firstBytes struct {
	data  []byte
	limit int
}

func (f *firstBytes) ReadAt(p []byte, offset int64) (int, error) {
	return bytes.NewReader(f.data[:f.limit]).ReadAt(p, offset)
}

func TestBuildIndexedNeedsNoSecondPass(t *testing.T) {
	t.Parallel()
	plain, data := buildOf(t, prose(ChunkTarget+100), prose(100), prose(100))
	log := &firstBytes{data: data, limit: len(data)}
	source := Source{Log: log, Bundle: plain.Bundle}
	source.Segment.LogCRC32C = 0
	indexed, err := BuildIndexed(t.Context(), source)
	noError(t, err)

	wantSame := func(what string, b *Built, memory int64) {
		t.Helper()
		want, wantMin, err := BuildSkipIndex(t.Context(), nil, plain, memory)
		noError(t, err)
		got, gotMin, err := BuildSkipIndex(t.Context(), nil, b, memory)
		if err != nil || !bytes.Equal(got, want) || gotMin != wantMin {
			t.Errorf("%s: another index, with the minimum %d instead of %d: %v", what, gotMin, wantMin, err)
		}
	}
	wantSame("key filters were switched on meanwhile", indexed, FilterMemory(indexed))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	interrupted, err := BuildIndexed(ended, source)
	noError(t, err)
	wantSame("interrupted", interrupted, 0)

	log.limit = 0
	wantSame("without a read", indexed, 0)
}

func TestDeferringReadsOnlyTheFirstBlock(t *testing.T) {
	t.Parallel()
	b, data := buildOf(t, slices.Repeat([][]byte{prose(300_000)}, 8)...)
	log := &firstBytes{data: data, limit: int(b.Blocks[0].Length)}
	b.Log = log
	object, err := b.DeferCompression(t.Context())
	if object == nil {
		t.Fatalf("not deferred: %v", err)
	}

	log.limit = len(data)
	read := func() []byte {
		stored, err := io.ReadAll(io.NewSectionReader(object, 0, b.Segment.StoredBytes))
		noError(t, err)
		return stored
	}
	content := make([]byte, len(data))
	noError(t, decodeFrames(content, read()))
	if !bytes.Equal(content, data) || crc32.Checksum(read(), objstore.Castagnoli) != b.ObjectCRC32C() {
		t.Error("the object is not the segment, or fails its checksum")
	}

	data[len(data)-1] ^= 1
	if crc32.Checksum(read(), objstore.Castagnoli) == b.ObjectCRC32C() {
		t.Error("a store would accept bytes that have changed since Build")
	}
}
