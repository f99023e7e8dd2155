package tiering

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/uuid"
	"golang.org/x/time/rate"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/clone"
	"varve/tiering/internal/erase"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

// In these sequences a topic was compacted once. Some of its bundles do not list a transaction that
// is open at their ends (see copyaborts_test.go). Then somebody makes other bundles from them.

func (b *broker) Holders(context.Context, int64) ([]metadata.BrokerID, error) {
	return []metadata.BrokerID{metadata.BrokerID(b.id)}, nil
}

func (b *broker) CopyRecords(_ context.Context, _ metadata.BrokerID, from, to int64, w io.Writer) error {
	for _, batch := range b.batches(from, to) {
		if _, err := w.Write(batch); err != nil {
			return err
		}
	}
	return nil
}

func (c *cloud) UploadedEnd(context.Context, metadata.TopicPartition) (int64, error) {
	return manifest.TieredEnd(c.live()), nil
}

// cloudErasures is what an erasure needs of a cloud.
type cloudErasures struct {
	erase.Store // what is not needed panics
	cloud       *cloud
}

func (cloudErasures) NoteFinding(context.Context, uuid.UUID, metadata.Finding) error { return nil }

func (cloudErasures) IsShared(context.Context, uuid.UUID) (bool, error) { return false, nil }

func (e cloudErasures) ReplaceErased(ctx context.Context, old, by metadata.RemoteSegment) error {
	return e.cloud.ReplaceSegments(ctx, old.TopicPartition, 0, 0, []uuid.UUID{old.ID}, []metadata.RemoteSegment{by}, "")
}

// rewrite has the leader do something that replaces the live segment number i. A checkpoint
// follows.
func (w *world) rewrite(what string, i int, do func(m *Manager, row *metadata.RemoteSegment) error) {
	w.t.Helper()
	row := w.cloud.live()[i]
	w.must(do(w.leader.tier, &row))
	w.note(what, "at offset", row.BaseOffset, "live:", w.cloud.describe())
	if w.cloud.rows[row.ID].State == metadata.SegmentLive {
		w.fail("the segment was not replaced")
	}
	w.cloud.checkpoint()
}

// merge merges the live segment number i with the next one.
func (w *world) merge(i int) {
	w.rewrite("a merge", i, func(m *Manager, _ *metadata.RemoteSegment) error {
		m.merger.Limit.SetLimit(rate.Inf)
		return m.merger.Merge(w.t.Context(), w.leader, w.epoch, w.cloud.live()[i:i+2])
	})
}

// erase erases a key from the live segment number i.
func (w *world) erase(i int, key string) {
	w.rewrite("an erasure", i, func(m *Manager, row *metadata.RemoteSegment) error {
		j := erase.NewErasureJob(m.state, cloudErasures{cloud: w.cloud}, nil)
		return j.EraseRow(w.t.Context(), w.leader, w.epoch, row, commitlog.Erasure{End: row.EndOffset,
			LeaderEpoch: math.MaxInt32, Matches: func(k []byte) bool { return string(k) == key }})
	})
}

// heal loses an object of the live segment number i, and has the leader heal it.
func (w *world) heal(i int, keyOf func(*metadata.RemoteSegment) string) {
	w.rewrite("a healing", i, func(m *Manager, row *metadata.RemoteSegment) error {
		delete(w.cloud.objects, keyOf(row))
		return m.repairer.RepairRemote(w.t.Context(), w.leader, w.epoch, row)
	})
}

// expectLive checks where the live segments begin and end.
func (w *world) expectLive(want string) {
	w.t.Helper()
	if got := w.cloud.describe(); got != want+" " {
		w.fail("the bucket has %s, want %s", got, want)
	}
}

