package retention

import (
	"context"
	"sync/atomic"

	"varve/internal/base/jobs"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// LastCopies has for each partition the first offset of the first damaged segment that the log here
// has whole. From there on local segments stay, for they may be the only ones that are sound. Until
// it is known which are damaged, that counts for all.
type lastCopies struct {
	atomic.Pointer[map[metadata.TopicPartition]int64]
}

// update replaces what is known. With an error, that stays as it is.
func (l *lastCopies) update(ctx context.Context, d manifest.Damages, partitions *replica.Manager) error {
	from := map[metadata.TopicPartition]int64{}
	err := manifest.EachDamaged(ctx, d, func(row *metadata.RemoteSegment) {
		if _, found := from[row.TopicPartition]; found {
			return
		}
		if p, err := partitions.Partition(row.TopicPartition); err == nil && p.Log().FirstSegment() <= row.BaseOffset {
			from[row.TopicPartition] = row.BaseOffset
		}
	})
	if err == nil {
		l.Store(&from)
	}
	return err
}

// limit returns c without what only the log here has in a sound state.
func (l *lastCopies) limit(tp metadata.TopicPartition, c tier.Coverage) tier.Coverage {
	known := l.Load()
	if known == nil {
		return tier.Coverage{}
	}
	if from, ok := (*known)[tp]; ok {
		c.To = min(c.To, from)
	}
	return c
}

// HasLastCopy reports whether the log of tp has a segment that is known to be damaged in the bucket.
func (t *Trimmer) HasLastCopy(tp metadata.TopicPartition) (has bool) {
	if known := t.LastCopies.Load(); known != nil {
		_, has = (*known)[tp]
	}
	return has
}

// KeepLastCopies finds out which local segments must stay because the bucket's are damaged. Healing
// does not do that on the way: it may take hours for a segment, and more are reported meanwhile.
func (t *Trimmer) KeepLastCopies(ctx context.Context) error {
	if t.Config.Refused() {
		return jobs.ErrSkipped
	}
	if err := t.ReportSuspects(ctx); err != nil {
		return err
	}
	return t.LastCopies.update(ctx, t.Config.Ledger, t.Config.Partitions)
}
