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
	Config
	// Tune may lower the limits of a pass, for tests. It is set before the first one.
	Tune func(memory, scratchBytes, blockEntries *int64)

	limit   *rate.Limiter // of what is read and written
	metrics *metrics

	small, large tier.LeaderJob[lastTurn]
	sealing      tier.LeaderJob[requestedUpload]
}

// A lastTurn says what a partition was like when it was looked at. Nothing is due until it changes, or until retry.
type lastTurn struct {
	config *config.Topic
	live   *manifest.Index
	retry  time.Time // zero: never
}

// A requestedUpload is the end of the sealed segments whose upload was last asked for.
type requestedUpload struct{ end int64 }

const (
	// A pass has its inputs deleted, which the right database or a restored cluster may still name.
	needs = tier.CurrentDatabase | tier.OwnedBucket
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
func New(cfg Config) *Compactor {
	c := &Compactor{Config: cfg, limit: rate.NewLimiter(rate.Inf, burstBytes), metrics: newMetrics(cfg.Registerer)}
	c.small = c.newJob(true)
	c.large = c.newJob(false)
	c.sealing = tier.LeaderJob[requestedUpload]{Runner: cfg.Runner, Name: "compact", Needs: needs, Attempts: cfg.Seals,
		Wants: func(p tier.LedPartition) bool { return c.isCompacted(p) }, Run: c.hurryUpload}
	return c
}

// newJob returns the job for the small partitions, or for the others.
func (c *Compactor) newJob(small bool) tier.LeaderJob[lastTurn] {
	wants := func(p tier.LedPartition) bool {
		if !c.isCompacted(p) || p.Log().Sealed() == 0 && p.Log().LocalStart() == 0 {
			return false
		}
		live, _ := c.Catalog.Packed(p.Key())
		return isSmall(live) == small
	}
	run := func(ctx context.Context, p tier.LedPartition, _ int32, last *lastTurn) error {
		return c.takeTurn(ctx, p, small, last)
	}
	return tier.LeaderJob[lastTurn]{Runner: c.Runner, Name: "compact", Needs: needs, Attempts: c.Compactions,
		Wants: wants, Run: run}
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
	if c.Cleaner != nil {
		var bytesPerSecond float64
		l.memory, bytesPerSecond = c.Cleaner()
		c.limit.SetLimit(rate.Limit(max(bytesPerSecond, 1)))
	}
	if total, _ := c.Space(p.Log().DirPath()); total > 0 {
		l.scratchBytes = total / scratchShare
	}
	if c.Tune != nil {
		c.Tune(&l.memory, &l.scratchBytes, &l.blockEntries)
	}
	return l
}

// isSmall reports whether a partition is compacted within seconds.
func isSmall(live *manifest.Index) bool { return live == nil || live.LogBytes <= replica.SmallLog }

// isCompacted reports whether p's topic is to be compacted in the bucket. A deleted topic loses nothing: who restores
// it may change that.
func (c *Compactor) isCompacted(p tier.Partition) bool {
	return p.Config().CompactsInBucket() && !metadata.IsHidden(p.Topic()) && !c.Unsupported
}

// CompactSmall compacts the small partitions that are due, one after another.
func (c *Compactor) CompactSmall(ctx context.Context) error {
	sealErr := c.sealing.Pass(ctx)
	if errors.Is(sealErr, jobs.ErrSkipped) {
		return sealErr
	}
	return errors.Join(sealErr, c.small.Pass(ctx))
}

// CompactLarge compacts the other ones.
func (c *Compactor) CompactLarge(ctx context.Context) error { return c.large.Pass(ctx) }

// takeTurn compacts p if it is due, unless nothing has changed since the last turn.
func (c *Compactor) takeTurn(ctx context.Context, p tier.Partition, small bool, last *lastTurn) error {
	live, _ := c.Catalog.Packed(p.Key())
	now := lastTurn{config: p.Config(), live: live}
	if last.holds(now) && !jobs.IsManual(ctx) {
		return nil
	}

	*last = lastTurn{}
	pause, err := c.compactIf(ctx, p, small)
	if errors.Is(err, manifest.ErrStalePage) { // the next turn has the new rows
		return tier.ErrPostponed
	}
	if err != nil {
		return err
	}

	if pause > 0 {
		now.retry = time.Now().Add(pause)
	}
	*last = now
	return nil
}

// holds reports whether the result of t is still true for a partition that is like now.
func (t lastTurn) holds(now lastTurn) bool {
	return t.config == now.config && t.live == now.live && t.live != nil &&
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

// hurryUpload seals a segment that has waited for max.compaction.lag.ms. Those of small partitions are uploaded at
// once, since only the bucket's are compacted.
func (c *Compactor) hurryUpload(_ context.Context, p tier.LedPartition, _ int32, last *requestedUpload) error {
	// A full disk that cannot seal needs the uploads all the more.
	var sealErr error
	if cfg := p.Config(); cfg.MaxCompactionLagMs < cfg.UploadMaxAgeMs {
		sealErr = p.RollIfDue(time.Now(), config.Milliseconds(cfg.MaxCompactionLagMs))
	}

	live, _ := c.Catalog.Packed(p.Key())
	if p.Log().Sealed() == 0 || !isSmall(live) {
		return sealErr
	}
	end := stableSealedEnd(p)
	isNew := end > last.end && (live == nil || end > live.To)
	last.end = end
	if !isNew {
		return sealErr
	}
	return errors.Join(sealErr, c.RequestUpload(p, tier.UploadRequest{End: end, Reason: "compaction"}))
}

// stableSealedEnd returns the end of the sealed segments that wait for no transaction; 0: there are none.
func stableSealedEnd(p tier.Partition) (end int64) {
	stable := p.Offsets().LastStable
	for _, s := range p.Log().Segments() {
		if s.Sealed && s.EndOffset <= stable {
			end = s.EndOffset
		}
	}
	return end
}
