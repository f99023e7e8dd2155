package tiering_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/compaction"
	"varve/internal/inventory/tombstone"
	"varve/internal/table"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// A compactingStack has a topic that is compacted in the bucket, by a pass after each upload.
type compactingStack struct{ *stack }

func startCompacting(t *testing.T, set map[string]string, adjust ...func(*tiering.Config)) compactingStack {
	t.Helper()
	all := map[string]string{atNewestLevel: "", "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}
	maps.Copy(all, set)
	s := compactingStack{startStack(t, all, adjust...)}
	s.undelete.Store(int64(24 * time.Hour))
	return s
}

// put uploads one segment with a batch for each record, such as "key=value", or "key" for a tombstone.
func (s compactingStack) put(records ...string) {
	s.t.Helper()
	for _, r := range records {
		var value []byte
		key, text, ok := strings.Cut(r, "=")
		if ok {
			value = []byte(text)
		}
		b := record.NewBuilder().Add(time.Now().UnixMilli(), []byte(key), value)
		_, err := s.partition.Append(b.Build(), -1, time.Now())
		must(s.t, err)
	}
	s.uploadAll()
}

func (s compactingStack) uploadAll() {
	s.t.Helper()
	eventually(s.t, func() bool { o := s.partition.Offsets(); return o.HighWatermark == o.End })
	s.seal()
	must(s.t, s.tier.UploadOnce(s.t.Context(), s.partition))
}

// compact runs a pass if one is due, and waits until the replica knows of it.
func (s compactingStack) compact() {
	s.t.Helper()
	must(s.t, s.tier.CompactOnce(s.t.Context(), s.partition))
	must(s.t, s.publisher.Refresh(s.t.Context()))
	want := s.publisher.Image().Partition(s.partition.Key()).CompactedOffset
	eventually(s.t, func() bool { return s.partition.Log().RemoteCompacted() == want })
}

// want checks the records of the live segments.
func (s compactingStack) want(want ...string) {
	s.t.Helper()
	var got []string
	for _, row := range s.live() {
		for b, rest, err := record.Split(s.object(row)); err == nil; b, rest, err = record.Split(rest) {
			if b.Control() || b.LastOffset() < s.partition.Offsets().LogStart {
				continue
			}
			must(s.t, b.Walk(0, func(r *record.Record) error {
				got = append(got, strings.TrimSuffix(fmt.Sprintf("%s=%s", r.Key, r.Value), "="))
				return nil
			}))
		}
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("the bucket has %q, want %q", got, want)
	}
}

// age lets time pass for the horizons, and for the segments that are not live.
func (s compactingStack) age(d time.Duration) {
	s.t.Helper()
	testpg.Exec(s.t, s.database, fmt.Sprintf(`
		UPDATE compaction SET pending_at = pending_at - interval '%[1]d s',
			horizon_at = horizon_at - interval '%[1]d s';
		ALTER TABLE remote_segment DISABLE TRIGGER remote_segment_shared;
		UPDATE remote_segment SET changed_at = changed_at - interval '%[1]d s',
			created_at = created_at - interval '%[1]d s', claimed_until = claimed_until - interval '%[1]d s'
			WHERE state <> 1;
		ALTER TABLE remote_segment ENABLE TRIGGER remote_segment_shared`, int64(d.Seconds())))
}

func (s compactingStack) sweep() {
	s.t.Helper()
	must(s.t, s.tier.SweepOnce(s.t.Context()))
}

func (s compactingStack) state() compaction.State {
	s.t.Helper()
	state, _, err := s.store.CompactionState(s.t.Context(), s.partition.Key())
	must(s.t, err)
	return state
}

// deleteKey leaves a tombstone whose value the first pass has removed.
func (s compactingStack) deleteKey() {
	s.t.Helper()
	s.put("a=1", "b=1")
	s.put("a", "b=2")
	s.compact()
	s.want("a", "b=2")
}

func TestTheBucketIsCompactedAndTheDiskTrimmed(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"local.retention.ms": "-1", "delete.retention.ms": "0"})
	s.runConcurrently()
	for i := range 20 {
		b := record.NewBuilder().Add(time.Now().UnixMilli(), []byte(fmt.Sprint(i%2)), []byte(fmt.Sprint(i)))
		if i == 18 {
			b.Add(time.Now().UnixMilli(), []byte("0"), nil)
		}
		_, err := s.partition.Append(b.Build(), -1, time.Now())
		must(t, err)

		// A pass that ended right behind the tombstone would leave a lower horizon, which is enough to remove it.
		if i != 18 {
			s.seal()
		}
	}

	l := s.partition.Log()
	s.runUntil(func() bool {
		return l.FirstSegment() == 21 && s.state().Horizon.Offset == 21 && !s.state().HasTombstones
	})
	s.want("1=19")
	if l.Thinned() != 0 || s.errors("compact") != 0 {
		t.Errorf("the log is thinned up to %d, and %v passes have failed", l.Thinned(), s.errors("compact"))
	}
}

