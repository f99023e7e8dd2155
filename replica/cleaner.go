package replica

import (
	"context"
	"errors"
	"maps"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/commitlog"
	"varve/internal/base/reserve"
	"varve/internal/config"
)

// A cleaner compacts the logs of topics that are not compacted in the bucket, one at a time, the one
// with the greatest share of uncompacted bytes first. It pauses for log.cleaner.backoff.ms when
// none is due. A log that cannot be compacted (a damaged batch, say) is set aside until the broker
// is started again or the partition comes anew: it goes on serving, and the others are compacted
// all the same.
type cleaner struct {
	m       *Manager
	metrics *cleanerMetrics

	passing sync.Mutex                   // held during a pass
	full    map[*commitlog.Log]time.Time // until when logs wait that had no room; guarded by passing

	mu       sync.Mutex
	setAside map[*commitlog.Log]error
}

// fullPause is how long a log waits after there was no room for its compacted segments.
const fullPause = 5 * time.Minute

func newCleaner(m *Manager) *cleaner {
	c := &cleaner{m: m, full: map[*commitlog.Log]time.Time{}, setAside: map[*commitlog.Log]error{}}
	c.metrics = newCleanerMetrics(m.cfg.Registerer, c)
	return c
}

// run compacts until the manager closes.
func (c *cleaner) run() {
	c.metrics.lastRun.SetToCurrentTime()
	for c.m.ctx.Err() == nil {
		if c.cleanDirtiest(c.now()) {
			continue
		}
		c.pause()
	}
}

// CompactOnce compacts the logs that are due, without waiting for log.cleaner.backoff.ms. It returns
// an error only if ctx ends.
func (m *Manager) CompactOnce(ctx context.Context) error {
	for ctx.Err() == nil && m.cleaner.cleanDirtiest(m.cleaner.now()) {
	}
	return ctx.Err()
}

// now returns the time by which the cleaner tells the age of records. It is zero while a clock may
// be wrong: then nothing goes for its age.
func (c *cleaner) now() time.Time {
	now, sure := c.m.cfg.Now()
	if !sure {
		return time.Time{}
	}
	return now
}

// pause waits for log.cleaner.backoff.ms, which may be set to another value meanwhile.
func (c *cleaner) pause() {
	start := time.Now()
	left := time.Millisecond // the setting may be 0
	for left > 0 && c.m.ctx.Err() == nil {
		select {
		case <-time.After(min(left, time.Second)):
		case <-c.m.ctx.Done():
		}
		left = c.m.cfg.Broker().CleanerBackoff - time.Since(start)
	}
}

// cleanDirtiest compacts the dirtiest of the logs that are due. goOn is false if the cleaner is to
// pause: no log was due, or compaction changed nothing.
func (c *cleaner) cleanDirtiest(now time.Time) (goOn bool) {
	c.passing.Lock()
	defer c.passing.Unlock()
	c.metrics.lastRun.SetToCurrentTime()
	c.sealOverdue(time.Now())
	p, dirty := c.dirtiest(now)
	if p == nil {
		return false
	}

	mapBytes := c.m.cfg.Broker().CleanerMemory(c.m.cfg.Memory.CompactionBytes)
	start := time.Now()
	l := p.log.Load()
	throttle := c.m.throttle(c.m.ctx, &quota{}, func(b *config.Broker) float64 { return b.CleanerBytesPerSecond })

	// The reservation is for the worst case, in which nothing goes. So a pass is tried without it, too.
	request := spaceForPass(p, l, dirty)
	if space, err := c.m.cfg.Disk.Reserve(request); err == nil {
		defer space.Release()
	}
	done, err := l.Clean(dirty, commitlog.CleanOptions{Now: now, MapBytes: mapBytes,
		KeepTombstones: p.awaitsCopy(dirty.To), KeepTombstonesFrom: c.unconverted(p), Throttle: throttle})
	c.metrics.count(done, time.Since(start))

	log := c.m.cfg.Logger.With("topic", p.topic, "partition", p.key.Partition)
	switch {
	case err == nil:
		c.m.cfg.Disk.Withdraw(request)
		log.Debug("compacted", "first_offset", done.From, "end_offset", done.To, "kept", done.Kept,
			"removed", done.Removed, "bytes_before", done.BytesRead, "bytes_after", done.BytesWritten,
			"took", time.Since(start))
		return done.To > done.From
	case c.m.ctx.Err() != nil || p.removed.Load():
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT):
		log.Warn("compaction waits for space on the disk", "error", err,
			"hint", "make space; it is tried again in some minutes")
		c.full[l] = time.Now().Add(fullPause)
		return true // the others have their turn at once, and may free some
	default:
		log.Error("compaction has given a partition up", "error", err,
			"hint", "the partition is served; restart the broker when the cause is gone")
		c.mu.Lock()
		c.setAside[l] = err
		c.mu.Unlock()
		return true // the others have their turn at once
	}
	return false
}

