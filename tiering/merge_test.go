package tiering_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// A merging stack has small live segments. When allow is called, twelve years have passed, so that
// no others are expected, and they are merged.
type merging struct {
	*stack
	years  atomic.Int64
	rate   atomic.Int64 // varve.tier.merge.max.bytes.per.second
	before []metadata.RemoteSegment
	all    []byte // the records' bytes
}

func (s *merging) allow() { s.years.Store(12) }

// startMerging starts one with seven segments, in which transactions begin and are aborted. Nobody
// is at work when it returns.
func startMerging(t *testing.T, adjust ...func(*tiering.Config)) *merging {
	t.Helper()
	s := &merging{}
	s.rate.Store(1 << 30)
	s.stack = startStack(t, keepLocal, append(adjust, func(c *tiering.Config) {
		c.MergeRate = s.rate.Load
		c.Now = func() (time.Time, bool) { return time.Now().AddDate(int(s.years.Load()), 0, 0), true }
	})...)
	s.transact(7, 0)
	s.transact(8, 0)
	s.seal()
	s.abort(7)
	s.produce(5000)
	s.transact(8, 1)
	s.seal()
	s.abort(8)
	for range 4 {
		s.produce(3000)
	}

	s.awaitLive(7)
	s.before = s.live()
	s.all = s.read(0, s.before[6].EndOffset)
	return s
}

// awaitMerged waits until one segment has the place of all, and nothing else is in the bucket.
func (s *merging) awaitMerged() metadata.RemoteSegment {
	s.t.Helper()
	s.runUntil(func() bool { return len(s.live()) == 1 && len(s.objects()) == 2 })
	row := s.live()[0]
	if row.BaseOffset != 0 || row.EndOffset != s.before[6].EndOffset || !bytes.Equal(s.object(row), s.all) {
		s.t.Errorf("live: %+v", row)
	}
	if err := tiering.Verify(s.t.Context(), s.bucket, &row, func(r io.Reader) io.Reader { return r }); err != nil {
		s.t.Error(err)
	}
	return row
}

// TestSmallSegmentsAreMerged: the merged segment has in both objects what an upload of one such
// segment has. A consumer reads all the time, and misses nothing. The store is asked once for each
// part and each index that is needed.
func TestSmallSegmentsAreMerged(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()
	s.runConcurrently()
	s.bucket.breakCall(-1, false)
	s.allow()
	for reads := 0; reads < 3 || len(s.objects()) > 2 && reads < 100; reads++ {
		if got := replay(t, reader, s.partition.Key(), 0, s.before[6].EndOffset, 4000); !bytes.Equal(got, s.all) {
			t.Fatalf("read %d differs", reads)
		}
	}
	row := s.awaitMerged()
	want := []string{"intent", "put log", "put idx", "stat log", "stat idx", "replace"}
	if calls := s.bucket.calls(); !slices.Equal(calls, want) {
		t.Errorf("%q", calls)
	}

	// The sweeper may delete the parts before the merge has the answer to its commit, and counts.
	eventually(t, func() bool {
		return s.counted("varve_tier_merged_segments_total") > 0 && s.counted("varve_tier_merged_bytes_total") > 0
	})
	if parts, written := s.counted("varve_tier_merged_segments_total"),
		s.counted("varve_tier_merged_bytes_total"); parts != 7 || written != float64(row.ObjectBytes()+row.IdxBytes) {
		t.Errorf("counted %v parts and %v bytes", parts, written)
	}

	got, err := tiering.Decode(s.get(tiering.IdxKey(&row)))
	must(t, err)
	one := s.sealedAsOne()
	defer one.Release()
	sum, err := tiering.Summarize(one.Log, one.SegmentInfo, one.Epochs)
	must(t, err)
	for part, same := range map[string]bool{
		"chunks":            slices.Equal(got.Chunks, sum.Chunks),
		"offset index":      bytes.Equal(got.Index, one.Index) && len(got.Index) > 0,
		"time index":        bytes.Equal(got.TimeIndex, one.TimeIndex),
		"transaction index": bytes.Equal(got.TxnIndex, one.TxnIndex) && len(got.TxnIndex) > 0 && row.HasTxnIndex,
		"producers":         bytes.Equal(got.Producers, one.ProducerSnapshot) && len(got.Producers) > 0,
		"leader epochs":     slices.Equal(got.LeaderEpochs, one.Epochs) && len(got.LeaderEpochs) > 0,
		"row":               row.MaxTimestamp == sum.MaxTimestamp && row.LogCRC32C == sum.CRC32C,
	} {
		if !same {
			t.Errorf("the %s are not those of one segment:\n%+v\n%+v", part, got, one)
		}
	}
}