// checkForks checks that a fork hides the records that are not committed, wherever it ends.
func (w *world) checkForks() {
	w.t.Helper()
	rows := w.cloud.live()
	forker := NewForker(w.cloud, w.cloud, time.Hour)
	defer forker.Close()

	for end := w.logStart + 1; end <= manifest.TieredEnd(rows); end++ {
		branch, err := forker.Branch(w.t.Context(), rows, w.logStart, end, uuid.New(), "fork")
		w.must(err)
		var fork reading
		shared := end
		if n := len(branch.Copies); n > 0 && branch.Copies[n-1].To.Shares == nil {
			bucket := newCloud()
			w.must(clone.Unguarded(bucket).StoreBranch(w.t.Context(), branch))
			ending, err := segment.FetchBundle(w.t.Context(), bucket, &branch.Copies[n-1].To)
			w.must(err)
			shared = ending.Segment.BaseOffset
			fork.indexes[1] = ending.TxnIndex
		}
		w.readBucket(&fork, rows, shared)

		var original reading
		w.readBucket(&original, rows, end)
		for _, b := range original.batches {
			marker := markerOf(w.history[:end], b.BaseOffset())
			if w.hasTxnRecords(b) && fork.aborts(b) != (marker < 0 || !w.history[marker].commit) {
				w.fail("a fork that ends at %d is wrong about offset %d", end, b.BaseOffset())
			}
		}
	}
}

// TestARewrittenSegmentIsNoPlaceToBegin: the bucket lacks the aborted record at offset 2, and the
// segment that ends at 4 does not list its transaction. That segment is rewritten. A follower whose
// leader's log begins at 4 must still begin later, for another replica uploads the record.
func TestARewrittenSegmentIsNoPlaceToBegin(t *testing.T) {
	t.Parallel()
	for name, rewrite := range map[string]func(w *world){
		"merged":           func(w *world) { w.merge(0) },
		"erased":           func(w *world) { w.erase(1, "other") },
		"its bytes healed": func(w *world) { w.heal(1, LogKey) },
		"its index healed": func(w *world) { w.heal(1, IdxKey) },
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b, c := story(t)
			w.segment("value", "first")
			w.abortAcrossSegments()
			b.fetchSegments(2, 4, 7)
			a.compact()
			c.fetchSegments(2, 4, 7)
			w.setPolicy(false)
			w.elect(c)
			w.segment("not erased", "other")
			w.upload(unlimited)
			w.expectLive("[0,2) [2,4) [4,7) [7,9)")
			rewrite(w)

			w.elect(b)
			a.loseDisk()
			a.fetch(b.log.End())
			b.trim(b.log.Size() - b.log.Segments()[0].Bytes - b.log.Segments()[1].Bytes)
			c.loseDisk()
			c.fetch(b.log.End())

			a.uploadAnew()
			w.elect(c)
			w.check()
		})
	}
}

// TestALogIsNotTrimmedToAHealedIndex: the uploader knew the transaction that is open at offset 2,
// although it had removed its record. The index that is made from the bytes does not.
func TestALogIsNotTrimmedToAHealedIndex(t *testing.T) {
	t.Parallel()
	w, a, b, c := story(t)
	w.abortAcrossSegments()
	b.fetchSegments(2, 5)
	a.compact()
	c.fetchSegments(2, 5)
	w.setPolicy(false)
	a.roll()
	w.upload(unlimited)
	w.heal(0, IdxKey)

	c.trim(c.log.Size() - c.log.Segments()[0].Bytes)
	b.uploadAnew()
	w.elect(c)
	w.check()
}

// abortBehindTheBucket begins a world whose bucket has [0, 3) with the aborted record at offset 1.
// c leads. It has never seen that record, and has sealed a segment before its marker at offset 4.
func abortBehindTheBucket(t *testing.T) (w *world, c *broker) {
	t.Helper()
	w, a, _, c := story(t)
	w.setPolicy(false)
	w.put(0, "value", "first")
	c.fetchSegments(1)
	w.put(1, "aborted", "key")
	w.put(0, "value", "second")
	a.roll()

	w.put(0, "value", "third")
	w.endTxn(1, false)
	w.put(1, "next", "another")
	w.endTxn(1, true)
	w.upload(unlimited)
	c.trim(0)

	w.setPolicy(true)
	a.compact()
	c.fetchSegments(4, 7)
	w.setPolicy(false)
	w.elect(c)
	return w, c
}

