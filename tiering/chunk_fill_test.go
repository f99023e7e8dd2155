package tiering

import (
	"bytes"
	"context"
	"hash/crc32"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// zeros is a bucket whose objects are as long as anybody likes.
type zeros struct{ Bucket }

func (zeros) Get(_ context.Context, _ string, _, length int64) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(make([]byte, length))), nil
}

// TestReadsAndPrefetchesWaitForEachOther: what is fetched ahead has all the room in memory, and as
// many reads as there are slots wait for that. It is fetched all the same, and then they are.
func TestReadsAndPrefetchesWaitForEachOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := NewReader(New(Config{}), ReaderConfig{Bucket: zeros{}})
		defer r.Close()
		run := []Chunk{{Length: chunkTarget, CRC32C: crc32.Checksum(make([]byte, chunkTarget), castagnoli)}}
		start := func(reserved bool) <-chan struct{} {
			p := &place{rows: []metadata.RemoteSegment{{ID: uuid.New()}}, table: &Bundle{Chunks: run}}
			_, wait, err := r.startRun(p, run, reserved)
			if err != nil {
				t.Fatal(err)
			}
			return wait
		}

		ahead := int(r.chunks.inFlight / chunkTarget)
		if !r.chunks.tryReserve(int64(ahead) * chunkTarget) {
			t.Fatal("an empty cache has no room")
		}
		var waits []<-chan struct{}
		for range getsInFlight {
			waits = append(waits, start(false))
		}
		synctest.Wait()
		for range ahead {
			waits = append(waits, start(true))
		}

		late := time.After(time.Minute)
		for i, wait := range waits {
			select {
			case <-wait:
			case <-late:
				t.Fatalf("read %d of %d never ends", i, len(waits))
			}
		}
	})
}