// sealOverdue seals the active segments that have waited for max.compaction.lag.ms, by this broker's clock. An append
// does so only if its timestamp is that much later than the segment's first, and no append may come.
func (c *cleaner) sealOverdue(own time.Time) {
	for _, p := range *c.m.partitions.Load() {
		if p.log.Load() == nil || p.failed.Load() != nil {
			continue
		}
		cfg := p.cfg.Load()
		if isLocal := cfg.CleanupCompact && !cfg.CompactsInBucket(); !isLocal {
			continue
		}
		if err := p.RollIfDue(own, config.Milliseconds(cfg.MaxCompactionLagMs)); err != nil && !p.removed.Load() {
			c.m.cfg.Logger.Warn("a segment is not sealed for max.compaction.lag.ms", "topic", p.topic,
				"partition", p.key.Partition, "error", err, "hint", "make space on the disk; it is tried again")
		}
	}
}

// unconverted returns the first offset that p's latest-value table has yet to convert: 0 if that is unknown, and nil
// without such a table.
func (c *cleaner) unconverted(p *Partition) *int64 {
	if c.m.cfg.Converted == nil || !p.cfg.Load().Table.Latest {
		return nil
	}
	converted, err := c.m.cfg.Converted(c.m.ctx, p.key)
	if err != nil {
		c.m.cfg.Logger.Info("tombstones stay until the progress of the table is known", "topic", p.topic,
			"partition", p.key.Partition, "error", err)
		return new(int64)
	}
	return &converted.Latest
}

// spaceForPass returns the disk space that a pass needs at most: it writes one segment at a time.
func spaceForPass(p *Partition, l *commitlog.Log, dirty commitlog.Dirty) reserve.Request {
	var bytes int64
	for _, s := range l.Segments() {
		if s.EndOffset <= dirty.To {
			bytes += s.Bytes
		}
	}
	return reserve.Request{Dir: l.DirPath(), Bytes: min(bytes, p.cfg.Load().SegmentBytes), Job: "compaction",
		Subject: p.key.String()}
}

// dirtiest finds the log with the greatest dirty ratio of those that are due; nil: none is.
func (c *cleaner) dirtiest(now time.Time) (best *Partition, dirty commitlog.Dirty) {
	open := map[*commitlog.Log]bool{}
	highest := 0.0
	own := time.Now() // this broker's clock times its own pauses
	for _, p := range *c.m.partitions.Load() {
		l := p.log.Load()
		if l == nil {
			continue
		}

		open[l] = true
		if cfg := p.cfg.Load(); !cfg.CleanupCompact || cfg.CompactsInBucket() {
			continue
		}
		if p.failed.Load() != nil || c.isSetAside(l) || own.Before(c.full[l]) {
			continue
		}

		// Only below the last stable offset is it known which transactions were aborted.
		d := l.DirtyByClocks(p.Offsets().LastStable, own, now)
		highest = max(highest, d.Ratio)
		if d.Due && (best == nil || d.Ratio > dirty.Ratio) {
			best = p
			dirty = d
		}
	}

	// The cleaner must not keep logs in memory that were closed meanwhile.
	maps.DeleteFunc(c.full, func(l *commitlog.Log, until time.Time) bool { return !open[l] || !own.Before(until) })
	c.metrics.maxDirty.Set(100 * highest)
	c.forget(open)
	return best, dirty
}

func (c *cleaner) isSetAside(l *commitlog.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.setAside[l] != nil
}

// forget drops logs that are no longer open from those set aside.
func (c *cleaner) forget(open map[*commitlog.Log]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for l := range c.setAside {
		if !open[l] {
			delete(c.setAside, l)
		}
	}
}

func (c *cleaner) uncleanable() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return float64(len(c.setAside))
}

type cleanerMetrics struct {
	lastRun, maxDirty, longest prometheus.Gauge
	passes, removed            prometheus.Counter
	read, written              prometheus.Counter
	slowest                    time.Duration // guarded by cleaner.passing
}

func newCleanerMetrics(reg prometheus.Registerer, c *cleaner) *cleanerMetrics {
	f := promauto.With(reg)
	f.NewGaugeFunc(prometheus.GaugeOpts{Name: "kafka_log_logcleanermanager_uncleanable_partitions_count",
		Help: "Partitions that compaction leaves alone because of an error."}, c.uncleanable)
	gauge := func(name, help string) prometheus.Gauge {
		return f.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})
	}
	counter := func(name, help string) prometheus.Counter {
		return f.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &cleanerMetrics{
		lastRun: gauge("varve_replica_cleaner_last_run_seconds",
			"When the cleaner last looked for logs to compact, in seconds since 1970."),
		maxDirty: gauge("kafka_log_logcleanermanager_max_dirty_percent",
			"Greatest share of uncompacted bytes in a compacted log, in percent."),
		longest: gauge("kafka_log_logcleaner_max_clean_time_secs", "Longest pass of compaction, in seconds."),
		passes:  counter("varve_replica_cleaner_passes_total", "Passes of compaction."),
		removed: counter("varve_replica_cleaner_removed_records_total", "Records that compaction removed."),
		read: counter("varve_replica_cleaner_read_bytes_total",
			"Bytes of the segments that compaction read to rewrite them."),
		written: counter("varve_replica_cleaner_written_bytes_total", "Bytes of the segments that compaction wrote."),
	}
}

func (m *cleanerMetrics) count(done commitlog.Cleaned, took time.Duration) {
	m.passes.Inc()
	m.removed.Add(float64(done.Removed))
	m.read.Add(float64(done.BytesRead))
	m.written.Add(float64(done.BytesWritten))

	m.slowest = max(m.slowest, took)
	m.longest.Set(m.slowest.Seconds())
}
