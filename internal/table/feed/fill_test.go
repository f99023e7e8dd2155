package feed

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/commitlog/record"
	"varve/internal/base/memory"
	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/table/source"
	"varve/internal/table/work"
	"varve/metadata"
)

// A rig is a Feed whose jobs convert four chunks of three records for each table, with memory for one file each.
type rig struct {
	table.Store
	*Feed
	ctx     context.Context
	topics  []work.Topic
	reg     *prometheus.Registry
	rows    atomic.Int64
	last    atomic.Pointer[view]
	onFetch func(context.Context, record.Batch) error
}

type chunk struct {
	source.Chunk
	r    *rig
	base int64
}

func (c chunk) Fetch(ctx context.Context) ([]byte, error) {
	b := record.NewBuilder().Add(1, nil, nil).Add(1, nil, nil).Add(1, nil, nil).Build()
	b.SetBaseOffset(c.base)
	return b, c.r.onFetch(ctx, b)
}

func newRig(t *testing.T, tables int) *rig {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	r := &rig{ctx: ctx, reg: prometheus.NewRegistry()}
	r.onFetch = func(context.Context, record.Batch) error { return nil }
	im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{}}
	for i := range tables {
		id := metadata.TopicID{byte(i)}
		im.Topics[id] = &metadata.Topic{ID: id, Name: fmt.Sprint(i), Partitions: []*metadata.Partition{{Leader: 1}}}
		r.topics = append(r.topics, work.Topic{Topic: im.Topics[id],
			Config: &config.Topic{Table: config.Table{Enabled: true}}})
	}
	r.Feed = New(Config{Image: func() *metadata.Image { return im }, Topics: func() []work.Topic { return r.topics },
		Store: r, Work: &table.Work{}, Limits: &work.Limits{Memory: memory.NewPool(1)}, FreshMemory: memory.NewPool(1),
		Logger: slog.New(slog.DiscardHandler), Registerer: r.reg,
		Upload: func(context.Context, *table.Table, io.ReaderAt, int64) (string, error) { return "", nil },
		Scan: func(metadata.TopicPartition, int32) source.Remote {
			return func(_ context.Context, offset int64) (source.Chunk, int64, error) {
				return chunk{r: r, base: offset}, offset + 3, nil
			}
		}})
	r.cores = make(chan struct{}, 1)
	for _, l := range []*lane{&r.fresh, &r.history} {
		l.run = func(ctx context.Context, v *view) error {
			r.last.Store(v)
			_, err := r.convert(ctx, l, v, []table.Range{{End: 12}}, maxFileBytes, time.Hour)
			return err
		}
	}
	return r
}

func (r *rig) Get(_ context.Context, t table.Table) (table.Table, error) {
	return table.Table{Topic: t.Topic, Fence: t.Topic, Revision: uuid.Max, Schema: table.BaseSchema()}, nil
}

func (r *rig) List(ctx context.Context) (all []table.Table, _ error) {
	for _, topic := range r.topics {
		t, _ := r.Get(ctx, table.Table{Topic: topic.ID})
		all = append(all, t)
	}
	return all, nil
}

func (r *rig) Claims(context.Context, table.Table) (table.Claims, error) {
	return table.Claims{Positions: []table.Position{{HistoryEnd: 12}}}, nil
}

func (r *rig) Stage(_ context.Context, _ table.Table, c table.Conversion) error {
	r.rows.Add(c.File.Rows)
	return nil
}

func (r *rig) ReportError(context.Context, table.Table, string, string) error { return nil }

func (r *rig) want(t *testing.T, l *lane, rows int64) {
	t.Helper()
	if err := r.round(r.ctx, l); err != nil || r.rows.Load() != rows {
		t.Fatalf("%d rows, want %d: %v", r.rows.Load(), rows, err)
	}
}

