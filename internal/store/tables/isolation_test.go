package tables_test

import (
	"errors"
	"sync"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/table"
)

func TestTablesNeedNoLockOfOthers(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	r.sql(`BEGIN; SELECT FROM history, topic, partition, meta_version FOR UPDATE`)
	r.convert(table.Conversion{Positions: []table.Position{{HighWatermark: 1}}})
	r.live(span(0, 0, 1))
	r.is(r.Drop(t.Context(), r.table()), nil)
}

func TestPollsWriteNothing(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	r.live(span(0, 0, 10))
	r.sql(`UPDATE partition SET log_start_offset = 5`)
	r.sql(`BEGIN; SELECT FROM iceberg_table, iceberg_claim, iceberg_object FOR UPDATE`)
	r.is(r.Trim(ctx, r.table()), nil)
	r.is(r.ReportError(ctx, r.table(), "commit", ""), nil)
	r.due(0)
}

func TestOneOfRacingBrokersStages(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1)
	other, err := postgres.Open(t.Context(), postgres.Config{URL: r.url})
	r.is(err, nil)
	defer other.Close()
	for offset := range int64(10) {
		tb, a, b := r.table(), r.intend(span(0, offset, offset+1)), r.intend(span(0, offset, offset+1))
		var racing sync.WaitGroup
		racing.Go(func() { err = other.Tables().Stage(t.Context(), tb, table.Conversion{File: a}) })
		own := r.Stage(t.Context(), tb, table.Conversion{File: b})
		racing.Wait()
		r.is(errors.Join(err, own), table.ErrOverlap)
	}
	r.wantClaims(span(0, 0, 10))
}

func TestManyPartitionsAndPages(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1000)
	for round := range int64(2) {
		var ranges []table.Range
		var positions []table.Position
		for p := range int32(1000) {
			ranges = append(ranges, span(p, round, round+1))
			positions = append(positions, table.Position{Partition: p, HighWatermark: round + 1})
		}
		r.convert(table.Conversion{File: r.intend(ranges...), Positions: positions})
		r.equal(r.claims().Positions, positions)
	}
	r.equal(len(r.claims().Ranges), 1000)

	r.sql(`INSERT INTO iceberg_object (key, topic_id, table_id, state)
		SELECT key || generate_series(1, 999), topic_id, table_id, 2 FROM iceberg_object`)
	r.equal(len(r.objects(table.Filter{Prefix: table.TopicPrefix(r.topic)})), 2000)
}

func TestOnlyTablesTakeAConnection(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	r.is(r.Drop(ctx, r.table()), nil)
	pg, err := postgres.Open(ctx, postgres.Config{URL: r.url, Application: "counted"})
	r.is(err, nil)
	defer pg.Close()
	connections := func() (n int) {
		r.is(r.conn.QueryRow(ctx, `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND application_name = 'counted'`).Scan(&n), nil)
		return n
	}
	before := connections()
	for more, want := range []error{table.ErrNotFound, nil} {
		_, err = pg.Tables().List(ctx)
		r.is(err, nil)
		_, err = pg.Tables().Get(ctx, table.Table{Topic: r.topic})
		r.is(err, want)
		r.equal(connections(), before+more)
		_, err = r.Create(ctx, table.Table{Topic: r.topic})
		r.is(err, nil)
	}
}
