package segment

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"varve/internal/bucket/objstore"
	"varve/metadata"
)

// dividedSegment has two chunks of several blocks, one of which is a large batch.
func dividedSegment(t *testing.T) (*Built, []byte) {
	t.Helper()
	values := slices.Repeat([][]byte{prose(100_000)}, 50)
	values[20] = prose(1_500_000)
	return buildOf(t, values...)
}

func plain(t *testing.T, b *Built) twoObjects {
	t.Helper()
	o := twoObjects{log: make([]byte, b.Segment.LogBytes), idx: b.Encode()}
	noError(t, readFullAt(b.Log, o.log, 0))
	b.Segment.IdxBytes = int64(len(o.idx))
	return o
}

var allForms = map[string]func(*testing.T, *Built) twoObjects{"plain": plain, "compressed": compressed,
	"deferred": deferred}

func TestEachBlockIsReadAlone(t *testing.T) {
	t.Parallel()
	for name, form := range allForms {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, log := dividedSegment(t)
			bucket := form(t, b)
			noError(t, Verify(t.Context(), bucket, &b.Segment, unpaced))
			table, err := FetchForReading(t.Context(), bucket, &b.Segment)
			noError(t, err)

			var got []byte
			for i, block := range table.Blocks {
				data, err := FetchChunk(t.Context(), bucket, BlockTable(table), &b.Segment, i)
				noError(t, err)
				got = append(got, data...)
				if len(data) > MaxBlockBytes && block.FirstOffset != 20 {
					t.Errorf("block %d has %d bytes", i, len(data))
				}
			}
			if !bytes.Equal(got, log) {
				t.Errorf("the blocks have %d of %d bytes, or others", len(got), len(log))
			}
		})
	}
}

func TestAFirstRecordOfALargeSegmentTakesLessThanOneMiB(t *testing.T) {
	t.Parallel()
	row := &metadata.RemoteSegment{LogBytes: 1 << 30, IdxBytes: 5 << 20, HasTxnIndex: true}
	if size := readingSize(row) + MaxBlockBytes + frameHeaderBytes + maxFrameOverhead; size > 1<<20 {
		t.Errorf("%d bytes", size)
	}
}

func TestBlocksBehindTheFirstGETAreRead(t *testing.T) {
	t.Parallel()
	b, _ := dividedSegment(t)
	b.FormerName = string(prose(2 * usualSmallSections))
	table, err := FetchForReading(t.Context(), compressed(t, b), &b.Segment)
	noError(t, err)
	if !reflect.DeepEqual(BlockTable(table), BlockTable(&b.Bundle)) {
		t.Errorf("got %+v", table.Blocks)
	}
}

func TestWrongBlocksAreReportedAndFailNoRead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spoil     func(*Built) []byte
		isDecoded bool
	}{
		"flipped byte": {spoil: func(b *Built) []byte {
			idx := b.Encode()
			idx[bytes.Index(idx, b.encodeBlocks())+3] ^= 1
			return idx
		}},
		"other checksum": {spoil: func(b *Built) []byte { b.Blocks[1].CRC32C++; return b.Encode() }},
		"other size": {spoil: func(b *Built) []byte {
			b.BlockEnds = slices.Clone(b.BlockEnds)
			b.BlockEnds[len(b.BlockEnds)-1]++
			return b.Encode()
		}},
		"other offset": {isDecoded: true, spoil: func(b *Built) []byte {
			b.Blocks[1].FirstOffset++
			return b.Encode()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, _ := dividedSegment(t)
			bucket := compressed(t, b)
			bucket.idx = c.spoil(b)

			if err := Verify(t.Context(), bucket, &b.Segment, unpaced); !errors.Is(err, objstore.ErrIndexOnly) {
				t.Errorf("verified: %v", err)
			}
			table, err := FetchForReading(t.Context(), bucket, &b.Segment)
			noError(t, err)
			if len(table.Chunks) != 2 || (table.Blocks != nil) != c.isDecoded {
				t.Errorf("got %+v", table)
			}
		})
	}
}