// barrier returns a function that blocks until it has been called n times.
func barrier(n int64) func(context.Context) error {
	var calls atomic.Int64
	open := make(chan struct{})
	return func(ctx context.Context) error {
		if calls.Add(1) == n {
			close(open)
		}
		select {
		case <-open:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

func TestHistoryIsReadAhead(t *testing.T) {
	r, together := newRig(t, 1), barrier(4)
	r.onFetch = func(ctx context.Context, _ record.Batch) error { return together(ctx) }
	r.want(t, &r.history, 12)
}

func TestSlowUploadsAndABackfillHoldUpNoTable(t *testing.T) {
	r := newRig(t, 200)
	ctx, stop := context.WithCancel(r.ctx)
	var backfill sync.WaitGroup
	defer backfill.Wait()
	defer stop()
	paced, together := barrier(2), barrier(50)
	r.cfg.Limits.Rate = func() int64 {
		_ = paced(ctx)
		<-ctx.Done()
		return 1
	}
	r.cfg.Upload = func(ctx context.Context, _ *table.Table, _ io.ReaderAt, _ int64) (string, error) {
		return "", together(ctx)
	}
	backfill.Go(func() { _ = r.round(ctx, &r.history) })
	_ = paced(ctx)
	r.want(t, &r.fresh, 200*12)
}

func TestUndecodableRecordIsAGap(t *testing.T) {
	r := newRig(t, 1)
	r.onFetch = func(_ context.Context, b record.Batch) error {
		if b.BaseOffset() == 3 {
			b[len(b)-1] = 2 // the last record announces a header
		}
		return nil
	}
	r.want(t, &r.fresh, 11)
	if v := r.last.Load(); !slices.Equal(v.gaps(), []table.Range{{Start: 5, End: 6}}) || table.Count(v.claimed) != 11 {
		t.Errorf("gaps %v, claimed %v", v.gaps(), v.claimed)
	}
}

func TestFullDiskClaimsNothing(t *testing.T) {
	r := newRig(t, 1)
	r.cfg.Limits.Dir = func() (string, int64) { return "", 0 }
	err := r.round(r.ctx, &r.fresh)
	if v := r.last.Load(); causeOf([]table.Range{{End: 1}}, nil, 1, err) != CauseDisk || len(v.gaps()) > 0 {
		t.Errorf("gaps %v: %v", v.gaps(), err)
	}
	r.cfg.Limits.Dir = nil
	r.want(t, &r.fresh, 12)
}

func TestHungConversionIsOverdueAndEndsAtShutdown(t *testing.T) {
	r, hanging := newRig(t, 1), barrier(5)
	r.onFetch = func(ctx context.Context, _ record.Batch) error {
		_ = hanging(ctx)
		<-ctx.Done()
		return ctx.Err()
	}
	overdue := func() bool {
		families, _ := r.reg.Gather()
		for _, f := range families {
			if f.GetName() == "varve_table_due_timestamp_seconds" {
				return int64(f.Metric[0].GetGauge().GetValue()) <= time.Now().Unix()
			}
		}
		return false
	}
	ctx, stop := context.WithCancel(r.ctx)
	var job sync.WaitGroup
	job.Go(func() { _ = r.round(ctx, &r.fresh) })
	if hanging(ctx) != nil || !overdue() {
		t.Error("the table is not overdue")
	}
	stop()
	if job.Wait(); r.cfg.FreshMemory.Used() > 0 || len(r.cores) > 0 {
		t.Error("memory or a core is still held")
	}

	r.topics = nil
	r.want(t, &r.fresh, 0)
	v := r.last.Load()
	v.fresh.next = time.Now()
	if r.publish(v, nil); overdue() {
		t.Error("a dropped table is overdue")
	}
}

func TestConversionsTakeTurnsOnACore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		busy := make(chan struct{}, 1)
		long, short := core{busy: busy}, core{busy: busy}
		var ran atomic.Bool
		long.hold(t.Context())
		go func() {
			short.hold(t.Context())
			ran.Store(true)
			short.release()
		}()
		time.Sleep(timeSlice) //lint:allow test-sleep the clock is simulated
		beside := ran.Load()
		if long.hold(t.Context()); beside || !ran.Load() {
			t.Errorf("ran during the time slice: %t, after it: %t", beside, ran.Load())
		}
	})
}
