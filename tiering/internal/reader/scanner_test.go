package reader

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/table/source"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// A longHistory has a segment for each offset. The last one aborts a transaction that began in the first.
type longHistory struct {
	rows    []metadata.RemoteSegment
	queries int
	r       *Reader
}

func newLongHistory(t *testing.T, n int64) *longHistory {
	h := &longHistory{}
	for i := range n {
		h.rows = append(h.rows,
			metadata.RemoteSegment{ID: uuid.New(), BaseOffset: i, EndOffset: i + 1, HasTxnIndex: i == n-1})
	}
	h.r = New(manifest.NewCatalog(h), nil, Config{})
	t.Cleanup(h.r.Close)
	index := commitlog.EncodeAborted([]commitlog.AbortedTxn{{ProducerID: 7, LastOffset: n - 1, LastStableOffset: n}})
	h.r.tables.Put(h.rows[n-1].ID, &segment.Bundle{TxnIndex: index}, 1)
	return h
}

func (h *longHistory) LiveSegments(_ context.Context, _ metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	h.queries++
	rows := h.rows[manifest.SegmentOf(h.rows, from):]
	return slices.Clone(rows[:min(limit, len(rows))]), nil
}

func (h *longHistory) chunk(t *testing.T, offset int64) source.Chunk {
	c, _, err := h.r.Scan(metadata.TopicPartition{}, 0)(t.Context(), offset)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestScanFindsADistantAbortInLinearTime(t *testing.T) {
	t.Parallel()
	const n = 3000
	h := newLongHistory(t, n)
	for i := range int64(n) {
		if txns, err := h.chunk(t, i).Aborted(t.Context(), i, i+1, n); len(txns) != 1 || err != nil {
			t.Fatalf("offset %d: %v, %v", i, txns, err)
		}
	}
	if loaded, _ := h.r.catalog.Packed(metadata.TopicPartition{}); loaded != nil || h.queries > 4*n {
		t.Errorf("%d queries for %d segments; all rows in memory: %t", h.queries, n, loaded != nil)
	}
}

func TestScanDoesNotTakeUnknownTransactionsForCommitted(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*longHistory){
		"compacted meanwhile":     func(h *longHistory) { h.rows[0].ID, h.rows[2].HasTxnIndex = uuid.New(), false },
		"the marker is not there": func(h *longHistory) { h.rows = h.rows[:2] },
	} {
		h := newLongHistory(t, 3)
		c := h.chunk(t, 0)
		change(h)
		if txns, err := c.Aborted(t.Context(), 0, 1, 3); !errors.Is(err, source.ErrGap) {
			t.Errorf("%s: %v, %v", name, txns, err)
		}
	}
}

func TestScanReadsLargeSegmentsByChunks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		scan := newSim(t, 0, 2).r.Scan(metadata.TopicPartition{}, 0)
		for first := int64(0); first < 3*chunkBatches; first += chunkBatches {
			c, end, err := scan(t.Context(), first+1)
			if err != nil || end != first+chunkBatches {
				t.Fatalf("the chunk at %d ends at %d: %v", first, end, err)
			}
			data, err := c.Fetch(t.Context())
			if err != nil || int64(len(data)) != chunkBytes || record.Batch(data).BaseOffset() != first {
				t.Fatalf("%d bytes at %d: %v", len(data), first, err)
			}
		}
	})
}
