package tiering_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testpg"
	"varve/tiering"
	"varve/tiering/internal/segment"
)

// beforeGets is a bucket that calls a hook before each GET.
type beforeGets struct {
	tiering.Bucket
	hook func(key string) error
}

func (b beforeGets) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := b.hook(key); err != nil {
		return nil, err
	}
	return b.Bucket.Get(ctx, key, offset, length)
}

func TestAnErasureReadsInParallelAndResumesAfterARestart(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	for _, key := range []string{"a", "b", erasedKey, "c", "d", erasedKey} {
		w.appendKeys(key)
		w.upload()
	}
	w.erasure = w.ask()

	live, second := w.live(), make(chan struct{})
	noteSecond := sync.OnceFunc(func() { close(second) })
	w.wantWaiting(w.newEraser(beforeGets{w.memory, func(key string) error {
		switch key {
		case segment.LogKey(&live[0]):
			select {
			case <-second:
			case <-time.After(time.Minute):
				t.Error("the second segment is not read beside the first")
			}
		case segment.LogKey(&live[1]):
			noteSecond()
		case segment.LogKey(&live[4]):
			return tiering.ErrUnavailable
		}
		return nil
	}}))

	done := w.live()[:4]
	w.finish(w.newEraser(beforeGets{w.memory, func(key string) error {
		for i := range done {
			if key == segment.LogKey(&done[i]) {
				t.Errorf("segment %d is read again", i)
			}
		}
		return nil
	}}))
	if got := w.keysIn(w.live()...); got != "0:a 1:b 3:c 4:d" {
		t.Errorf("the bucket has %s", got)
	}
	if n := testpg.Value[int](t, w.sql, `SELECT count(checkpoint) FROM erasure_partition`); n != 0 {
		t.Errorf("%d checkpoints outlast the erasure", n)
	}
}