// TestWhatAMergeAsksOfTheStore: one GET for each part, one for each index with aborted transactions
// and for the last one, and what an upload takes.
func TestWhatAMergeAsksOfTheStore(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	s := startMerging(t, func(c *tiering.Config) { c.Bucket = tiering.Counted(c.Bucket, reg) })
	before := bucketSeries(t, reg)
	s.allow()
	s.tier.MergeOnce(t.Context())
	after := bucketSeries(t, reg)
	for op, want := range map[string]float64{"get": 7 + 2 + 1, "put": 2, "stat": 2, "list": 0, "delete": 0} {
		if got := after["requests_total "+op] - before["requests_total "+op]; got != want {
			t.Errorf("%v requests to %s, not %v", got, op, want)
		}
	}
}

// sealedAsOne copies the uploaded records to another log, which has them in one segment.
func (s *merging) sealedAsOne() *commitlog.Sealed {
	s.t.Helper()
	dir, err := commitlog.OpenDir(s.t.TempDir(), commitlog.DirOptions{NodeID: 1, Durability: commitlog.Async})
	must(s.t, err)
	s.t.Cleanup(func() { _ = dir.Close() })
	l, err := dir.OpenLog("events-0", uuid.New(), commitlog.DefaultConfig(), func(int64) {})
	if err == nil {
		err = l.AppendReplicated(s.all, s.partition.LeaderEpoch())
	}
	if err == nil {
		err = l.Roll()
	}
	must(s.t, err)
	sealed, err := l.OpenSealed(0, 0)
	must(s.t, err)
	return sealed
}

// TestAMergeIsInterrupted: each step of it fails once, before or after it has done its work. No
// record is missing at any time, the next pass merges, and nothing stays behind in the bucket.
func TestAMergeIsInterrupted(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for step := range 6 {
		for _, after := range []bool{false, true} {
			t.Run(fmt.Sprintf("step %d, after it: %t", step, after), func(t *testing.T) {
				t.Parallel()
				s := startMerging(t)
				s.bucket.breakCall(step, after)
				s.allow()
				s.run("merge")
				live := s.live()
				if n := len(live); n != 7 && n != 1 || live[n-1].EndOffset != s.before[6].EndOffset ||
					len(s.bucket.calls()) <= step {
					t.Fatalf("%q; live: %+v", s.bucket.calls(), live)
				}
				s.expireIntents()
				s.awaitMerged()
			})
		}
	}
}

// TestABrokerIsKilledWhileItMerges: after each of its writes, no other one follows. The next broker
// merges, and nothing stays behind in the bucket.
func TestABrokerIsKilledWhileItMerges(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for step := range 6 {
		t.Run(fmt.Sprintf("after step %d", step), func(t *testing.T) {
			t.Parallel()
			s := startMerging(t)
			ctx, kill := context.WithCancel(t.Context())
			s.bucket.breakCall(step, true)
			s.bucket.killed = kill
			s.allow()
			s.tier.MergeOnce(ctx)
			if n := len(s.bucket.calls()); ctx.Err() == nil || n != step+1 {
				t.Fatalf("%d steps", n)
			}

			if live := s.live(); len(live) != 7 && (step < 5 || len(live) != 1) {
				t.Errorf("live: %+v", live)
			}
			s.expireIntents()
			s.awaitMerged()
		})
	}
}

