package tables_test

import (
	"math"
	"testing"
	"time"

	"varve/internal/store/db"
	"varve/internal/table"
	"varve/internal/table/iceberg"
)

func withColumn(s iceberg.Schema, name string) iceberg.Schema {
	s.ID++
	s.LastFieldID++
	s.Fields = append([]iceberg.Field{{ID: s.LastFieldID, Name: name, Kind: iceberg.Long}}, s.Fields...)
	return s
}

func TestStagingClaimsEachOffsetOnce(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 2), t.Context()
	f := r.stage(span(0, 0, 10), span(1, 5, 6))
	r.stage(span(0, 12, 20))
	r.convert(table.Conversion{Empty: []table.Range{span(0, 10, 12)}})
	f.Ranges[0].End = 12
	r.equal(r.table().HasStaged, true)
	r.equal(r.objects(table.Filter{Overlaps: []table.Range{span(1, 0, 6)}})[0].File, f)
	r.equal(len(r.objects(table.Filter{Overlaps: []table.Range{span(1, 0, 5), span(1, 6, 9)}})), 0)
	r.is(r.Stage(ctx, r.table(), table.Conversion{File: r.intend(span(0, 0, 10))}), table.ErrOverlap)
	r.is(r.Stage(ctx, r.table(), table.Conversion{Empty: []table.Range{span(0, 19, 21)}}), table.ErrOverlap)
	_, err := r.conn.Exec(ctx, `INSERT INTO iceberg_claim VALUES ($1, 0, 19, 21)`, r.table().ID)
	r.equal(db.SQLState(err), db.ExclusionViolation)

	c, before := table.Conversion{File: r.intend(span(0, 20, 30))}, r.table()
	r.is(r.Discard(ctx, before, table.Discard{}), nil)
	r.is(r.Stage(ctx, before, c), table.ErrFenced)
	r.sql(`UPDATE iceberg_object SET delete_at = now() WHERE state = 0`)
	r.is(r.Stage(ctx, r.table(), c), table.ErrLapsed)
	r.wantClaims(span(0, 0, 20), span(1, 5, 6))
}

func TestOffsetsWithoutRowsDoNotSplitMergedFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	a, b := r.live(span(0, 0, 10)), r.live(span(1, 0, 10))
	r.convert(table.Conversion{Empty: []table.Range{span(0, 10, 12), span(1, 10, 11), span(1, 15, 16)}})
	c := r.live(span(0, 12, 20))
	merged := *r.intend(span(0, 0, 20), span(1, 0, 11))

	during := table.Conversion{Empty: []table.Range{span(0, 20, 21)}}
	r.convert(during)
	r.commit(table.Edit{Add: []table.File{merged}, Remove: []string{a.Key, b.Key, c.Key}})
	r.wantClaims(span(0, 0, 20), span(1, 0, 11), span(1, 15, 16))
	r.convert(during)
	r.equal(r.objects(table.Filter{Prefix: merged.Key})[0].Ranges, []table.Range{span(0, 0, 21), span(1, 0, 11)})
}

func TestSchemasAreComparedAndSwapped(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	base, other := r.table(), r.table()
	other.Schema = withColumn(base.Schema, "b")
	for range 2 {
		r.is(r.Evolve(ctx, base, withColumn(base.Schema, "a\x00\xff")), nil)
	}
	r.is(r.Evolve(ctx, base, other.Schema), table.ErrConflict)
	r.is(r.Evolve(ctx, r.table(), withColumn(r.table().Schema, "b")), nil)

	c := table.Conversion{File: r.intend(span(0, 0, 1))}
	r.is(r.Stage(ctx, other, c), table.ErrFenced)
	r.is(r.Stage(ctx, base, c), nil)

	base.Infer = true
	r.is(r.Reset(ctx, base, 0), nil)
	r.is(r.Reset(ctx, base, 0), table.ErrFenced)
	got := r.table()
	r.equal(got.Schema, iceberg.Schema{ID: 3, LastFieldID: base.Schema.LastFieldID + 2, Fields: base.Schema.Fields})
	r.equal(got.ID == base.ID && got.Infer && got.Stale, true)
	r.equal(r.due(0), []string{c.File.Key})
	r.wantClaims()
}