// TestWhatIsMadeOfAnUnsureSegmentHidesTheAbort: [3, 4) does not list the open transaction. Forks,
// topics of removed records and the index of the next segment must not go by that.
func TestWhatIsMadeOfAnUnsureSegmentHidesTheAbort(t *testing.T) {
	t.Parallel()
	for name, rewrite := range map[string]func(w *world){
		"as uploaded":           func(*world) {},
		"merged":                func(w *world) { w.merge(0) },
		"its bytes healed":      func(w *world) { w.heal(1, LogKey) },
		"its index healed":      func(w *world) { w.heal(1, IdxKey) },
		"the next index healed": func(w *world) { w.heal(2, IdxKey) },
		"copied": func(w *world) {
			w.rewrite("a copy", 1, func(_ *Manager, row *metadata.RemoteSegment) (err error) {
				c := metadata.SegmentCopy{From: *row, To: *row}
				c.To.ID = uuid.New()
				w.cloud.rows[c.To.ID], err = CopySegment(w.t.Context(), w.cloud, c, "restored")
				w.cloud.setState(metadata.SegmentDoomed, row.ID)
				return err
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, _ := abortBehindTheBucket(t)
			w.upload(unlimited)
			w.expectLive("[0,3) [3,4) [4,7)")
			rewrite(w)
			w.check()
			w.checkForks()
		})
	}
}

// TestRemovedRecordsListTheAbort: the records were deleted before the new leader could upload them.
// They still come to the bucket, behind the aborted record, and may be restored together with it.
func TestRemovedRecordsListTheAbort(t *testing.T) {
	t.Parallel()
	w, c := abortBehindTheBucket(t)
	c.tier.state.Config.Undelete = func() time.Duration { return time.Hour }
	w.must(c.log.SetLogStart(7))
	w.upload(unlimited)
	w.expectLive("[0,3) [3,4) [4,7)")

	rows := w.cloud.live()
	for i := range rows {
		w.checkEnds(rows[:i+1], w.history)
	}
}

// TestARewrittenSegmentOfAForkSaysWhatItLacks: it gets no producers, although a transaction is open
// at its end.
func TestARewrittenSegmentOfAForkSaysWhatItLacks(t *testing.T) {
	t.Parallel()
	w, a, _, _ := story(t)
	w.setPolicy(false)
	w.abortAcrossSegments()
	a.roll()
	w.upload(unlimited)

	original := w.cloud.live()[0]
	shared := original
	shared.Shares = &original
	w.cloud.rows[shared.ID] = shared
	w.heal(0, LogKey)
	w.check()
	w.checkForks()
}

// TestALargeBundleSaysWhatItMayLack: only some of its sections are read.
func TestALargeBundleSaysWhatItMayLack(t *testing.T) {
	t.Parallel()
	for _, want := range []bool{false, true} {
		c := newCloud()
		b := &Bundle{Index: make([]byte, segment.SmallBundle), MayLackOpen: want}
		row, err := stageBundle(t.Context(), c, b)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := segment.FetchState(t.Context(), c, &row); err != nil || got.MayLackOpen != want {
			t.Errorf("%+v, %v, want %v", got, err, want)
		}
	}
}

// TestRewritesAfterAnyHistory: the topic is set back to delete after a random history. Then random
// segments are merged, or get their indexes anew.
func TestRewritesAfterAnyHistory(t *testing.T) {
	t.Parallel()
	dirs := openDirs(t)
	for seed := range histories(16) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t, dirs)
		w.note("seed", seed)
		w.live(rnd)
		w.leader.full = false
		w.setPolicy(false)
		w.settle()
		w.checkForks()

		for range 3 {
			rows := w.cloud.live()
			i := rnd.IntN(len(rows))
			if rnd.IntN(2) == 0 && i+1 < len(rows) && !manifest.IsCopy(rows[i:i+2], 0) {
				w.merge(i)
			} else {
				w.heal(i, IdxKey)
			}
			w.check()
		}
		w.checkForks()
		w.end()
	}
}

// stageBundle stores b for a segment whose bytes the bucket has, and returns its row.
func stageBundle(ctx context.Context, bucket Bucket, b *Bundle) (metadata.RemoteSegment, error) {
	s := &segment.Built{Bundle: *b}
	err := manifest.UnguardedPublisher(bucket).Stage(ctx, &metadata.SegmentEdit{Fence: metadata.Unfenced()}, s)
	return s.Segment, err
}
