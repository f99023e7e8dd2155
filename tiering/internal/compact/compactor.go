package compact

import (
	"context"
	"errors"
	"math"
	"time"

	"golang.org/x/time/rate"

	"varve/internal/base/jobs"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// A Compactor compacts the partitions that are led here. One goroutine may call CompactSmall, and another CompactLarge.
type Compactor struct {
	*tier.State
	// Tune may lower the limits of a pass, for tests. It is set before the first one.
	Tune func(memory, scratchBytes, blockEntries *int64)

	limit         *rate.Limiter // of what is read and written
	metrics       *metrics
	requestUpload tier.RequestUpload

	small, large map[metadata.TopicPartition]lastTurn
	sealed       map[metadata.TopicPartition]int64 // the ends of sealed segments for which uploads were woken
}

// A lastTurn says what a partition was like when it was looked at. Nothing is due until it changes, or until retry.
type lastTurn struct {
	epoch  int32
	config *config.Topic
	live   *manifest.Index
	retry  time.Time // zero: never
}

const (
	// burstBytes is how much is read or written at once.
	burstBytes = 1 << 20
	// defaultMemory is that of log.cleaner.dedupe.buffer.size.
	defaultMemory = 128 << 20
	// blockEntries makes the buffers of all shards take 6 MiB.
	blockEntries = 1024
	// The keys of a pass take one part in scratchShare of the disk at most.
	scratchShare = 4
)

// New returns the Compactor of a broker.
func New(s *tier.State, requestUpload tier.RequestUpload) *Compactor {
	return &Compactor{State: s, requestUpload: requestUpload,
		limit: rate.NewLimiter(rate.Inf, burstBytes), metrics: newMetrics(s.Config.Registerer)}
}

// limits bound one pass.
type limits struct {
	memory       int64 // in bytes, for keys and flags
	scratchBytes int64 // for keys
	blockEntries int64
}

// limitsFor also sets the rate of all passes.
func (c *Compactor) limitsFor(p tier.Partition) limits {
	l := limits{memory: defaultMemory, scratchBytes: math.MaxInt64, blockEntries: blockEntries}
	if c.Config.Cleaner != nil {
		var bytesPerSecond float64
		l.memory, bytesPerSecond = c.Config.Cleaner()
		c.limit.SetLimit(rate.Limit(max(bytesPerSecond, 1)))
	}
	if total, _ := c.Config.Space(p.Log().DirPath()); total > 0 {
		l.scratchBytes = total / scratchShare
	}
	if c.Tune != nil {
		c.Tune(&l.memory, &l.scratchBytes, &l.blockEntries)
	}
	return l
}

// isSmall reports whether a partition is compacted within seconds.
func isSmall(live *manifest.Index) bool { return live == nil || live.LogBytes <= replica.SmallLog }

// isWanted reports whether p is to be compacted here. A deleted topic loses nothing: who restores it may change that.
func (c *Compactor) isWanted(p tier.Partition) bool {
	return p.Leading() && p.Config().CompactsInBucket() && !metadata.IsHidden(p.Topic()) && !c.Config.Refused() &&
		!c.Ownership.Evicted() && !c.Unsupported.Compaction
}

// CompactSmall compacts the small partitions that are due, one after another.
func (c *Compactor) CompactSmall(ctx context.Context) (err error) {
	sealing := c.hurryUploads()
	c.small, err = c.compactEach(ctx, c.small, true)
	return errors.Join(sealing, err)
}

// CompactLarge compacts the other ones.
func (c *Compactor) CompactLarge(ctx context.Context) (err error) {
	c.large, err = c.compactEach(ctx, c.large, false)
	return err
}

// compactEach returns the turns to pass as last the next time.
func (c *Compactor) compactEach(ctx context.Context, last map[metadata.TopicPartition]lastTurn,
	small bool) (map[metadata.TopicPartition]lastTurn, error) {
	turns := map[metadata.TopicPartition]lastTurn{}
	round := c.Compactions.Round()
	c.Config.Partitions.Each(func(p *replica.Partition) {
		if !c.isWanted(p) || p.Log().Sealed() == 0 && p.Log().LocalStart() == 0 {
			return
		}
		live, _ := c.Catalog.Packed(p.Key())
		if isSmall(live) != small {
			return
		}

		now := lastTurn{epoch: p.LeaderEpoch(), config: p.Config(), live: live}
		if was, known := last[p.Key()]; known && was.holds(now) && !jobs.IsManual(ctx) {
			turns[p.Key()] = was
			return
		}
		round.Do(ctx, p.Key(), now.epoch, func() error {
			pause, err := c.compactIf(ctx, p, small)
			if pause > 0 {
				now.retry = time.Now().Add(pause)
			}
			if err == nil {
				turns[p.Key()] = now
			}
			return c.classify(ctx, p, now.epoch, err)
		})
	})
	c.Compactions.RetainOnly(c.Leads)
	return turns, round.Wait(ctx)
}

// holds reports whether the result of t is still true for a partition that is like now.
func (t lastTurn) holds(now lastTurn) bool {
	return t.epoch == now.epoch && t.config == now.config && t.live == now.live && t.live != nil &&
		(t.retry.IsZero() || time.Now().Before(t.retry))
}

// compactIf is Compact, unless the partition turns out to be the other job's.
func (c *Compactor) compactIf(ctx context.Context, p tier.Partition, small bool) (time.Duration, error) {
	live, err := c.PackedRows(ctx, p)
	if err != nil || isSmall(live) != small {
		return 0, err
	}
	return c.Compact(ctx, p)
}

// classify returns err if it is a failure, and counts it.
func (c *Compactor) classify(ctx context.Context, p *replica.Partition, epoch int32, err error) error {
	if err == nil || errors.Is(err, errPostponed) || errors.Is(err, manifest.ErrStalePage) || ctx.Err() != nil ||
		tier.Overtaken(p, epoch, err) {
		return nil
	}
	c.Metrics.Errors.WithLabelValues("compact").Inc()
	return err
}

// hurryUploads seals the segments that have waited for max.compaction.lag.ms. Those of small partitions are uploaded at
// once, since only the bucket's are compacted.
func (c *Compactor) hurryUploads() (failed error) {
	sealed := map[metadata.TopicPartition]int64{}
	c.Config.Partitions.Each(func(p *replica.Partition) {
		if !c.isWanted(p) {
			return
		}
		if cfg := p.Config(); cfg.MaxCompactionLagMs < cfg.UploadMaxAgeMs {
			if err := p.RollIfDue(time.Now(), config.Milliseconds(cfg.MaxCompactionLagMs)); err != nil {
				failed = err
			}
		}
		live, _ := c.Catalog.Packed(p.Key())
		if p.Log().Sealed() == 0 || !isSmall(live) {
			return
		}

		stable := p.Offsets().LastStable
		for _, s := range p.Log().Segments() {
			if s.Sealed && s.EndOffset <= stable {
				sealed[p.Key()] = s.EndOffset
			}
		}
		if end := sealed[p.Key()]; end > c.sealed[p.Key()] && (live == nil || end > live.To) {
			failed = errors.Join(failed, c.requestUpload(p, tier.UploadRequest{End: end, Reason: "compaction"}))
		}
	})
	c.sealed = sealed
	return failed
}