func TestNewLeaderMustHaveCheckedTheLastPosition(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	at := func(epoch int32, end int64) []table.Position {
		return []table.Position{{LeaderEpoch: epoch, HighWatermark: end, HistoryEnd: end, Epochs: []table.Epoch{{}}}}
	}
	r.convert(table.Conversion{Positions: at(0, 20)})
	r.convert(table.Conversion{Positions: at(0, 10)})
	r.equal(r.claims().Positions, at(0, 20))

	r.sql(`UPDATE partition SET leader_epoch = 1`)
	for _, c := range []table.Conversion{{Positions: at(0, 30)}, {Positions: at(1, 15)},
		{Positions: at(1, 15), Checked: at(0, 10)}} {
		r.is(r.Stage(ctx, r.table(), c), table.ErrLeaderEpoch)
	}

	kept, ahead := r.live(span(0, 0, 10)), r.live(span(0, 10, 20))
	r.is(r.Discard(ctx, r.table(),
		table.Discard{Ranges: []table.Range{span(0, 15, math.MaxInt64)}, SetAside: true, Grace: time.Hour}), nil)
	r.convert(table.Conversion{Positions: at(1, 15), Checked: at(0, 15)})
	r.wantClaims(kept.Ranges...)
	r.equal(r.status().SetAside[0].File, ahead)
	r.equal(len(r.due(0)), 0)
	r.sql(`UPDATE iceberg_object SET delete_at = now() WHERE state >= 4`)
	r.equal(len(r.due(0)), 2) // with the first metadata file
}

func TestCommitReplacesRetiresAndDooms(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	a := r.live(span(0, 0, 10))
	before := r.table()
	b := r.live(span(0, 10, 20))
	before.Sequence++
	r.is(r.Commit(ctx, before, r.edit(table.Edit{})), table.ErrConflict)

	merged, sources := *r.intend(span(0, 0, 20)), []string{a.Key, b.Key}
	try := func(remove []string, add ...table.File) error {
		return r.Commit(ctx, r.table(), r.edit(table.Edit{Add: add, Remove: remove}))
	}
	r.is(try(sources[:1], merged), table.ErrOverlap)
	r.is(try(sources, merged, *r.intend(span(0, 0, 1))), table.ErrOverlap)
	r.is(try(nil, a), table.ErrConflict)
	r.is(try(nil, table.File{Key: "unknown"}), table.ErrLapsed)
	r.commit(table.Edit{Add: []table.File{merged}, Remove: sources, Kept: []int64{2}})
	r.is(try(sources), table.ErrConflict)
	r.wantState(a.Key, table.Retired)

	// A retired file has passed its ranges on.
	r.is(r.Discard(ctx, r.table(), table.Discard{Keys: sources[1:]}), nil)
	r.wantClaims(span(0, 0, 20))
	r.is(try(nil), table.ErrConflict)
	manifest := *r.intend()
	r.commit(table.Edit{Full: true, Kept: []int64{3}, Add: []table.File{manifest}})
	r.wantState(a.Key, table.Doomed)
	r.commit(table.Edit{Full: true, Kept: []int64{r.table().Sequence}})
	r.wantState(manifest.Key, table.Retired)
	r.wantState(merged.Key, table.Live)

	r.is(r.Discard(ctx, r.table(), table.Discard{Keys: []string{merged.Key}}), nil)
	r.wantClaims()
}

func TestRestoredRecordsAreConvertedAgainOnce(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 2), t.Context()
	r.convert(table.Conversion{Empty: []table.Range{span(0, 0, 5), span(1, 0, 30)}})
	f := r.live(span(0, 5, 20))
	r.sql(`UPDATE partition SET log_start_offset = 10`)
	r.is(r.Trim(ctx, r.table()), nil)
	r.wantClaims(span(0, 5, 20), span(1, 10, 30))

	r.commit(table.Edit{Add: []table.File{*r.intend(span(0, 10, 18))}, Remove: []string{f.Key},
		Empty: []table.Range{span(0, 18, 20)}})
	r.sql(`UPDATE partition SET log_start_offset = 0`)
	r.stage(span(0, 0, 10))
	r.wantClaims(span(0, 0, 20), span(1, 10, 30))
}

