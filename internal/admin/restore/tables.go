package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/tiering"
)

const parallelTables = 4

// reconcileTables discards what tables have dropped since the backup. Brokers find missing objects by themselves, but
// a copied or locked bucket may still have files whose rows were erased.
func (o Options) reconcileTables(ctx context.Context, store *postgres.Store, report *Report) error {
	tables, err := store.Tables().List(ctx)
	if err != nil || len(tables) == 0 {
		return err
	}
	if o.Clone {
		report.say("the clone builds %s anew, from all records: set varve.table.enable=false on topics that need none",
			textfmt.Count(len(tables), "table"))
		return nil
	}

	report.say("checking %s: brokers will convert the records after the backup again. The later files stay below %s "+
		"until you accept the restore", textfmt.Count(len(tables), "table"), table.Prefix)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelTables)
	for _, t := range tables {
		group.Go(func() error { return o.reconcileTable(ctx, store, t) })
	}
	return group.Wait()
}

func (o Options) reconcileTable(ctx context.Context, store *postgres.Store, t table.Table) error {
	covered, err := commit.ApplyTombstones(ctx, o.Bucket, &t)
	if err != nil {
		return fmt.Errorf("listing the tombstones of %s: %w", t.Prefix(), err)
	}
	covered = covered || t.Successor // a canceled rebuild leaves no tombstone
	later, err := commit.FindLater(ctx, o.Bucket, &t)
	switch {
	case errors.Is(err, tiering.ErrUnavailable):
		return fmt.Errorf("reading %s: %w", t.Prefix(), err)
	case err != nil: // a copy must not keep the cluster from being restored
		o.Log.Warn("the metadata of a table cannot be read", "key", t.Prefix(), "error", err,
			"hint", "all its records are converted again")
		later = &commit.Later{}
	case later == nil && covered:
		later = &commit.Later{}
	case later == nil:
		return nil
	}

	empty := true
	var dropped []string // with all metadata, whose bounds have values
	for object, err := range store.Tables().Objects(ctx, table.Filter{Prefix: t.Prefix(), NoRanges: true}) {
		if err != nil {
			return err
		}
		if _, kept := slices.BinarySearch(later.Files, object.Key); covered || !kept {
			dropped = append(dropped, object.Key)
		} else {
			empty = false
		}
	}
	if empty && t.Infer { // a rebuild may have dropped the names before their records were erased
		t.Schema.ID, t.Schema.Fields = max(t.Schema.ID, later.SchemaID)+1, table.BaseSchema().Fields
		t.Schema.LastFieldID = max(t.Schema.LastFieldID, later.LastFieldID)
	}
	if later.SchemaID > t.Schema.ID { // engines may remember these ids
		t.Schema.ID, t.Schema.LastFieldID = later.SchemaID+1, max(t.Schema.LastFieldID, later.LastFieldID)
	}
	return store.ReconcileTable(ctx, t, dropped)
}
