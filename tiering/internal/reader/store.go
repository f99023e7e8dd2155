package reader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/bucket/objstore"
	"varve/tiering/internal/segment"
)

const (
	// One GET in getsPerHedge may be repeated, and hedgeBurst in a row: a store that is slow for
	// everybody must not get twice the load.
	getsPerHedge = 10
	hedgeBurst   = 8
	// minHedgeDelay keeps the jitter of a nearby store from causing requests.
	minHedgeDelay = 20 * time.Millisecond
	// minRangeBytes is the smallest range into which a read is split, or by which bandwidth is measured.
	minRangeBytes = 512 << 10
)

// A store is a bucket whose GETs are measured, and repeated if they straggle.
type store struct {
	objstore.Bucket
	silence time.Duration
	running *sync.WaitGroup
	plain   bool // GETs are neither split nor repeated

	mu struct {
		sync.Mutex
		latency  time.Duration // until a response begins; 0: not known
		transfer time.Duration // of the body of a chunk; 0: not known
		debt     int           // GETs that have to pass until all hedges are paid for
	}
}

// estimates returns the moving averages of the latency, and of the transfer time of a chunk.
func (s *store) estimates() (latency, transfer time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.latency, s.mu.transfer
}

// smooth returns a moving average with one more sample, of which an outlier counts only in part.
func smooth(average, sample time.Duration) time.Duration {
	if average == 0 {
		return sample
	}
	return average + (min(sample, 3*average+time.Millisecond)-average)/8
}

// allowHedge reports whether a GET may be repeated now, and counts that.
func (s *store) allowHedge() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.plain || s.mu.debt > (hedgeBurst-1)*getsPerHedge {
		return false
	}
	s.mu.debt += getsPerHedge
	return true
}

// Get sends a second request if the first one takes twice the usual latency, and returns the
// response that begins first. Only that body is read, so a hedge takes no memory.
func (s *store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	type response struct {
		body io.ReadCloser
		err  error
	}
	responses := make(chan response)
	race, endRace := context.WithCancel(context.Background())
	defer endRace()
	attempt := func() {
		body, err := s.getOnce(ctx, race, key, offset, length)
		select {
		case responses <- response{body, err}:
		case <-race.Done():
			if err == nil {
				_ = body.Close()
			}
		}
	}

	var late <-chan time.Time
	if latency, _ := s.estimates(); latency > 0 {
		late = time.After(max(2*latency, minHedgeDelay))
	}
	s.running.Go(attempt)
	for pending := 1; ; {
		select {
		case <-late:
			if s.allowHedge() {
				pending++
				s.running.Go(attempt)
			}
		case r := <-responses:
			if pending--; r.err == nil || pending == 0 {
				return r.body, r.err
			}
		}
	}
}

// getOnce sends one request, which is cancelled if race ends before the response begins. Over a slow
// line the body may take its time: it fails only when the store sends nothing for s.silence.
func (s *store) getOnce(ctx, race context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	end := func() { cancel(objstore.ErrSilent) } // or the body was closed: then nobody asks for the cause
	defer context.AfterFunc(race, func() { cancel(nil) })()
	defer time.AfterFunc(s.silence, end).Stop()

	began := time.Now()
	body, err := s.Bucket.Get(ctx, key, offset, length)
	if err != nil {
		if errors.Is(context.Cause(ctx), objstore.ErrSilent) {
			err = &objstore.ObjectError{Op: "get", Key: key, Err: objstore.ErrSilent}
		}
		end()
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.latency = smooth(s.mu.latency, time.Since(began))
	s.mu.debt = max(s.mu.debt-1, 0)
	return objstore.Lively(body, s.silence, end), nil
}

// read fills data from offset on, by at most so many parallel GETs.
func (s *store) read(ctx context.Context, key string, offset int64, data []byte, ranges int) error {
	ranges = min(ranges, len(data)/minRangeBytes)
	if ranges <= 1 || s.plain {
		return s.readRange(ctx, key, offset, data, true)
	}

	group, ctx := errgroup.WithContext(ctx)
	for i := range ranges {
		from, to := len(data)*i/ranges, len(data)*(i+1)/ranges
		group.Go(func() error { return s.readRange(ctx, key, offset+int64(from), data[from:to], true) })
	}
	return group.Wait()
}

// readRange fills data from offset on. With mayResume, it gives up a body that takes four times as
// long as a whole GET usually does, and requests the rest.
func (s *store) readRange(ctx context.Context, key string, offset int64, data []byte, mayResume bool) error {
	attempt, giveUp := context.WithCancel(ctx)
	defer giveUp()
	body, err := s.Get(attempt, key, offset, int64(len(data)))
	if err != nil {
		return err
	}
	defer body.Close()

	chunks := float64(len(data)) / segment.ChunkTarget
	if latency, transfer := s.estimates(); mayResume && transfer > 0 {
		usual := max(latency+time.Duration(float64(transfer)*chunks), minHedgeDelay)
		defer time.AfterFunc(4*usual, func() {
			if s.allowHedge() {
				giveUp()
			}
		}).Stop()
	}

	began := time.Now()
	n, err := io.ReadFull(body, data)
	switch {
	case err != nil && attempt.Err() != nil && ctx.Err() == nil:
		return s.readRange(ctx, key, offset+int64(n), data[n:], false)
	case err != nil:
		return &objstore.ObjectError{Op: "get", Key: key, Err: fmt.Errorf("after %d bytes: %w", offset+int64(n), err)}
	case n >= minRangeBytes:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.transfer = smooth(s.mu.transfer, time.Duration(float64(time.Since(began))/chunks))
	}
	return nil
}
