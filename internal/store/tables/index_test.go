package tables_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/tables"
	"varve/internal/table"
	"varve/internal/test/testenv"
)

// age gives the table n live files of 140 MiB, each with ten offsets of every partition, and three to a commit.
func (r *rig) age(n, partitions int) {
	r.t.Helper()
	t := r.table()
	r.sql(`INSERT INTO iceberg_object (key, topic_id, table_id, state, bytes, row_count, bad_rows, added, partitions,
			starts, ends)
		SELECT $1 || md5(i::text), $2, $3, 2, 140 << 20, 10, 1, 1 + i / 3, ARRAY(SELECT generate_series(0, $5 - 1)),
			array_fill(10 * i::bigint, ARRAY[$5]), array_fill(10 * i::bigint + 10, ARRAY[$5])
		FROM generate_series(0, $4 - 1) AS i`, t.Prefix(), t.Topic, t.ID, n, partitions)
	r.sql(`INSERT INTO iceberg_claim SELECT $1, partition, 0, $2 FROM partition`, t.ID, 10*n)
	r.sql(`UPDATE iceberg_table SET sequence = $1`, n)
}

func (r *rig) overlapping(ranges ...table.Range) table.Filter {
	t := r.table()
	return table.Filter{Prefix: t.Prefix(), States: []table.State{table.Staged, table.Live}, DataOnly: true,
		Overlaps: ranges}
}

func keysOf(objects []table.Object) (keys []string) {
	for _, o := range objects {
		keys = append(keys, o.Key)
	}
	slices.Sort(keys)
	return keys
}

// rowsRead returns how many rows Postgres reads to find the objects of f.
func (r *rig) rowsRead(f table.Filter, want int) (read int) {
	r.t.Helper()
	ctx, t := r.t.Context(), r.table()
	const count = `SELECT sum(seq_tup_read + idx_tup_fetch)::int - $1 FROM pg_stat_xact_user_tables
		WHERE relname IN ('iceberg_object', 'iceberg_bound')`
	r.sql(`SET jit = off`)
	r.is(pgx.BeginFunc(ctx, r.conn, func(tx pgx.Tx) error {
		r.is(tx.QueryRow(ctx, count, 0).Scan(&read), nil)
		n, err := tables.CountIn(ctx, tx, t, f)
		r.is(err, nil)
		r.equal(n, want)
		return tx.QueryRow(ctx, count, read).Scan(&read)
	}), nil)
	return read
}

func TestSearchesDoNotGrowWithFiles(t *testing.T) {
	t.Parallel()
	sizes, partitions := []int{600, 6000}, 40
	if testenv.IsAll() {
		sizes, partitions = []int{3000, 30_000}, 333
	}
	young := map[string]int{}
	for _, n := range sizes {
		r, end := newRig(t, partitions), int64(10*n)
		r.age(n, partitions)
		r.live(span(0, end, end+1))
		r.stage(span(0, end+1, end+2))
		r.is(r.IndexFiles(t.Context(), r.table()), nil)
		r.sql(`ANALYZE iceberg_object, iceberg_bound, iceberg_group; UPDATE partition SET log_start_offset = 10`)
		measure := func(name string, f table.Filter, want int) {
			read := r.rowsRead(f, want)
			t.Logf("%s, %d files: %d rows", name, n, read)
			if before, ok := young[name]; ok && read > before*3/2 {
				t.Errorf("%s reads %d rows, and %d in a young table", name, read, before)
			}
			young[name] = read
		}

		due, small, staged := r.overlapping(span(0, 0, 10)), r.overlapping(), r.overlapping()
		small.MaxBytes, staged.States = 128<<20, []table.State{table.Staged}
		measure("merge", small, 2)
		measure("commit", staged, 1)
		measure("retention", due, 1)
		r.commit(table.Edit{Remove: keysOf(r.objects(due))})
		r.is(r.Trim(t.Context(), r.table()), nil)
		measure("idle retention", due, 0)
		if read := young["idle retention"]; n == sizes[1] && read > 100 {
			t.Errorf("with nothing to remove, retention reads %d rows", read)
		}
	}
}

