package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
)

// PatchDamage replaces the damaged batches of the log by those of other in-sync replicas, at no
// more than varve.scrub.max.bytes.per.second. It returns how many segments it has repaired. It does
// nothing without another in-sync replica, and leaves segments for later that are not committed.
//
// If the replicas of a compacted log differ where this one is damaged, it has this one copied anew.
// That goes on after the return.
func (p *Partition) PatchDamage(ctx context.Context) (repaired int, err error) {
	others := p.otherInSync()
	l := p.Log()
	damaged := l.Damaged()
	if len(others) == 0 || len(damaged) == 0 {
		return 0, nil
	}

	// Only a sealed segment can be replaced, and a quiet log may not seal one for days.
	var errs []error
	if !damaged[len(damaged)-1].Sealed {
		errs = append(errs, p.RollIfDue(time.Now(), -1))
		damaged = l.Damaged()
	}

	throttle := p.manager.throttle(ctx, &quota{}, func(b *config.Broker) float64 { return b.ScrubBytesPerSecond })
	for _, d := range damaged {
		// Nobody reads what is compacted in the bucket, and it is about to be trimmed.
		if !d.Sealed || d.EndOffset > p.hw.Load() || d.EndOffset <= l.FirstValid() {
			continue
		}

		// The bucket may have repaired the segment meanwhile, or retention may have removed it.
		err := p.patchSegment(ctx, l, d.BaseOffset, others, throttle)
		if err == nil {
			repaired++
		} else if isDamaged(l, d.BaseOffset) {
			errs = append(errs, fmt.Errorf("repairing [%d, %d): %w", d.BaseOffset, d.EndOffset, err))
		}
	}
	if repaired > 0 {
		p.manager.cleaner.takeUp(l)
	}

	err = errors.Join(errs...)
	if errors.Is(err, commitlog.ErrOtherBatches) && p.Config().CleanupCompact {
		err = p.copyAnew(ctx, others, throttle)
	}
	return repaired, err
}

// otherInSync lists the other in-sync replicas. Followers come first: a leader has more to do.
func (p *Partition) otherInSync() (others []metadata.BrokerID) {
	state := p.want.Load().state
	for _, id := range state.ISR {
		switch id {
		case p.manager.cfg.Self:
		case state.Leader:
			others = append(others, id)
		default:
			others = slices.Insert(others, 0, id)
		}
	}
	return others
}

func isDamaged(l *commitlog.Log, base int64) bool {
	return slices.ContainsFunc(l.Damaged(), func(d commitlog.Damage) bool { return d.BaseOffset == base })
}

// patchSegment patches the segment at base. If the first of others has other batches than it has
// lost, the next one is tried.
func (p *Partition) patchSegment(ctx context.Context, l *commitlog.Log, base int64, others []metadata.BrokerID,
	throttle func(bytes int) error) error {
	var sources []commitlog.Source
	for _, id := range others {
		sources = append(sources, p.sourceOn(ctx, id))
	}

	err := l.Patch(base, sources, throttle)
	for len(sources) > 1 && errors.Is(err, commitlog.ErrOtherBatches) {
		sources = sources[1:]
		err = l.Patch(base, sources, throttle)
	}
	return err
}

// sourceOn reads the replica on broker id as a consumer does. So it gets only committed records,
// and only while both brokers are in the same leader epoch.
func (p *Partition) sourceOn(ctx context.Context, id metadata.BrokerID) commitlog.Source {
	return func(offset int64) (batches []byte, err error) {
		err = p.manager.converse(ctx, id, func(conn Conn) error {
			sent, err := p.fetchFrom(ctx, conn, offset)
			batches = bytes.Clone(sent)
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("broker %d: %w", id, err)
		}
		return batches, nil
	}
}

// takeUp lets the cleaner try again a log that it has set aside.
func (c *cleaner) takeUp(l *commitlog.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.setAside, l)
}
