package commit

import (
	"context"

	"varve/internal/table"
)

const (
	parallelTables = 32
	// What a commit reserves for metadata files, manifests and footers: once, and for each column.
	commitBytes, columnBytes = 3 << 20, 12 << 10
)

// admit waits until no other commit of this broker works on t, and then for memory. Without turns, frequent appends
// would win every swap against a slower merge. The caller calls done, unless ctx has ended first.
func (c *Committer) admit(ctx context.Context, t *table.Table) (done func(), _ error) {
	s, turn := slotOf(t), make(chan struct{})
	for {
		other, busy := c.turns.LoadOrStore(s, turn)
		if !busy {
			break
		}
		ended, _ := other.(chan struct{})
		select {
		case <-ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	endTurn := func() {
		c.turns.Delete(s)
		close(turn)
	}

	// No table takes more than half, so one that is stuck holds up no other.
	limit := c.cfg.Memory.Limit()
	n := min(max(commitBytes+columnBytes*int64(countLeaves(t.Schema.Fields)), limit/parallelTables), limit/2)
	if err := c.cfg.Memory.Acquire(ctx, n); err != nil {
		endTurn()
		return nil, err
	}
	return func() {
		c.cfg.Memory.Release(n)
		endTurn()
	}, nil
}
