package reader

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/lru"
	"varve/internal/base/wait"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// withSteadyStore runs test with a store that has no stragglers, so that GETs can be counted.
func withSteadyStore(t *testing.T, test func(*testing.T, *sim)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, smallMemory, simChunks)
		s.r.UsePlainGets()
		test(t, s)
	})
}

func (s *sim) wantDownloads(gets, bytes int64) {
	s.t.Helper()
	synctest.Wait()
	if gotGets, gotBytes := s.gets.Swap(0), s.fetched.Swap(0); gotGets != gets || gotBytes != bytes {
		s.t.Errorf("%d GETs and %d bytes of records, want %d and %d", gotGets, gotBytes, gets, bytes)
	}
}

func TestAFirstRecordTakesOneBlock(t *testing.T) {
	withSteadyStore(t, func(t *testing.T, s *sim) {
		s.seek(7)
		s.wantDownloads(2, blockBytes)
		s.seek(3)
		s.wantDownloads(1, blockBytes)
		s.seek(7)
		s.wantDownloads(0, 0)

		// The CRC of a batch does not cover its offset.
		s.damaged.Store(chunkBytes + 100*int64(len(simBatch)) + 7)
		if _, _, err := s.read(0, chunkBatches+100); !errors.Is(err, objstore.ErrChecksum) {
			t.Errorf("a damaged offset: %v", err)
		}
	})
}

func TestASearchTakesOneBlock(t *testing.T) {
	withSteadyStore(t, func(t *testing.T, s *sim) {
		search := func(from int64) {
			t.Helper()
			at, found, err := s.r.OffsetForTimestamp(t.Context(), metadata.TopicPartition{}, 1000, from)
			if !found || at.Offset != from {
				t.Errorf("from %d: %+v, %v", from, at, err)
			}
		}
		search(2*chunkBatches + 100)
		s.wantDownloads(2, blockBytes)
		s.seek(2)
		s.wantDownloads(0, 0)

		s.r.blockTables = lru.NewCache[uuid.UUID, *segment.Bundle](blockTableBytes)
		search(5*chunkBatches + blockBatches)
		s.wantDownloads(2, blockBytes)
	})
}

func TestTheFirstBlockIsNotDownloadedAgain(t *testing.T) {
	withSteadyStore(t, func(t *testing.T, s *sim) {
		c := s.newClient(0, 1, 1)
		c.next[0] = 100
		c.fetch(nil)
		s.wantDownloads(2, blockBytes)

		// Others use up the memory meanwhile.
		s.consume(1, 2*smallMemory/segment.ChunkTarget, lineRate)
		wait.Sleep(t.Context(), time.Second)
		s.gets.Store(0)
		s.fetched.Store(0)

		atRate(lineRate)(c)
		s.wantDownloads(2, chunkBytes-blockBytes)
		if held := s.r.chunks.mu.consumers[consumerID{closed: c.closed}].held; held != 0 {
			t.Errorf("the consumer still holds %d bytes", held)
		}
	})
}

func TestDamageBesideTheFirstBlockIsFound(t *testing.T) {
	withSteadyStore(t, func(t *testing.T, s *sim) {
		s.damaged.Store(200*int64(len(simBatch)) + 7)
		got, next, err := s.read(0, 100)
		got.Release()
		if err != nil {
			t.Fatal(err)
		}
		if _, _, err := s.read(0, next); !errors.Is(err, objstore.ErrChecksum) {
			t.Errorf("a damaged offset: %v", err)
		}
	})
}
