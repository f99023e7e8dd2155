package mirror

import (
	"time"

	"varve/internal/client/kafkasource"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
)

// A progress makes the checkpoints of a partition. It is pure.
type progress struct {
	mirrorstate.Checkpoint
	copied      kafkasource.Position // up to which the log is known to be the source's
	awaited     kafkasource.Position // an earlier value of that, which may not be committed yet
	uncommitted [2]int               // bytes up to awaited, and after it
	target      int64                // the source's end at targetAt
	targetAt    time.Time
}

// rewind goes back to where a log with the offsets [start, end) must be compared from. It returns that offset.
func (p *progress) rewind(start, end int64, now time.Time) int64 {
	if start == end || p.Began.IsZero() {
		p.Began = now
	}
	if p.End > end || p.End <= start { // the log has lost its end, or has no checkpoint
		p.End, p.Epoch = end, -1
	}
	p.copied, p.uncommitted = kafkasource.Position{End: p.End, Epoch: p.Epoch}, [2]int{}
	p.awaited = p.copied
	return max(min(p.End, end-1), start)
}

// observe takes in the source's bounds.
func (p *progress) observe(start, end int64, now time.Time) {
	if !p.HasFirstEnd {
		p.FirstEnd, p.HasFirstEnd = end, true
	}
	p.SourceStart, p.SourceEnd, p.Seen = start, end, now
	p.GoneAt = time.Time{}
	if p.targetAt.IsZero() {
		p.target, p.targetAt = end, now
	}
}

// commit takes in the high watermark.
func (p *progress) commit(highWatermark int64) {
	for i := 0; i < 2 && p.awaited.End <= highWatermark; i++ {
		p.End, p.Epoch = p.awaited.End, p.awaited.Epoch
		p.awaited, p.uncommitted = p.copied, [2]int{p.uncommitted[1]}
	}
	if !p.targetAt.IsZero() && p.End >= p.target {
		p.CaughtUp, p.targetAt = p.targetAt, time.Time{}
	}
}

// mayLackTombstones reports whether the source may have removed tombstones or markers for what was copied.
func (p *progress) mayLackTombstones(keptMs int64, now time.Time) bool {
	return keptMs >= 0 &&
		kafkasource.IsOverdue(min(now.Sub(p.Began), now.Sub(p.CaughtUp)), config.Milliseconds(keptMs))
}
