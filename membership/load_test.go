package membership

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"varve/metadata"
)

// loadTime is how long a load from a busySource takes.
const loadTime = 2 * time.Millisecond

// pass lets time go by on the clock of synctest.
func pass(d time.Duration) {
	time.Sleep(d) //lint:allow test-sleep the clock is made up, and time is what is tested
}

// A busySource announces each change, and counts the loads.
type busySource struct {
	Source
	version, loads atomic.Int64
	changes        chan int64
}

func (s *busySource) change() { s.changes <- s.version.Add(1) }

func (s *busySource) Version(context.Context) (int64, error) { return s.version.Load(), nil }

func (s *busySource) Load(context.Context, *metadata.Image) (*metadata.Image, error) {
	im := &metadata.Image{Version: s.version.Load()}
	s.loads.Add(1)
	pass(loadTime)
	return im, nil
}

func (s *busySource) Listen(ctx context.Context, changed func(int64)) error {
	for {
		select {
		case version := <-s.changes:
			changed(version)
		case <-ctx.Done():
			return nil
		}
	}
}

// TestAStreamOfChangesIsLoadedInFewSteps: a single change is loaded at once. During a stream of
// changes, Postgres loads for a quarter of the time at most, and the last change still arrives.
// The clock is that of synctest, so all times are exact.
func TestAStreamOfChangesIsLoadedInFewSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &busySource{changes: make(chan int64)}
		p := NewPublisher(source, nil, nil)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { p.Run(ctx) })
		defer running.Wait()
		defer cancel()

		wantCurrentAfter := func(d time.Duration) {
			t.Helper()
			pass(d)
			synctest.Wait()
			if got, want := p.Image().Version, source.version.Load(); got != want {
				t.Fatalf("the image has version %d after %s, want %d", got, d, want)
			}
		}
		source.change()
		wantCurrentAfter(loadTime)

		// A broker that has written something itself does not wait for the end of the rest.
		source.change()
		began := time.Now()
		if err := p.Refresh(ctx); err != nil || time.Since(began) != loadTime {
			t.Fatalf("a refresh takes %s: %v", time.Since(began), err)
		}

		const stream = 400 * time.Millisecond
		source.loads.Store(0)
		for range stream / time.Millisecond {
			source.change()
			pass(time.Millisecond)
		}
		if busy := time.Duration(source.loads.Load()) * loadTime; busy > stream/4+loadTime {
			t.Errorf("Postgres has loaded for %s of %s", busy, stream)
		}
		wantCurrentAfter(longestRest + 2*loadTime)
	})
}
