package commitlog

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/test/testenv"
)

// TestLookupsByTime: whatever retention, DeleteRecords and compaction have left of a log, a look-up
// by time answers the first record there is with such a timestamp, and the greatest timestamp is
// that of a record that there is.
func TestLookupsByTime(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	path := t.TempDir()

	for round := range testenv.Size(3, 6) {
		d := openDir(t, path, DirOptions{NodeID: 1})
		name := fmt.Sprintf("t-%d", round)
		l := openLog(t, d, name, compacted())

		trend := int64(round%3 - 1) // time runs backwards, stands, or runs forwards
		for i := range int64(100) {
			b := record.NewBuilder()
			b.Codec = record.Codec(rnd.IntN(5))
			b.LogAppendTime = rnd.IntN(10) == 0
			// Compaction keeps the last batch of each producer, if need be without records.
			b.ProducerID = i
			b.ProducerEpoch = 0
			b.BaseSequence = 0
			for range 1 + rnd.IntN(5) {
				b.Add(1100+trend*i+rnd.Int64N(20), fmt.Appendf(nil, "key %d", rnd.IntN(30)), []byte("value"))
			}
			mustAppend(t, l, b.Build(), 1)
		}

		checkLookups(t, l, rnd)
		clean(t, l, time.Now(), 1<<20)
		checkLookups(t, l, rnd)
		for range 5 {
			if err := l.SetLogStart(l.LogStart() + rnd.Int64N(l.End()-l.LogStart())/2); err != nil {
				t.Fatal(err)
			}
			checkLookups(t, l, rnd)
		}

		closeDir(t, d)
		d = openDir(t, path, DirOptions{NodeID: 1})
		checkLookups(t, openLog(t, d, name, compacted()), rnd)
		closeDir(t, d)
	}
}

// TestLookupsByTimeHoldNoRecords: a look-up into a compressed batch does not take the memory of
// what is in it.
func TestLookupsByTimeHoldNoRecords(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "t-0", DefaultConfig())
	b := record.NewBuilder()
	b.Codec = record.Zstd
	mustAppend(t, l, b.Add(1000, nil, make([]byte, 50<<20)).Add(2000, nil, nil).Build(), 1)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	found, _, err := l.OffsetForTimestamp(1500, l.End())
	runtime.ReadMemStats(&after)
	if took := (after.TotalAlloc - before.TotalAlloc) >> 20; err != nil || found.Offset != 1 || took > 15 {
		t.Errorf("%+v, %v after %d MiB", found, err, took)
	}
}

// TestLookupsByTimePassALargeBatch: a batch that decompresses to more than readers take is no
// damage. It is found by its greatest timestamp, and never too late.
func TestLookupsByTimePassALargeBatch(t *testing.T) {
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "t-0", DefaultConfig())
	mustAppend(t, l, plain(5, 100), 1)
	b := record.NewBuilder()
	b.Codec = record.Gzip
	mustAppend(t, l, b.Add(1000, nil, nil).Add(1001, nil, make([]byte, 70<<20)).Add(2000, nil, nil).Build(), 1)
	mustAppend(t, l, plain(5, 500), 1)
	found, ok, err := l.OffsetForTimestamp(1500, l.End())
	if want := (TimestampOffset{2000, 5, 1}); err != nil || !ok || found != want {
		t.Errorf("%+v, %v, %v; want %+v", found, ok, err, want)
	}
	if err := l.SetLogStart(6); err != nil {
		t.Fatal(err)
	}
	found, ok, err = l.MaxTimestamp(l.End())
	if want := (TimestampOffset{2000, 6, 1}); err != nil || !ok || found != want {
		t.Errorf("greatest timestamp: %+v, %v, %v; want %+v", found, ok, err, want)
	}
	if damaged := l.Damaged(); len(damaged) > 0 {
		t.Errorf("damaged: %+v", damaged)
	}
}

func checkLookups(t *testing.T, l *Log, rnd *rand.Rand) {
	t.Helper()
	all := items(t, l)
	upTo := l.End()
	find := func(ts int64) (TimestampOffset, bool) {
		for _, i := range all {
			if i.timestamp >= ts && i.offset >= l.LogStart() {
				return TimestampOffset{i.timestamp, i.offset, 1}, true
			}
		}
		return TimestampOffset{}, false
	}

	for range 30 {
		ts := 990 + rnd.Int64N(240)
		want, wantOK := find(ts)
		if got, ok, err := l.OffsetForTimestamp(ts, upTo); err != nil || ok != wantOK || got != want {
			t.Fatalf("log [%d, %d), timestamp %d: %+v, %v, %v; want %+v, %v", l.LogStart(), upTo, ts, got, ok, err,
				want, wantOK)
		}
	}

	most := int64(-1)
	for _, i := range all {
		if i.offset >= l.LogStart() {
			most = max(most, i.timestamp)
		}
	}
	want, wantOK := find(most)
	if got, ok, err := l.MaxTimestamp(upTo); err != nil || ok != wantOK || got != want {
		t.Fatalf("log [%d, %d), greatest timestamp: %+v, %v, %v; want %+v, %v", l.LogStart(), upTo, got, ok, err, want,
			wantOK)
	}
}
