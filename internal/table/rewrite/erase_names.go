package rewrite

import (
	"context"

	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
)

// eraseNames rebuilds a table with an inferred column in which no row has a value. Its name may be from an erased
// record, and is in Postgres, in the metadata and in every later file.
func (e *erasure) eraseNames(ctx context.Context) error {
	t, err := e.cfg.Store.Get(ctx, e.Topic)
	if err != nil || !t.Infer || e.rebuilt {
		return err
	}
	// Before the final round, a conversion could infer the name again.
	if round, err := e.cfg.Erasures.Round(ctx, e.ID); err != nil || !round.Final {
		return err
	}

	filled, setAside := map[int]bool{}, []string{}
	for o, err := range e.cfg.Store.Objects(ctx, table.Filter{Prefix: t.Prefix(), DataOnly: true, NoRanges: true,
		States: []table.State{table.Staged, table.Live, table.SetAside}}) {
		if err != nil || !columns.HasUnusedInferred(t.Schema.Fields, filled) {
			return err
		}
		e.Progress(ctx, "table: it checks the inferred columns")
		leaves, err := datafile.Filled(e.cfg.Committer.Open(ctx, &t, o.File), o.Bytes)
		if err != nil && !isLost(err) {
			return err
		}
		for id, has := range leaves {
			filled[id] = filled[id] || has
		}
		if o.State == table.SetAside {
			setAside = append(setAside, o.Key)
		}
	}
	if !columns.HasUnusedInferred(t.Schema.Fields, filled) {
		return nil
	}

	for _, key := range setAside {
		if err := e.cfg.Erasures.ReplaceSetAside(ctx, key, table.File{}); err != nil {
			return err
		}
	}
	if t, err = e.cfg.Store.Get(ctx, e.Topic); err != nil { // the tombstone must cover the newest schema
		return err
	}
	if err = e.cfg.Committer.PutTombstone(ctx, &t); err == nil {
		err = e.cfg.Store.Rebuild(ctx, t, t.Infer, 0)
	}
	e.rebuilt = err == nil
	return err
}