// TestPostgresForgetsAMerge: a standby takes over that has none of it. The objects of the parts are
// still there, so that consumers read from them, and they are merged again.
func TestPostgresForgetsAMerge(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	s.undelete.Store(int64(time.Hour))
	s.allow()
	s.tier.MergeOnce(t.Context())
	if err := s.tier.SweepOnce(t.Context()); err != nil || len(s.live()) != 1 || len(s.objects()) != 2*(7+1) {
		t.Fatalf("%v; %d objects; live: %+v", err, len(s.objects()), s.live())
	}

	testpg.Exec(t, s.database, `DELETE FROM remote_segment WHERE state = 1; DELETE FROM merge_cursor;
		UPDATE remote_segment SET state = 1, reason = '' WHERE state = 2`)
	s.raiseEpochs()
	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()
	if got := replay(t, reader, s.partition.Key(), 0, s.before[6].EndOffset, 4000); !bytes.Equal(got, s.all) {
		t.Error("a consumer reads something else")
	}
	s.tier.MergeOnce(t.Context())
	if live := s.live(); len(live) != 1 || !bytes.Equal(s.object(live[0]), s.all) {
		t.Errorf("live: %+v", live)
	}
}

// TestDeletedRecordsAreNotMerged: DeleteRecords raises the log start into a part that is just being
// merged. The other parts would keep the deleted records for long.
func TestDeletedRecordsAreNotMerged(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	goOn := s.hang()
	s.allow()
	s.run("merge")
	_, err := s.store.RaiseLogStart(t.Context(), s.partition.Key(), 1, s.partition.LeaderEpoch(), 1)
	if err == nil {
		err = s.partition.SetLogStart(1)
	}
	must(t, err)
	goOn()
	if now := s.live(); !reflect.DeepEqual(now, s.before) || s.errors("merge") > 0 {
		t.Errorf("%v errors; live: %+v", s.errors("merge"), now)
	}

	s.tier.MergeOnce(t.Context())
	if now := s.live(); len(now) != 2 || now[0].ID != s.before[0].ID {
		t.Errorf("live: %+v", now)
	}
}

// TestMergesLeaveWayToUploads: while one waits for its turn, no merge begins.
func TestMergesLeaveWayToUploads(t *testing.T) {
	t.Parallel()
	s := startMerging(t, func(c *tiering.Config) { c.Uploads = 1 })
	merged := s.partition
	goOn := s.hang()
	for _, topic := range []string{"first", "second"} {
		s.create(topic, keepLocal)
		s.produce(1000)
	}
	s.partition = merged

	s.run("upload")
	eventually(t, s.tier.Crowded)
	s.allow()
	s.run("merge")
	if n := s.slow.puts.Load(); n != 1 {
		t.Errorf("%d segments are on their way to the bucket, not only the upload", n)
	}
	goOn()
	s.awaitLive(1)
}

// TestSlowMergesAreSmall: at a rate at which a segment could not be written in time, none is read.
func TestSlowMergesAreSmall(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	s := startMerging(t, func(c *tiering.Config) { c.Bucket = tiering.Counted(c.Bucket, reg) })
	s.rate.Store(1)
	s.allow()
	before := bucketSeries(t, reg)["requests_total get"]
	s.tier.MergeOnce(t.Context())
	if n := bucketSeries(t, reg)["requests_total get"] - before; n > 0 || len(s.live()) != 7 {
		t.Errorf("%v requests; live: %+v", n, s.live())
	}
}

// TestAMergeIsOvertaken: while the merged segment is on its way to the bucket, the parts are
// removed, or another leader epoch begins. What Postgres says then counts.
func TestAMergeIsOvertaken(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, c := range map[string]struct {
		meanwhile func(s *merging)
		left      int64 // the first offset that is live then
	}{
		"by retention": {func(s *merging) {
			start, err := s.store.RaiseLogStart(s.t.Context(), s.partition.Key(), 1, s.partition.LeaderEpoch(),
				s.before[2].EndOffset)
			must(s.t, errors.Join(err, s.partition.SetLogStart(start)))
			s.awaitLive(4)
		}, 3},
		"by a new epoch": {func(s *merging) {
			s.raiseEpochs()
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startMerging(t)
			goOn := s.hang()
			s.allow()
			s.runUntil(func() bool { return s.slow.puts.Load() > 0 })
			c.meanwhile(s)
			goOn()
			s.expireIntents()
			s.runUntil(func() bool { return len(s.live()) == 1 && len(s.objects()) == 2 })
			row := s.live()[0]
			if from := s.before[c.left].BaseOffset; row.BaseOffset != from ||
				!bytes.Equal(s.object(row), s.read(from, row.EndOffset)) {
				t.Errorf("live: %+v", row)
			}
		})
	}
}