func TestReplicasLeaveATieredTopicAlone(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.put("a=1", "a=2")
	l := s.partition.Log()
	eventually(t, func() bool { return l.Dirty(2, time.Now()).Due })
	must(t, s.replicas.CompactOnce(t.Context()))
	if l.Thinned() != 0 {
		t.Fatal("the replica has compacted its log")
	}

	// Without uploads nothing else would.
	s.set("remote.log.copy.disable", "true")
	eventually(t, func() bool {
		must(t, s.replicas.CompactOnce(t.Context()))
		return l.Thinned() == 2
	})
}

// Passes that follow each other within the lag of a standby leave no segment that is older.
func TestLocalCopiesGoAlthoughTheirSegmentIsAlwaysNew(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil, func(c *tiering.Config) {
		c.StandbyLag = 50 * time.Millisecond
		c.Now = func() (time.Time, bool) { return time.Now().Add(-time.Hour), true }
	})
	s.deleteKey()
	s.run("upload", "damage-check", "trim")
	if first := s.partition.Log().FirstSegment(); first != 0 {
		t.Fatalf("the log begins at %d before a standby knows of the segments", first)
	}
	eventually(t, func() bool {
		s.run("upload", "trim")
		return s.partition.Log().FirstSegment() == 4
	})
}

func TestATombstoneStaysForDeleteRetention(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.undelete.Store(0)
	s.deleteKey()
	s.sweep()

	s.age(23 * time.Hour)
	s.put("c=1")
	s.compact()
	s.want("a", "b=2", "c=1")

	// It has to be that old by the setting of today.
	s.age(2 * time.Hour)
	s.set("delete.retention.ms", "100000000")
	s.compact()
	s.want("a", "b=2", "c=1")

	s.set("delete.retention.ms", "86400000")
	s.compact()
	s.want("b=2", "c=1")
}

func TestATombstoneOutlivesTheObjectsWithItsValue(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.deleteKey()
	s.sweep()
	if n := len(s.objects()); n != 6 {
		t.Fatalf("the bucket has %d objects: the inputs are not held", n)
	}

	s.age(25 * time.Hour)
	s.compact()
	s.want("a", "b=2")

	s.sweep()
	s.compact()
	s.want("b=2")
}

func TestALogDoesNotEndWithAnEmptyBatch(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"delete.retention.ms": "0"})
	s.put("a=1", "b=1", "a", "b")
	for range 3 {
		s.compact()
		s.sweep()
	}
	s.want("b")
	if s.state().HasTombstones {
		t.Error("passes go on for a tombstone that stays")
	}
}

func TestInputsStayNoLongerThanTheMaximumLag(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"max.compaction.lag.ms": "3600000"})
	s.deleteKey()
	s.age(61 * time.Minute)
	s.sweep()
	if got := s.objects(); len(got) != 2 {
		t.Errorf("the bucket has %q", got)
	}
}

