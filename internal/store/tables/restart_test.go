package tables_test

import (
	"math"
	"testing"

	"varve/internal/table"
)

func TestARepairKeepsFilesUntilTheirTombstonesAreInherited(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.sql(`UPDATE iceberg_table SET latest = true`)
	lost, kept := r.stage(span(0, 0, 10)), r.stage(span(0, 10, 20), span(1, 0, 5))
	r.is(r.Discard(t.Context(), r.table(), table.Discard{Keys: []string{lost.Key}}), nil)
	r.wantClaims()
	r.wantState(kept.Key, table.SetAside)
	r.equal(r.table().LackingRows, int64(10))
	r.equal(r.due(0), []string{lost.Key})
	status, err := r.Status(t.Context(), r.table())
	r.is(err, nil)
	r.equal(len(status.SetAside), 0) // the log has lost nothing

	r.is(r.Discard(t.Context(), r.table(),
		table.Discard{Ranges: []table.Range{span(0, 15, math.MaxInt64)}, SetAside: true}), nil)
	r.equal(r.objects(table.Filter{Prefix: kept.Key})[0].Ranges, []table.Range{span(0, 10, 15), span(1, 0, 5)})

	complete := r.table()
	complete.Building = false
	r.is(r.SaveMaintenance(t.Context(), complete), nil)
	r.equal(len(r.due(0)), 2)
	r.equal(len(r.objects(table.Filter{Prefix: kept.Key})[0].Ranges), 0)
}

func TestACommitFillsOnlyClaimsWithoutAFile(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.live(span(0, 0, 10))
	r.convert(table.Conversion{Empty: []table.Range{span(0, 20, 30)}})
	for _, c := range []struct {
		filled table.Range
		want   error
	}{{span(0, 9, 10), table.ErrConflict}, {span(0, 19, 30), table.ErrConflict}, {span(0, 20, 30), nil}} {
		edit := r.edit(table.Edit{Add: []table.File{*r.intend(c.filled)}, Filled: []table.Range{c.filled}})
		r.is(r.Commit(t.Context(), r.table(), edit), c.want)
	}
	r.wantClaims(span(0, 0, 10), span(0, 20, 30))
}
