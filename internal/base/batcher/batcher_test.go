package batcher_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"varve/internal/base/batcher"
	"varve/internal/base/wait"
)

// The batches take no time, so only the pauses can join the requests.
func TestAFloodTakesFewBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		batches := 0
		q := batcher.NewQueue(t.Context(), func(_ context.Context, requests []int) ([]int, error) {
			batches++
			return requests, nil
		})

		var calls sync.WaitGroup
		for i := range 1000 {
			calls.Go(func() {
				got, err := q.Do(t.Context(), i)
				if got != i || err != nil {
					t.Errorf("request %d has the result %d, %v", i, got, err)
				}
			})
			wait.Sleep(t.Context(), time.Millisecond)
		}
		calls.Wait()
		wait.Sleep(t.Context(), time.Second)
		if batches > 16 {
			t.Errorf("%d batches in a second", batches)
		}
	})
}

func TestAFailedBatchDoesNotEndTheQueue(t *testing.T) {
	t.Parallel()
	failure := errors.New("Postgres is away")
	q := batcher.NewQueue(t.Context(), func(_ context.Context, requests []error) ([]error, error) {
		return requests, requests[0]
	})

	for _, want := range []error{failure, nil} {
		_, err := q.Do(t.Context(), want)
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
