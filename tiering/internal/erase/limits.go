package erase

import (
	"context"
	"math"

	"golang.org/x/time/rate"

	"varve/internal/base/cpu"
	"varve/internal/base/memory"
	"varve/tiering/internal/tier"
)

const (
	maxReaders  = 8   // of segments, in a broker; also the partitions in progress, and the read-ahead in each
	maxProbes   = 16  // of key filters, which mostly wait for the store
	maxRewrites = 2   // each reserves disk space for a segment
	maxErasures = 256 // in progress at a time

	readerBytes = 4 << 20 // a frame before and after decompression, buffers, and a batch of up to batchBytes
	batchBytes  = 1 << 20
	busyDivisor = 4 // of the rate, while uploads or consumers wait
)

// A semaphore serves waiters in order.
type semaphore struct{ *memory.Pool }

func newSemaphore(n int) semaphore { return semaphore{memory.NewPool(int64(n))} }

func (s semaphore) do(ctx context.Context, f func() error) error {
	if err := s.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.Release(1)
	return f()
}

// newReaders allows one reader for each core, since a reader hashes every key.
func newReaders() semaphore { return newSemaphore(min(max(cpu.Cores(), 2), maxReaders)) }

// limits are what all erasures of a broker share. They are safe for concurrent use.
type limits struct {
	readers, probes, rewrites semaphore
	common                    semaphore // for what belongs to all topics: tail objects, journals and the disk cache
	memory                    *memory.Pool

	rate    func() int64 // bytes per second
	limiter *rate.Limiter
}

// newLimits takes the configured rate in bytes per second; nil: no limit.
func newLimits(s *tier.State, configured func() int64) *limits {
	current := func() int64 {
		switch {
		case configured == nil:
			return math.MaxInt64
		case s.LeaderSlots.Saturated() || s.Config.Memory.Responses.Contended():
			return configured() / busyDivisor
		}
		return configured()
	}

	return &limits{readers: newReaders(), probes: newSemaphore(maxProbes), rewrites: newSemaphore(maxRewrites),
		common: newSemaphore(1), memory: s.Config.Memory.Erasure,
		rate: current, limiter: rate.NewLimiter(1, batchBytes)}
}

// throttle waits until the rate allows so many bytes.
func (l *limits) throttle(ctx context.Context, bytes int64) (err error) {
	for ; bytes > 0 && err == nil; bytes -= batchBytes {
		l.limiter.SetLimit(rate.Limit(l.rate()))
		err = l.limiter.WaitN(ctx, int(min(bytes, batchBytes)))
	}
	return err
}

// read calls f with the slot and the memory of a reader. f passes the size of each batch to charge.
func (l *limits) read(ctx context.Context, f func(charge func(bytes int) error) error) error {
	return l.readers.do(ctx, func() error {
		if err := l.memory.Acquire(ctx, readerBytes); err != nil {
			return err
		}
		var excess, unpaid int64
		defer func() { l.memory.Release(readerBytes + excess) }()
		err := f(func(bytes int) (err error) {
			if more := int64(bytes) - batchBytes - excess; more > 0 {
				l.memory.Charge(more)
				excess += more
			}
			if unpaid += int64(bytes); unpaid >= batchBytes {
				err, unpaid = l.throttle(ctx, unpaid), 0
			}
			return err
		})
		if err != nil {
			return err
		}
		return l.throttle(ctx, unpaid)
	})
}
