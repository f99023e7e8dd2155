package tail

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"log/slog"
	"testing"
	"testing/iotest"

	"varve/internal/base/memory"
	"varve/internal/bucket/objstore"
)

func TestABodyIsReadAtAnyPosition(t *testing.T) {
	t.Parallel()
	o := &Object{}
	for _, batches := range []string{"", "first", "", "", "2", "and the third", ""} {
		o.Slices = append(o.Slices, Slice{Batches: []byte(batches)})
	}
	body, err := o.Body()
	if err != nil {
		t.Fatal(err)
	}

	want := append(body.mu.parts[0], "first2and the third"...)
	if err := iotest.TestReader(io.NewSectionReader(body, 0, body.Size()), want); err != nil {
		t.Error(err)
	}
	if n, err := body.ReadAt(make([]byte, 9), body.Size()-2); n != 2 || !errors.Is(err, io.EOF) {
		t.Errorf("%d bytes at the end: %v", n, err)
	}
	if body.checksum() != crc32.Checksum(want, objstore.Castagnoli) {
		t.Error("the joined checksum is not that of the bytes")
	}
}

func TestABufferIsLittleLargerThanItsObject(t *testing.T) {
	t.Parallel()
	for size := int64(minBufferBytes); size < 16<<20; size += size/7 + 1 {
		if got := int64(bufferCapacity(size)); got < size || got > size+size/4 {
			t.Errorf("%d bytes for %d", got, size)
		}
	}
}

// A slowBucket hands out the body of each PUT, and responds when told to.
type slowBucket struct {
	objstore.Bucket
	bodies  chan io.ReaderAt
	respond chan struct{}
}

func (b slowBucket) Put(_ context.Context, _ string, body io.ReaderAt, _ objstore.PutOptions) error {
	b.bodies <- body
	<-b.respond
	return nil
}

func TestABufferIsHeldUntilTheLastRequestHasEnded(t *testing.T) {
	t.Parallel()
	bucket := slowBucket{bodies: make(chan io.ReaderAt, maxRequests), respond: make(chan struct{})}
	pool := memory.NewPool(1 << 20)
	w := NewWriter(bucket, objstore.NewOwnership(bucket, objstore.Owner{}, slog.New(slog.DiscardHandler)), pool)
	write, err := w.Begin(t.Context(), 1<<16)
	if err != nil {
		t.Fatal(err)
	}
	o := &Object{Slices: []Slice{{Batches: append(write.Buffer(1<<16), "batches"...)}}}
	body, err := o.Body()
	if err != nil {
		t.Fatal(err)
	}

	// The owner gives up while a request is under way.
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() { result <- write.Put(ctx, Key{}, o, body) }()
	sent := <-bucket.bodies
	cancel()
	if err := <-result; err == nil {
		t.Error("a request that was given up has succeeded")
	}
	write.End()

	got := make([]byte, len("batches"))
	if _, err := sent.ReadAt(got, o.Slices[0].Position); err != nil || string(got) != "batches" {
		t.Errorf("the request reads %q: %v", got, err)
	}
	if pool.Used() != 1<<16 {
		t.Errorf("%d bytes count for the buffer", pool.Used())
	}

	close(bucket.respond)
	w.Close(t.Context())
	if _, err := sent.ReadAt(got, o.Slices[0].Position); !errors.Is(err, errReleased) || pool.Used() != 0 {
		t.Errorf("after the last request, %d bytes count, and a read ends with %v", pool.Used(), err)
	}
}