// TestADamagedPartIsHealedFirst: the damage does not get into the merged segment, which waits until
// the part is whole again.
func TestADamagedPartIsHealedFirst(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	s.spoil(tiering.LogKey(&s.before[3]), flipped)
	s.allow()
	s.awaitMerged()
	if n := s.counted("varve_tier_healed_segments_total"); n != 1 {
		t.Errorf("%v segments were healed", n)
	}
}

// TestADamagedCopyIsRepairedFromAMergedSegment: the bucket has the records of a local segment in
// the middle of a larger one.
func TestADamagedCopyIsRepairedFromAMergedSegment(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	s.allow()
	s.awaitMerged()
	for i, segment := range s.partition.Log().Segments()[:7] {
		if i%3 == 0 {
			s.rot(segment)
		}
	}
	s.scrub()
	if n := len(s.partition.Log().Damaged()); n != 3 {
		t.Fatalf("%d segments are damaged", n)
	}
	s.runUntil(func() bool { return len(s.partition.Log().Damaged()) == 0 })
	if got := s.read(0, s.before[6].EndOffset); !bytes.Equal(got, s.all) {
		t.Error("the log has other bytes than before")
	}
}

// TestMergedSegmentsAreNoRemovals: nothing can be brought back that was not taken away.
func TestMergedSegmentsAreNoRemovals(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	s.allow()
	s.awaitMerged()
	topic := s.partition.Key().TopicID
	removed, err := s.store.Removed(t.Context(), topic, time.Hour)
	shown, err2 := s.store.Removals(t.Context(), topic, 10)
	if err := errors.Join(err, err2); err != nil || len(removed)+len(shown) > 0 {
		t.Errorf("%+v, %+v, %v", removed, shown, err)
	}
}

// TestRecordsOfAnotherHistoryAreNotMerged: the log has lost its end since that was uploaded, and
// has given its offsets out again. What the bucket has there is about to be replaced.
func TestRecordsOfAnotherHistoryAreNotMerged(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	s.allow()
	log := s.partition.Log()
	must(t, log.TruncateTo(s.before[5].BaseOffset))
	for log.End() < s.before[6].EndOffset {
		b := record.NewBuilder().Add(time.Now().UnixMilli(), nil, []byte("another record")).Build()
		if _, err := log.Append(b, s.partition.LeaderEpoch()+1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	s.tier.MergeOnce(t.Context())
	if now := s.live(); !reflect.DeepEqual(now, s.before) {
		t.Errorf("live: %+v", now)
	}
}

// TestMergesAreSuspended: an operator has switched them off, the metadata database is an old one,
// or the bucket was taken over by a restored cluster. When that is over, they go on.
func TestMergesAreSuspended(t *testing.T) {
	t.Parallel()
	owner := tiering.Owner{Cluster: uuid.New()}
	s := startMerging(t, func(c *tiering.Config) { c.Owner = owner })
	s.allow()
	takeOver := func(by tiering.Owner) {
		must(t, tiering.TakeOver(t.Context(), s.bucket, by))
	}
	for name, set := range map[string]func(suspended bool){
		"switched off": func(suspended bool) {
			s.rate.Store(1 << 30)
			if suspended {
				s.rate.Store(0)
			}
		},
		"refused database": s.refused.Store,
		"taken over": func(suspended bool) {
			takeOver(owner)
			if suspended {
				takeOver(tiering.Owner{Cluster: owner.Cluster, Restore: uuid.New()})
			}
		},
	} {
		set(true)
		s.tier.MergeOnce(t.Context())
		if now := s.live(); !reflect.DeepEqual(now, s.before) {
			t.Errorf("%s: live: %+v", name, now)
		}
		set(false)
	}
	s.tier.MergeOnce(t.Context())
	if now := s.live(); len(now) != 1 {
		t.Errorf("live: %+v", now)
	}
}
