package feed

import (
	"context"
	"time"

	"varve/commitlog"
	"varve/internal/table"
	"varve/internal/table/work"
)

// Sizes are those of a table's batches on one broker.
const (
	earlyBytes    = 64 << 20  // are converted before the interval is over
	maxFreshBytes = 256 << 20 // older ones are left to the history job
	firstBytes    = 1 << 20   // likewise, in partitions of which nothing is converted yet

	maxFreshTime = 5 * time.Second // per file, so that other tables get their turn
)

type freshState struct {
	next     time.Time // when the table is due; zero before the first success
	led      map[int32]mark
	reported map[int32]sentReport
}

// A mark is a partition at the last successful run.
type mark struct {
	epoch  int32
	stable int64
}

func (f *Feed) freshDue(topic work.Topic, _ table.Table, s *state) bool {
	var waiting int64
	led := 0
	for _, p := range topic.Partitions {
		if r := f.led(p); r != nil {
			was, known := s.fresh.led[p.Partition]
			if !known || was.epoch != p.LeaderEpoch {
				return true
			}
			waiting += bytesOf(r.Log(), was.stable, r.Offsets().LastStable)
			led++
		}
	}
	wait := time.Until(s.fresh.next)
	return waiting >= earlyBytes || led != len(s.fresh.led) || wait <= 0 || wait > topic.Config.Table.CommitInterval
}

// bytesOf returns the size of the local batches with the offsets [from, to).
func bytesOf(l *commitlog.Log, from, to int64) int64 {
	if from >= to {
		return 0
	}
	after := l.BytesFrom(to)
	return max(l.BytesFrom(max(from, l.LocalStart()))-after, 0)
}

// runFresh converts the newest records of the partitions that this broker leads.
func (f *Feed) runFresh(ctx context.Context, v *view) error {
	began := time.Now()
	late := began.Sub(v.fresh.next) > time.Minute // the bucket may have any amount of unclaimed records
	if err := f.discardLost(ctx, v); err != nil {
		return err
	}
	if err := f.takeOver(ctx, v, late); err != nil || v.table.Paused {
		return err
	}

	var first, following []table.Range
	var remoteBytes int64
	led, passed := map[int32]mark{}, table.Normalize(v.claimed, v.gaps())
	for _, p := range v.partitions {
		if !p.leads {
			continue
		}
		led[p.Partition] = mark{p.epoch, p.stable}
		r := table.Range{Partition: p.Partition, Start: p.freshStart(passed), End: p.stable}
		if r.Start >= r.End {
			continue
		}
		if r.Start < p.offsets.LocalStart {
			remoteBytes = maxFreshBytes // unknown
		}
		if _, known := v.fresh.led[p.Partition]; known || len(table.OfPartition(passed, p.Partition)) > 0 {
			following = append(following, r)
		} else {
			first = append(first, r)
		}
	}
	size := func(r table.Range) int64 { return bytesOf(v.partitions[r.Partition].log, r.Start, r.End) }
	first, a := newest(first, firstBytes, size)
	following, b := newest(following, maxFreshBytes, size)
	complete, err := f.convert(ctx, &f.fresh, v, table.Normalize(first, following), a+b+remoteBytes, maxFreshTime)
	if err != nil {
		return err
	}

	v.fresh.led = led
	if complete {
		v.fresh.next = nextRun(v.table.ID, v.settings.Config.Table.CommitInterval, began)
	} else if late || began.Before(v.fresh.next) {
		v.fresh.next = began
	}
	if wait := time.Until(v.fresh.next); wait < 10*tick { // else a tick is soon enough: each run lists all tables
		time.AfterFunc(wait, f.fresh.wake.Notify)
	}
	if len(first) > 0 || late {
		f.history.wake.Notify()
	}
	return nil
}