func TestATombstoneOutlivesAFailedUpload(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"delete.retention.ms": "0"})
	must(t, s.store.AddIntent(t.Context(), metadata.RemoteSegment{ID: uuid.New(), TopicPartition: s.partition.Key(),
		EndOffset: 2, Uploader: 1, LeaderEpoch: s.partition.LeaderEpoch()}))
	s.deleteKey()
	s.sweep()
	s.compact()
	s.want("a", "b=2")

	s.expireIntents()
	s.sweep()
	s.compact()
	s.want("b=2")
}

func TestATombstoneOutlivesAValueThatCanBeRestored(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"cleanup.policy": "compact,delete", "delete.retention.ms": "0"})
	s.put("a=1")
	s.put("a", "b=1")
	s.deleteRecords(1, 1)

	// The first segment is below the log start: at first live, then doomed.
	for _, step := range []func(){func() {}, func() { s.tier.RetainOnce(t.Context()) }, s.sweep} {
		step()
		s.put("b=2")
		s.compact()
		s.sweep()
		s.compact()
		s.want("a", "b=2")
	}

	s.age(25 * time.Hour)
	s.sweep()
	s.compact()
	s.want("b=2")
}

// A fork may keep an input for ever. A restore is told not to take it for this topic.
func TestAnInputThatAForkSharesHoldsNoTombstoneBack(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"delete.retention.ms": "0"})
	s.put("a=1")
	shared := s.live()[0]
	testpg.Exec(t, s.database, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
		leader_epoch, state, uploader, shares)
		SELECT gen_random_uuid(), gen_random_uuid(), 0, 0, 1, 0, 1, -1, segment_id
		FROM remote_segment`)
	s.put("a", "b=1")
	s.compact()
	s.sweep()
	s.compact()

	s.want("b=1")
	if objects := s.objects(); !slices.Contains(objects, tombstone.Of(&shared).Key()) ||
		!slices.Contains(objects, tiering.LogKey(&shared)) {
		t.Errorf("the bucket has %q", objects)
	}
}

func TestCompactionWaitsForTables(t *testing.T) {
	t.Parallel()
	var all, latest atomic.Int64
	s := startCompacting(t, map[string]string{"delete.retention.ms": "0"}, func(c *tiering.Config) {
		c.Converted = func(context.Context, metadata.TopicPartition) (table.Converted, error) {
			return table.Converted{All: all.Load(), Latest: latest.Load()}, nil
		}
	})
	s.put("a=1")
	s.put("a", "b=1")
	all.Store(2)
	s.compact()
	s.want("a=1", "a", "b=1")

	// Values wait for a day, and tombstones for ever.
	testpg.Exec(t, s.database, `UPDATE remote_segment SET changed_at = changed_at - interval '25 hours'`)
	s.tier.ForgetRows(s.partition.Key())
	for range 3 {
		s.compact()
		s.sweep()
	}
	s.want("a", "b=1")

	latest.Store(3)
	s.compact()
	s.want("b=1")
}

// A restore aborts a transaction if the bucket lacks its records in another partition.
func TestCompactionWaitsUntilARestoreWouldKeepACommit(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.put("a=1")
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, 0, 0, true
	_, err := s.partition.Append(b.Add(time.Now().UnixMilli(), []byte("a"), []byte("2")).Build(), -1, time.Now())
	must(t, err)
	_, err = s.partition.AppendMarker(7, 0, false, record.Marker{Commit: true}, commitlog.MarkerOrder{}, time.Now())
	must(t, err)
	s.uploadAll()

	// A pass reads the time before the reports. One that follows the upload closely may thus count as older than it.
	testpg.Exec(t, s.database, `UPDATE remote_segment SET changed_at = changed_at - interval '1 hour'`)
	s.tier.ForgetRows(s.partition.Key())

	must(t, s.store.ReportTail(t.Context(), 1, metadata.TailReport{TailLag: metadata.TailLag{Age: 2 * time.Hour}}))
	s.compact()
	s.want("a=1", "a=2")

	must(t, s.store.ReportTail(t.Context(), 1, metadata.TailReport{}))
	s.compact()
	s.want("a=2")
}

func TestCompactionStopsBeforeAGap(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	for _, r := range []string{"a=1", "a=2", "a"} {
		s.put(r)
	}
	lost := s.live()[1]
	testpg.Exec(t, s.database, `DELETE FROM remote_segment WHERE base_offset = 1`)
	s.tier.ForgetRows(s.partition.Key())
	_, _, err := s.partition.Trim(3)
	must(t, err)

	s.compact()
	s.compact()
	s.want("a=1", "a")
	if state := s.state(); !strings.Contains(state.WaitsFor, "offsets 1 to 1") || state.OverdueSince.IsZero() {
		t.Fatalf("the state is %+v", state)
	}

	must(t, s.store.AcceptLoss(t.Context(), []metadata.RemoteSegment{lost}))
	s.compact()
	s.want("a")
	if state := s.state(); state.WaitsFor != "" || !state.OverdueSince.IsZero() {
		t.Errorf("the state is %+v", state)
	}

	// An old replica might still have the value, whose tombstone is about to go.
	lost.ID = uuid.New()
	must(t, s.store.AddIntent(t.Context(), lost))
	if err := s.store.CommitSegment(t.Context(), lost, 3); err == nil || !strings.Contains(err.Error(), "compacted") {
		t.Errorf("filling the gap: %v", err)
	}
}

func TestALatePartitionWithoutBudgetIsOverdue(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.deleteKey()
	testpg.Exec(t, s.database, `UPDATE compaction SET budget_bytes = -10000000`)
	s.put("b=3")
	s.compact()
	s.want("a", "b=2", "b=3")
	if state := s.state(); state.WaitsFor != "" {
		t.Fatalf("without a maximum lag the state is %+v", state)
	}

	s.set("max.compaction.lag.ms", "1")
	s.compact()
	if state := s.state(); !strings.Contains(state.WaitsFor, "budget") {
		t.Errorf("the state is %+v", state)
	}
}

func TestARecordFromTheFutureKeepsNoDeletedValue(t *testing.T) {
	t.Parallel()
	for _, minLag := range []string{"0", "1"} {
		t.Run("min.compaction.lag.ms="+minLag, func(t *testing.T) {
			t.Parallel()
			s := startCompacting(t, map[string]string{"min.cleanable.dirty.ratio": "1", "max.compaction.lag.ms": "1",
				"min.compaction.lag.ms": minLag})
			putFromFuture := func(key string) {
				b := record.NewBuilder().Add(time.Now().AddDate(70, 0, 0).UnixMilli(), []byte(key), []byte("1"))
				_, err := s.partition.Append(b.Build(), -1, time.Now())
				must(t, err)
			}
			compactUpTo := func(end int64) {
				eventually(t, func() bool { s.compact(); return s.state().CleanOffset == end })
			}

			putFromFuture("x")
			s.put("a=1")
			compactUpTo(2)
			putFromFuture("y")
			s.put("a")
			compactUpTo(4)
			s.want("x=1", "y=1", "a")
		})
	}
}

func TestAMinimumLagAboveTheMaximumMakesAPartitionOverdue(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, map[string]string{"max.compaction.lag.ms": "1"})
	s.set("min.compaction.lag.ms", "3600000") // as a default of the brokers can
	s.put("a=1", "a")
	eventually(t, func() bool { s.compact(); return strings.Contains(s.state().WaitsFor, "min.compaction.lag.ms") })

	s.set("min.compaction.lag.ms", "0")
	s.compact()
	s.want("a")
	if state := s.state(); state.WaitsFor != "" {
		t.Errorf("after the pass the state is %+v", state)
	}
}

// Each call of a pass fails once, before or after its work.
func TestAPassThatFailsLosesNothing(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	for call := range 10 {
		s.put(fmt.Sprint("a=", call))
		s.put(fmt.Sprint("b=", call))
		s.put(fmt.Sprint("a=last", call))
		before := s.state()

		s.bucket.breakCall(call/2, call%2 == 1)
		if err := s.tier.CompactOnce(t.Context(), s.partition); !errors.Is(err, errFrail) {
			t.Fatalf("call %d: %v", call, err)
		}
		if after := s.state(); after.CleanOffset != before.CleanOffset || after.Pending != before.Pending ||
			!strings.Contains(after.WaitsFor, errFrail.Error()) {
			t.Fatalf("call %d: the state is %+v", call, after)
		}

		s.compact()
		s.want(fmt.Sprint("b=", call), fmt.Sprint("a=last", call))
	}
}

// The values of segments that come back may be older than the horizon of the running pass.
func TestSegmentsThatComeBackFenceAPass(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.deleteKey()
	running := s.state()

	leader := metadata.Fence{Leader: 1, Epoch: s.partition.LeaderEpoch()}
	handedOver := s.live()
	old := []uuid.UUID{handedOver[0].ID}
	handedOver[0].ID = uuid.New()
	must(t, s.store.AddIntent(t.Context(), handedOver[0]))
	must(t, s.store.ReplaceSegments(t.Context(), s.partition.Key(), 1, leader.Epoch, old, handedOver,
		metadata.ReasonNewCopy))

	err := s.store.SaveCompactionState(t.Context(), s.partition.Key(), leader, running)
	if state := s.state(); err == nil || state.Pending.Offset != 0 || state.CleanOffset != 0 {
		t.Errorf("the state is %+v after %v", state, err)
	}
}

func TestAPassEndsWhenThePolicyIsTakenBack(t *testing.T) {
	t.Parallel()
	var s compactingStack
	var mistaken atomic.Bool
	s = startCompacting(t, nil, func(c *tiering.Config) {
		c.Cleaner = func() (int64, float64) { // a pass asks when it begins
			if mistaken.Swap(false) {
				s.set("cleanup.policy", "delete")
			}
			return 1 << 20, 1 << 30
		}
	})
	s.put("a=1")
	s.put("a=2")
	mistaken.Store(true)
	if err := s.tier.CompactOnce(t.Context(), s.partition); err == nil {
		t.Error("the pass has finished")
	}
	s.want("a=1", "a=2")
}

// A power cut may take the end of the only log, which the bucket has compacted already.
func TestAShortLogIsRebuiltFromTheCompactedBucket(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.deleteKey()
	must(t, s.partition.Log().TruncateTo(2))
	s.raiseEpochs()

	losses, err := s.store.Losses(t.Context())
	if end := s.partition.Log().End(); err != nil || end != 4 || len(losses) != 1 || losses[0].First != 4 {
		t.Errorf("the log ends at %d, with the losses %+v: %v", end, losses, err)
	}
}

func TestALostSegmentBelowTheCompactedOffsetKeepsNoLocalCopies(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	for _, r := range []string{"a=1", "b=1", "c=1"} {
		s.put(r)
	}
	s.compact()
	must(t, s.store.AcceptLoss(t.Context(), s.live()[1:2]))
	s.tier.ForgetRows(s.partition.Key())

	s.run("upload", "damage-check")
	s.run("trim")
	if first := s.partition.Log().FirstSegment(); first != 3 {
		t.Errorf("the log begins at %d", first)
	}
}

// The disk may still have the last segments that the bucket has lost. They have values that no pass has seen.
func TestAnUploadBelowTheCompactedOffsetIsCompactedAgain(t *testing.T) {
	t.Parallel()
	s := startCompacting(t, nil)
	s.deleteKey()
	must(t, s.store.AcceptLoss(t.Context(), s.live()))
	row := metadata.RemoteSegment{ID: uuid.New(), TopicPartition: s.partition.Key(), EndOffset: 2, Uploader: 1,
		LeaderEpoch: s.partition.LeaderEpoch()}
	must(t, s.store.AddIntent(t.Context(), row))
	must(t, s.store.CommitSegment(t.Context(), row, 0))
	if state := s.state(); state.CleanOffset != 0 || state.Pending.Offset != 0 {
		t.Errorf("the state is %+v", state)
	}
}