// wantTotals compares the stored sums with a recount.
func (r *rig) wantTotals() {
	r.t.Helper()
	var want [5]int64
	for _, o := range r.objects(table.Filter{}) {
		if want[4] += o.Bytes; o.State == table.Live && o.Ranges != nil {
			want = [5]int64{want[0] + 1, want[1] + o.Rows, want[2] + o.BadRows, want[3] + o.Bytes, want[4]}
		}
	}
	s := r.status()
	r.equal([5]int64{s.Files, s.Rows, s.BadRows, s.Bytes, s.StoredBytes}, want)
	stored, err := r.StoredBytes(r.t.Context())
	r.is(err, nil)
	r.equal(stored, want[4])
}

// TestSummariesAgreeWithAScan updates the index only now and then, as if older brokers committed in between.
func TestSummariesAgreeWithAScan(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r, ctx, random := newRig(t, 2), t.Context(), rand.New(rand.NewPCG(1, 2))
	r.age(510, 2)
	end, start := int64(5100), int64(0)
	sized := func(ranges ...table.Range) *table.File {
		f := r.intend(ranges...)
		f.Bytes = []int64{8 << 20, 8<<20 + 1, 140 << 20}[random.IntN(3)]
		return f
	}
	for range 50 {
		files := r.objects(table.Filter{States: []table.State{table.Live}, DataOnly: true})
		some := files[random.IntN(len(files))]
		switch random.IntN(7) {
		case 0, 1:
			f := sized(span(0, end, end+5), span(1, end, end+10))
			r.convert(table.Conversion{File: f})
			r.commit(table.Edit{Add: []table.File{*f}})
			r.is(r.IndexFiles(ctx, r.table()), nil)
			r.convert(table.Conversion{Empty: []table.Range{span(0, end+5, end+10)}})
			end += 10
		case 2, 3:
			r.commit(table.Edit{Add: []table.File{*sized(some.Ranges...)}, Remove: []string{some.Key},
				Kept: []int64{1e6}})
		case 4:
			start += random.Int64N(400)
			r.sql(`UPDATE partition SET log_start_offset = $1`, start)
			r.commit(table.Edit{Remove: keysOf(r.objects(r.overlapping(span(0, 0, start-15))))})
			r.is(r.Trim(ctx, r.table()), nil)
		case 5:
			r.is(r.Discard(ctx, r.table(), table.Discard{Ranges: some.Ranges[:1]}), nil)
			r.wantState(some.Key, table.Doomed)
			r.commit(table.Edit{Full: true})
		case 6:
			r.is(r.Forget(ctx, r.due(0)), nil)
		}

		r.wantTotals()
		all, claimed := r.objects(r.overlapping()), r.claims().Ranges
		for _, o := range all {
			r.equal(len(table.Subtract(o.Ranges, claimed)), 0)
		}
		for _, part := range []table.Range{some.Ranges[1], span(0, end-1, end), span(0, 0, end)} {
			want := slices.DeleteFunc(slices.Clone(all),
				func(o table.Object) bool { return !table.Overlap(o.Ranges, []table.Range{part}) })
			r.equal(keysOf(r.objects(r.overlapping(part))), keysOf(want))
		}
	}

	r.is(r.Reset(ctx, r.table(), 0), nil)
	r.wantTotals()
	r.is(r.Forget(ctx, keysOf(r.objects(table.Filter{}))), nil)
	var left bool
	r.is(r.conn.QueryRow(ctx, `SELECT EXISTS (TABLE iceberg_count) OR EXISTS (TABLE iceberg_group)
		OR EXISTS (TABLE iceberg_bound)`).Scan(&left), nil)
	r.equal(left, false)
}

func TestTrimStopsAtTheFirstIndexedFile(t *testing.T) {
	t.Parallel()
	r, ctx := newRig(t, 1), t.Context()
	r.age(3, 1)
	r.is(r.IndexFiles(ctx, r.table()), nil)
	first := []table.Range{span(0, 0, 10)}
	r.commit(table.Edit{Remove: keysOf(r.objects(r.overlapping(first...))), Empty: first})
	r.sql(`UPDATE partition SET log_start_offset = 25`)
	r.is(r.Trim(ctx, r.table()), nil)
	r.wantClaims(span(0, 10, 30))

	r.sql(`BEGIN; SELECT FROM iceberg_table FOR UPDATE`) // nothing is left to write
	r.is(r.IndexFiles(ctx, r.table()), nil)
	r.is(r.Trim(ctx, r.table()), nil)
}
