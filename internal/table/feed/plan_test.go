package feed

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/table"
)

func TestEachOffsetOfHistoryHasOneConverter(t *testing.T) {
	t.Parallel()
	s := span{Position: table.Position{HistoryEnd: 10e6}, logStart: 5}
	claimed := []table.Range{{Start: 3e6, End: 4e6}, {Start: 12e6, End: 13e6}}
	want := []table.Range{{Start: 5, End: 3e6}, {Start: 4e6, End: 12e6}}
	var all []table.Range
	for broker := range int64(3) {
		s.leads = broker == 0
		mine := s.share(s.history(claimed, claimed), func(piece int64) bool { return piece%3 == broker })
		if len(mine) == 0 || !s.leads && mine[len(mine)-1].End > s.HistoryEnd {
			t.Errorf("broker %d gets %v", broker, mine)
		}
		all = append(all, mine...)
	}
	if !slices.Equal(table.Normalize(all), want) || table.Count(all) != table.Count(want) {
		t.Errorf("the brokers get %v", all)
	}
}

func TestNewestSparesQuietPartitions(t *testing.T) {
	t.Parallel()
	size := func(r table.Range) int64 { return r.End - r.Start }
	for budget, starts := range map[int64][2]int64{2000: {0, 0}, 100: {910, 0}, 0: {999, 9}} {
		got, _ := newest([]table.Range{{End: 1000}, {Partition: 1, End: 10}}, budget, size)
		if [2]int64{got[0].Start, got[1].Start} != starts {
			t.Errorf("budget %d: %v", budget, got)
		}
	}
}

func TestBrokersAgreeOnTheNextRun(t *testing.T) {
	t.Parallel()
	id, now := uuid.UUID{1}, time.Unix(1e9, 0)
	next := nextRun(id, time.Minute, now)
	if !nextRun(id, time.Minute, next.Add(-time.Second)).Equal(next) ||
		nextRun(id, time.Minute, next).Sub(next) != time.Minute || nextRun(uuid.UUID{2}, time.Minute, now).Equal(next) {
		t.Errorf("%v is not this table's time on all brokers", next)
	}
}

func TestDivergence(t *testing.T) {
	t.Parallel()
	epochs := func(pairs ...int64) (all []table.Epoch) {
		for pair := range slices.Chunk(pairs, 2) {
			all = append(all, table.Epoch{Epoch: int32(pair[0]), Start: pair[1]})
		}
		return all
	}
	was := table.Position{LeaderEpoch: 4, HighWatermark: 100, Epochs: epochs(1, 0, 3, 50)}
	for name, c := range map[string]struct {
		epochs []table.Epoch
		want   int64
	}{
		"clean":                        {epochs(1, 0, 3, 50, 5, 120), 100},
		"lost end":                     {epochs(1, 0, 3, 50, 5, 80), 80},
		"more of an older epoch":       {epochs(1, 0, 5, 150), 50},
		"an epoch that it never had":   {epochs(1, 0, 2, 40, 5, 150), 40},
		"all lost":                     {epochs(5, 0), 0},
		"retention has passed the end": {epochs(5, 110), 100},
	} {
		if got := divergence(was, c.epochs, 200); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

type discards struct {
	table.Store
	ranges []table.Range
}

func (d *discards) Discard(_ context.Context, _ table.Table, discard table.Discard) error {
	d.ranges = discard.Ranges
	return nil
}

func TestLostMarkerDiscardsItsTransaction(t *testing.T) {
	t.Parallel()
	dir, err := commitlog.OpenDir(t.TempDir(), commitlog.DirOptions{ClusterID: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }()
	l, err := dir.OpenLog("orders-0", uuid.New(), commitlog.DefaultConfig(), func(int64) {})
	if err != nil {
		t.Fatal(err)
	}
	plain := func() record.Batch { return record.NewBuilder().Add(1, nil, nil).Build() }
	open := (&record.Builder{ProducerID: 7, Transactional: true}).Add(1, nil, nil).Build()
	for i, b := range []record.Batch{plain(), open, plain(), record.NewMarker(7, 0, record.Marker{}, 1)} {
		if _, err := l.Append(b, int32(i/3), time.Now()); err != nil { // the marker is the new leader's
			t.Fatal(err)
		}
	}

	p := partition{epoch: 1, log: l}
	p.leads, p.offsets.End, p.Position = true, 4, table.Position{HighWatermark: 4, Epochs: []table.Epoch{{}}}
	store := &discards{}
	f := &Feed{cfg: Config{Store: store, Logger: slog.New(slog.DiscardHandler)}}
	err = f.discardLost(t.Context(), &view{partitions: []partition{p}})
	if !errors.Is(err, table.ErrFenced) || !slices.Equal(store.ranges, []table.Range{{Start: 1, End: math.MaxInt64}}) {
		t.Errorf("discarded %v: %v", store.ranges, err)
	}
}
