package feed

import (
	"context"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/jobs"
	"varve/internal/table"
	"varve/internal/table/work"
)

const (
	maxHistoryTime = 30 * time.Second // per file, so that other tables get their turn
	// stallTime is after how long without progress gaps are tried again, and leaders take the pieces of other brokers.
	// That is also how a leader, which reports gaps, learns of those that others have met.
	stallTime = 2 * time.Minute
	// recheckTime is how soon an unfinished history is planned again, since brokers may have gone.
	recheckTime = 10 * time.Second
)

type historyState struct {
	idle      uuid.UUID // the revision at which this broker had nothing to do
	checked   time.Time
	left      int64 // offsets, of all brokers
	leftSince time.Time
}

func historyDue(_ work.Topic, t table.Table, s *state) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := &s.history
	return t.Revision != h.idle || (h.left > 0 || len(s.mu.gaps) > 0) && time.Since(h.checked) > recheckTime
}

// runHistory converts one file of this broker's share of the history.
func (f *Feed) runHistory(ctx context.Context, v *view) error {
	workers, gaps := table.Workers(f.cfg.Image()), v.gaps()
	passed := table.Normalize(v.claimed, gaps)
	var mine, led []table.Range
	var left int64
	for _, p := range v.partitions {
		history := p.history(v.claimed, passed)
		if left += table.Count(history); p.LeaderEpoch != p.epoch { // its leader has yet to check the position
			continue
		}
		mine = append(mine, p.share(history, func(piece int64) bool {
			return table.Owner(workers, v.table.ID, int64(p.Partition), piece) == f.cfg.Self
		})...)
		if p.leads {
			led = append(led, history...)
		}
	}

	h := &v.history
	h.idle, h.checked, mine = uuid.Nil, time.Now(), table.Subtract(mine, gaps)
	if left != h.left {
		h.left, h.leftSince = left, h.checked
	} else if len(mine) == 0 && (h.checked.Sub(h.leftSince) > stallTime || jobs.IsManual(ctx)) {
		if mine = table.Subtract(led, gaps); len(mine) == 0 {
			mine = led
		}
		// As long as that gets on, and nobody else does, the next file follows at once.
		before := table.Count(v.claimed)
		defer func() {
			if h.left -= table.Count(v.claimed) - before; h.left == left {
				h.leftSince = time.Now()
			}
		}()
	}
	if len(mine) == 0 {
		h.idle = v.table.Revision
		return nil
	}
	_, err := f.convert(ctx, &f.history, v, mine, maxFileBytes, maxHistoryTime)
	return err
}
