package parallel

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

func upTo(n int) []int {
	items := make([]int, n)
	for i := range items {
		items[i] = i
	}
	return items
}

func sized(bytes int) func(int) int { return func(int) int { return bytes } }

func TestResultsComeInOrder(t *testing.T) {
	t.Parallel()
	ended, end := context.WithCancel(t.Context())
	end()
	for _, ctx := range []context.Context{t.Context(), ended} {
		for _, n := range []int{0, 1, 10_000} {
			var calls atomic.Int64
			double := func(_ context.Context, item int) (int, int) {
				calls.Add(1)
				return 2 * item, item % 7 * 10_000
			}
			want := 0
			for item, result := range Map(ctx, upTo(n), sized(1000), double) {
				if item != want || result != 2*want {
					t.Fatalf("got %d and %d, want item %d", item, result, want)
				}
				want++
			}
			if want != n || calls.Load() != int64(n) {
				t.Errorf("%d items: %d results of %d calls", n, want, calls.Load())
			}
		}
	}
}

func TestLargeResultsDoNotPileUp(t *testing.T) {
	t.Parallel()
	var held atomic.Int64
	large := func(context.Context, int) (int, int) {
		held.Add(1)
		return 0, maxHeldBytes
	}
	for range Map(t.Context(), upTo(100_000), sized(0), large) {
		if n := held.Add(-1); n > int64(2*cap(cores)) {
			t.Fatalf("%d results wait", n)
		}
	}
}

// TestEarlyEndCancelsAndWaits is not parallel, because it needs a free core.
func TestEarlyEndCancelsAndWaits(t *testing.T) {
	var running atomic.Int64
	began := make(chan struct{})
	stuck := func(ctx context.Context, item int) (int, int) {
		if item == 0 {
			<-began // so the items are worked on at the same time
			return 0, 0
		}
		running.Add(1)
		if item == 1 {
			close(began)
		}
		<-ctx.Done()
		running.Add(-1)
		return 0, 0
	}
	for range Map(t.Context(), upTo(1000), sized(batchBytes), stuck) {
		break
	}
	if running.Load() != 0 || len(cores) != 0 {
		t.Errorf("%d calls still run, on %d cores", running.Load(), len(cores))
	}
}

func TestPanicsReachTheLoop(t *testing.T) {
	t.Parallel()
	defer func() {
		if cause := fmt.Sprint(recover()); !strings.Contains(cause, "broken") {
			t.Errorf("got %s", cause)
		}
	}()
	broken := func(_ context.Context, item int) (int, int) {
		if item == 1 {
			panic("broken")
		}
		return 0, 0
	}
	for item := range Map(t.Context(), upTo(3), sized(batchBytes), broken) {
		if item > 0 {
			t.Errorf("item %d has a result", item)
		}
	}
}
