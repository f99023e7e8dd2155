package rewrite

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"varve/internal/table"
	"varve/internal/table/datafile"
)

// maintain does what is left of a change of columns or a rebuild, and then lets engines see the result.
func (r *Rewriter) maintain(ctx context.Context, t table.Table, p *progress) (more bool, err error) {
	switch {
	case t.Rewriting:
		return true, r.rewriteColumns(ctx, &t)
	case t.Building:
		return true, r.finishBuilding(ctx, t)
	case t.Successor:
		return true, r.promote(ctx, t, p)
	}
	return false, nil
}

// finishBuilding ends t.Building if the history is complete.
func (r *Rewriter) finishBuilding(ctx context.Context, t table.Table) error {
	if status, err := r.cfg.Store.Lag(ctx, t); err != nil || !status.Complete {
		return err
	}
	if err := r.cfg.Committer.Publish(ctx, t); err != nil {
		return err
	}
	if t.Latest {
		if err := r.inheritTombstones(ctx, t); err != nil {
			return err
		}
	}

	topic, ok := r.topicOf(&t)
	if !ok {
		return table.ErrFenced
	}
	if !t.Successor && !topic.Config.Table.Compacted { // the log had all that the lost files had
		t.LackingRows = 0
	}
	t.Building = false
	err := r.cfg.Store.SaveMaintenance(ctx, t)
	if err == nil && !t.Successor && t.LackingRows > 0 {
		r.cfg.Logger.Warn("a table has lost files with tombstones, so deleted keys may be back", "topic", topic.Name,
			"records", t.LackingRows, "hint", "see varve table describe")
	}
	return err
}

// withRows selects the data files that are not on their way out.
func withRows(t *table.Table) table.Filter {
	return table.Filter{Prefix: t.Prefix(), DataOnly: true,
		States: []table.State{table.Staged, table.Live, table.SetAside}}
}

// rewriteColumns replaces the files with former columns for up to half a minute, and updates t.Maintenance. One pass
// is enough, since the Fence keeps out new files of that kind.
func (r *Rewriter) rewriteColumns(ctx context.Context, t *table.Table) error {
	if err := r.cfg.Committer.Publish(ctx, *t); err != nil { // only a live file can be replaced
		return err
	}
	began, filter := r.cfg.Now(), withRows(t)
	filter.After = t.RewriteAfter
	for o, err := range r.cfg.Store.Objects(ctx, filter) {
		if err != nil {
			return err
		}
		switch leaves, failed := datafile.Filled(r.cfg.Committer.Open(ctx, t, o.File), o.Bytes); {
		case failed != nil && !isLost(failed):
			err = failed
		case failed == nil && t.Schema.HasAll(maps.Keys(leaves)):
		case o.State == table.SetAside:
			err = r.replaceSetAside(ctx, *t, o.File, nil)
		default:
			err = r.replace(ctx, *t, []table.File{o.File}, nil, nil)
		}
		if err == nil {
			t.RewriteAfter = o.Key
		}
		if err != nil || r.cfg.Now().Sub(began) > time.Minute/2 {
			return cmp.Or(err, r.cfg.Store.SaveMaintenance(ctx, *t))
		}
	}
	t.Rewriting, t.Widening = false, false
	return r.cfg.Store.SaveMaintenance(ctx, *t)
}

// promote has a complete successor replace its table, unless that drops more rows than a user has accepted.
func (r *Rewriter) promote(ctx context.Context, t table.Table, p *progress) error {
	began, blocked := r.cfg.Now(), t.LackingRows > t.MayLack
	if blocked && began.Before(p.recount) { // retention or an erasure may end the difference
		return nil
	}
	served, err := r.cfg.Store.Lag(ctx, table.Table{Topic: t.Topic, Latest: t.Latest})
	if err != nil {
		return err
	}
	next, err := r.cfg.Store.Lag(ctx, t)
	common := table.Intersect(served.Visible, slices.Concat(next.Visible, next.Gaps))
	overtaken := slices.Equal(common, served.Visible) && !served.HasStaged
	if err != nil || !overtaken && !blocked {
		return err
	}
	if t.Latest { // compaction keeps all that it shows, and t has inherited what hides the rest
		common = table.Intersect(common, next.Gaps)
	}

	had, err := r.countRows(ctx, served.Table, common)
	if err != nil {
		return err
	}
	has, err := r.countRows(ctx, next.Table, common)
	if err != nil {
		return err
	}
	p.recount = began.Add(max(interval, 100*r.cfg.Now().Sub(began)))
	if lacking := max(had-has, 0); overtaken && lacking <= t.MayLack {
		return r.cfg.Committer.Promote(ctx, &served.Table, &t)
	} else if lacking != t.LackingRows {
		t.LackingRows = lacking
		return r.cfg.Store.SaveMaintenance(ctx, t)
	}
	return nil
}

// countRows returns how many rows of t's snapshot lie within ranges. table.ErrConflict: it is no longer current.
func (r *Rewriter) countRows(ctx context.Context, t table.Table, ranges []table.Range) (rows int64, _ error) {
	var partly []table.File
	for files, err := range r.live(ctx, t, table.Filter{}) {
		if err != nil {
			return 0, err
		}
		for _, f := range files {
			if len(table.Subtract(f.Ranges, ranges)) == 0 {
				rows += f.Rows
			} else if table.Overlap(f.Ranges, ranges) {
				partly = append(partly, f)
			}
		}
	}
	if now, err := r.cfg.Store.Get(ctx, t); err != nil || now.Sequence != t.Sequence || now.Fence != t.Fence {
		return 0, cmp.Or(err, table.ErrConflict)
	}
	for _, f := range partly {
		if err := r.admit(ctx, f.Bytes); err != nil {
			return 0, err
		}
		err := datafile.ScanKeys(ctx, r.cfg.Committer.Open(ctx, &t, f), f.Bytes,
			func(partition int32, offset int64, _ []byte) bool {
				if table.Contains(ranges, partition, offset) {
					rows++
				}
				return true
			})
		r.cfg.Limits.Memory.Release(datafile.MaxMemory)
		if errors.Is(err, datafile.ErrDamaged) {
			return 0, cmp.Or(r.cfg.Committer.Discard(ctx, &t, f), table.ErrConflict)
		} else if err != nil {
			return 0, err
		}
	}
	return rows, nil
}
