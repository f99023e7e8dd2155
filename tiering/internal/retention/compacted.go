package retention

import (
	"time"

	"varve/metadata"
	"varve/tiering/internal/tier"
)

// compactedOffsets remembers since when partitions are compacted how far. A segment that compaction writes again and
// again is never older than the lag of a standby, although the standby has known its offsets for long. It belongs to
// the goroutine of TrimPass.
type compactedOffsets struct {
	last, current map[metadata.TopicPartition]compactedSince // by the last pass of trimming, and by this one
}

type compactedSince struct {
	settled int64 // the offset of at least a lag ago
	next    int64 // the offset at the time since
	since   time.Time
}

// settled returns an offset below which the bucket had all of p at least lag ago.
func (c *compactedOffsets) settled(p tier.Partition, lag time.Duration, now time.Time) int64 {
	offset := p.Log().RemoteCompacted()
	if offset == 0 {
		return 0
	}

	seen, known := c.last[p.Key()]
	switch {
	case !known || offset < seen.next: // Postgres has lost commits
		seen = compactedSince{next: offset, since: now}
	case now.Sub(seen.since) >= lag:
		seen = compactedSince{settled: seen.next, next: offset, since: now}
	}

	if c.current == nil {
		c.current = map[metadata.TopicPartition]compactedSince{}
	}
	c.current[p.Key()] = seen
	return seen.settled
}

// endPass forgets the partitions for which the pass has not asked.
func (c *compactedOffsets) endPass() {
	c.last = c.current
	c.current = nil
}