func TestDeletionsWaitForTheStandby(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	f, uploading, tb := r.stage(span(0, 0, 1)), r.intend(), r.table()
	r.is(r.Intend(ctx, tb, 0, tb.Prefix()+"lapsed"), nil)
	r.sql(`UPDATE iceberg_object SET changed_at = now() - interval '1 day'`)
	r.is(r.Adopt(ctx, []table.File{f, *uploading, {Key: tb.Prefix() + "unnamed"}, {Key: "tables/a/b/c"}}, 0), nil)
	r.is(r.Abandon(ctx, f.Key), nil)
	r.equal(len(r.due(time.Hour)), 0)
	r.equal(r.due(0), []string{tb.Prefix() + "lapsed", tb.Prefix() + "unnamed"})
	r.is(r.Forget(ctx, append(r.due(0), f.Key)), nil)

	for range 2 {
		r.is(r.Drop(ctx, tb), nil)
	}
	r.is(r.Intend(ctx, tb, 0), table.ErrNotFound)
	r.equal(len(r.due(time.Hour)), 0)
	r.equal(r.due(0), []string{f.Key})
}

func TestFailoverEndsWorkAndAsksForACheck(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	r.live(span(0, 0, 1))
	r.commit(table.Edit{})
	before, c, e := r.table(), table.Conversion{File: r.intend(span(0, 1, 2))}, r.edit(table.Edit{})

	r.sql(`UPDATE history SET server = 'another'`)
	r.equal(r.table().Unchecked, true)
	_, dueErr := r.Due(ctx, 0, 1)
	for _, err := range []error{dueErr, r.Stage(ctx, before, c), r.Commit(ctx, before, e), r.Drop(ctx, before),
		r.MarkChecked(ctx, before), r.Adopt(ctx, e.Add, 0)} {
		r.equal(db.SQLState(err), "57V13")
	}

	r.sql(`UPDATE history SET server = server_history(), history_id = gen_random_uuid()`)
	r.is(r.Stage(ctx, before, c), table.ErrFenced)
	r.is(r.MarkChecked(ctx, before), table.ErrFenced)
	unchecked := r.table()
	r.equal(unchecked.Readable(), false)
	r.is(r.MarkChecked(ctx, unchecked), nil)
	r.is(r.Commit(ctx, unchecked, e), table.ErrConflict) // its sequence number may have been used
	after := r.table()
	r.equal(after.Readable() && after.Sequence > 1e12, true)
}

func TestStatus(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	r.equal(r.status().Cause, table.CauseUnknown)
	r.live(span(0, 0, 10))
	r.stage(span(0, 10, 15))
	r.is(r.Report(ctx, r.table(), []table.Report{{Position: table.Position{HighWatermark: 20},
		Cause: table.CauseTransaction}}), nil)
	r.is(r.Report(ctx, r.table(), []table.Report{{Position: table.Position{LeaderEpoch: -1}}}), nil)
	r.is(r.ReportError(ctx, r.table(), "commit", "no\x00\xff"), nil)
	s := r.status()
	r.equal([]int64{s.Files, s.Rows, s.Bytes, s.StoredBytes}, []int64{1, 10, 100, 300})
	r.equal(s.Partitions,
		[]table.PartitionStatus{{Known: true, Offsets: 20, Lag: 10, VisibleEnd: 10, Cause: table.CauseTransaction}})
	r.equal(s.Errors[0].Message, "no??")

	r.is(r.ReportError(ctx, r.table(), "commit", ""), nil)
	r.sql(`UPDATE partition SET leader_epoch = 1`)
	s = r.status()
	r.equal(s.Known || len(s.Errors) > 0, false)

	r.is(r.SwapSecret(ctx, nil, make([]byte, 32)), nil)
	secret, err := r.Secret(ctx)
	r.is(err, nil)
	r.is(r.SwapSecret(ctx, nil, []byte("too late")), nil)
	again, err := r.Secret(ctx)
	r.is(err, nil)
	r.equal(again, secret[:32])
}
