package rewrite

import (
	"cmp"
	"context"

	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/table/datafile"
)

// A columnUse is what the footers of a table have shown so far. It keeps a retry short enough to fit between commits.
type columnUse struct {
	read    map[string]bool
	filled  map[int]bool
	settled bool // columns that new records add meanwhile do not prolong the erasure
}

// eraseNames drops the inferred columns in which no row has a value. Their names may be from an erased record, and are
// in Postgres, in the metadata and in every later file.
func (e *erasure) eraseNames(ctx context.Context, t table.Table) error {
	if !t.Infer {
		return nil
	}
	// Before the final round, a conversion could infer the name again.
	if round, err := e.cfg.Erasures.Round(ctx, e.ID); err != nil || !round.Final {
		delete(e.columns, t.ID)
		return err
	}
	use := cmp.Or(e.columns[t.ID], &columnUse{read: map[string]bool{}, filled: map[int]bool{}})
	e.columns[t.ID] = use
	for {
		t, err := e.cfg.Store.Get(ctx, t)
		switch {
		case err != nil:
		case t.Rewriting:
			e.Progress(ctx, "table: it rewrites the files with former columns")
			err = e.rewriteColumns(ctx, &t)
		case use.settled:
			return nil
		default:
			err = e.dropUnused(ctx, t, use)
			use.settled = err == nil
		}
		if err != nil {
			return err
		}
	}
}

func (e *erasure) dropUnused(ctx context.Context, t table.Table, use *columnUse) error {
	next, filter := t.Schema, withRows(&t)
	filter.NoRanges = true
	fields, unused := columns.DropUnused(next.Fields, use.filled)
	for o, err := range e.cfg.Store.Objects(ctx, filter) {
		if err != nil || !unused {
			return err
		} else if use.read[o.Key] {
			continue
		}
		e.Progress(ctx, "table: it checks the inferred columns")
		leaves, err := datafile.Filled(e.cfg.Committer.Open(ctx, &t, o.File), o.Bytes)
		if err != nil && !isLost(err) {
			return err
		}
		for id, has := range leaves {
			use.filled[id] = use.filled[id] || has
		}
		use.read[o.Key] = true
		fields, unused = columns.DropUnused(next.Fields, use.filled)
	}
	if !unused {
		return nil
	}
	if err := e.cfg.Committer.PutTombstone(ctx, &t); err != nil {
		return err
	}
	next.ID, next.Fields = next.ID+1, fields
	return e.cfg.Store.DropColumns(ctx, t, next)
}
