package tables_test

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"go.uber.org/goleak"

	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/test/testpg"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(testpg.Main(m)) }

// A rig is a topic with a table. Its helpers make each write twice, as after a lost response.
type rig struct {
	table.Store
	t     *testing.T
	url   string
	conn  *pgx.Conn
	pg    *postgres.Store
	topic uuid.UUID
}

func newRig(t *testing.T, partitions int) *rig {
	t.Helper()
	r := &rig{t: t, url: testpg.URL(t), topic: uuid.New()}
	var err error
	r.pg, err = postgres.Open(t.Context(),
		postgres.Config{URL: r.url, Undelete: func() time.Duration { return time.Hour }})
	r.is(err, nil)
	t.Cleanup(r.pg.Close)
	r.Store = r.pg.Tables()
	r.conn, err = pgx.Connect(t.Context(), r.url)
	r.is(err, nil)
	t.Cleanup(func() { _ = r.conn.Close(context.Background()) })

	r.sql(`INSERT INTO topic (topic_id, name, name_norm) VALUES ($1, 'orders', 'orders')`, r.topic)
	r.sql(`INSERT INTO partition (topic_id, partition, leader, replicas, isr, dirs)
		SELECT $1, generate_series(0, $2 - 1), 1, '{1}', '{1}', ARRAY[gen_random_uuid()]`, r.topic, partitions)
	first, err := r.Create(t.Context(), table.Table{Topic: r.topic})
	r.is(err, nil)
	again, err := r.Create(t.Context(), table.Table{Topic: r.topic, Legacy: true})
	r.is(err, nil)
	r.equal(again, first)
	return r
}

func (r *rig) sql(statement string, args ...any) {
	r.t.Helper()
	_, err := r.conn.Exec(r.t.Context(), statement, args...)
	r.is(err, nil)
}

func (r *rig) is(err, want error) {
	r.t.Helper()
	if !errors.Is(err, want) {
		r.t.Fatalf("got %v, want %v", err, want)
	}
}

func (r *rig) equal(got, want any) {
	r.t.Helper()
	if !reflect.DeepEqual(got, want) {
		r.t.Fatalf("got  %+v\nwant %+v", got, want)
	}
}

func span(partition int32, start, end int64) table.Range {
	return table.Range{Partition: partition, Start: start, End: end}
}

func (r *rig) table() table.Table {
	r.t.Helper()
	all, err := r.List(r.t.Context())
	r.is(err, nil)
	return all[0]
}

func (r *rig) intend(ranges ...table.Range) *table.File {
	r.t.Helper()
	t := r.table()
	f := &table.File{Key: t.Prefix() + uuid.NewString(), Ranges: ranges, Bytes: 100, Rows: table.Count(ranges),
		MinTime: time.UnixMilli(-1).UTC(), MaxTime: time.UnixMilli(1 << 62).UTC()}
	for range 2 {
		r.is(r.Intend(r.t.Context(), t, time.Hour, f.Key), nil)
	}
	return f
}

func (r *rig) convert(c table.Conversion) {
	r.t.Helper()
	for range 2 {
		r.is(r.Stage(r.t.Context(), r.table(), c), nil)
	}
}

func (r *rig) stage(ranges ...table.Range) table.File {
	r.t.Helper()
	f := r.intend(ranges...)
	r.convert(table.Conversion{File: f})
	return *f
}

// edit gives e a metadata file and the next sequence number.
func (r *rig) edit(e table.Edit) table.Edit {
	r.t.Helper()
	f := r.intend()
	e.MetadataKey, e.Sequence, e.Add = f.Key, r.table().Sequence+1, append(e.Add, *f)
	return e
}

func (r *rig) commit(e table.Edit) {
	r.t.Helper()
	t, e := r.table(), r.edit(e)
	for range 2 {
		r.is(r.Commit(r.t.Context(), t, e), nil)
	}
}

func (r *rig) live(ranges ...table.Range) table.File {
	r.t.Helper()
	f := r.stage(ranges...)
	r.commit(table.Edit{Add: []table.File{{Key: f.Key}}, Grace: time.Hour})
	f.Sequence = r.table().Sequence
	return f
}

func (r *rig) objects(f table.Filter) (all []table.Object) {
	r.t.Helper()
	for o, err := range r.Objects(r.t.Context(), f) {
		r.is(err, nil)
		all = append(all, o)
	}
	return all
}

func (r *rig) wantState(key string, want table.State) {
	r.t.Helper()
	r.equal(r.objects(table.Filter{Prefix: key})[0].State, want)
}

func (r *rig) claims() table.Claims {
	r.t.Helper()
	c, err := r.Claims(r.t.Context(), r.table())
	r.is(err, nil)
	return c
}

func (r *rig) wantClaims(want ...table.Range) {
	r.t.Helper()
	r.equal(r.claims().Ranges, append([]table.Range{}, want...))
}

func (r *rig) due(standbyLag time.Duration) []string {
	r.t.Helper()
	keys, err := r.Due(r.t.Context(), standbyLag, 100)
	r.is(err, nil)
	return keys
}

func (r *rig) status() table.Status {
	r.t.Helper()
	s, err := r.Status(r.t.Context(), table.Table{Topic: r.topic})
	r.is(err, nil)
	return s
}
