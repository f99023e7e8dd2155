package tiering

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/logcopy"
	"varve/tiering/internal/upload"
)

// rot inverts a bit in the last batch of the segment at base, and returns what undoes that. Nobody
// has noticed it yet.
func (b *broker) rot(base int64) (putBack func()) {
	b.note(b, "has a rotten segment at", base)
	b.dirty() // the files of sealed segments are complete then
	path := filepath.Join(b.log.DirPath(), b.log.Name(), fmt.Sprintf("%020d.log", base))
	flip := func() {
		data, err := os.ReadFile(path)
		b.must(err)
		data[len(data)-2] ^= 4
		b.must(os.WriteFile(path, data, 0o644))
	}
	flip()
	return func() {
		flip()
		b.must(b.log.Scrub(time.Now().Add(time.Hour), func(int) error { return nil }))
	}
}

// wantLive checks which offsets the bucket has.
func (w *world) wantLive(want string) {
	w.t.Helper()
	if got := strings.TrimSpace(w.cloud.describe()); got != want {
		w.fail("the bucket has %s, want %s", got, want)
	}
}

// TestACopyGrowsWhileDamagePreventsANewOne: a new copy is due, and a compacted segment is damaged.
// The old copy gets the new records, and is replaced when the segment is sound.
func TestACopyGrowsWhileDamagePreventsANewOne(t *testing.T) {
	t.Parallel()
	for name, makeDue := range map[string]func(*world){
		"it is outgrown": func(w *world) {
			w.leader.tier.copier.States.Change(w.key, w.now,
				func(s *logcopy.State) { s.Since = w.now.Add(-2 * logcopy.CopyAge) })
		},
		"an object is damaged":   func(w *world) { w.leader.tier.state.Copies.NoteDamage(w.key, w.cloud.live()[0].ID) },
		"the policy is set back": func(w *world) { w.setPolicy(false) },
	} {
		t.Run(name, func(t *testing.T) {
			w, a, _, _ := story(t)
			w.segment("old", "key")
			w.segment("new", "key")
			w.upload(unlimited)
			old := w.cloud.live()[0].ID
			a.compact()
			makeDue(w)

			putBack := a.rot(0)
			w.segment("", "key")
			w.upload(unlimited)
			w.wantLive("[0,2) [2,4) [4,6)")
			w.segment("value", "other")
			w.upload(unlimited)
			w.wantLive("[0,2) [2,4) [4,6) [6,8)")

			putBack()
			w.check()
			w.upload(unlimited)
			w.check()
			if w.cloud.live()[0].ID == old {
				t.Error("the copy is not replaced")
			}
		})
	}
}

// TestACopyGrowsAfterCompactionHasMetDamage: compaction changes the first segment, and fails at the
// second. The log counts as compacted beyond the copy's end then, although the later segments have
// all their records.
func TestACopyGrowsAfterCompactionHasMetDamage(t *testing.T) {
	t.Parallel()
	w, a, _, _ := story(t)
	w.segment("old", "key")
	w.segment("value", "other")
	w.upload(unlimited)
	a.compact()
	w.segment("newer", "third")
	w.segment("", "key")

	putBack := a.rot(2)
	if _, err := a.log.Clean(a.dirty(), commitlog.CleanOptions{Now: w.now,
		MapBytes: 1 << 12}); !upload.IsLocalDamage(err) {
		t.Fatalf("compaction has ended with %v", err)
	}
	if thinned := a.log.Thinned(); thinned != a.log.End() {
		t.Fatalf("the log counts as compacted up to offset %d", thinned)
	}
	w.upload(unlimited)
	w.wantLive("[0,2) [2,4) [4,6) [6,8)")
	putBack()
	w.check()
}

// TestADamagedLogAddsAnAbortThatItHasForgotten: the copy has an aborted record, and lacks its
// marker. Compaction has taken the abort from the log's index. After an election nobody can be sure
// that the marker is that of the record, so uploads wait.
func TestADamagedLogAddsAnAbortThatItHasForgotten(t *testing.T) {
	t.Parallel()
	for want, elect := range map[string]bool{"[0,3) [3,8) [8,10)": false, "[0,3)": true} {
		w, a, _, _ := story(t)
		w.put(1, "aborted", "key")
		w.segment("value", "other")
		if elect {
			w.elect(a)
		}
		w.endTxn(1, false)
		w.upload(unlimited)
		w.put(1, "next", "another") // else an empty batch stays, with the producer's sequence
		w.endTxn(1, true)
		w.put(0, "value", "third", "fourth")
		a.roll()
		a.compact()
		w.segment("value", "fifth")
		a.compact() // only a pass that finds no record of the transaction forgets its abort

		putBack := a.rot(0)
		if err := a.tier.uploader.UploadSealed(t.Context(), a); upload.IsLocalDamage(err) != elect {
			t.Errorf("the upload has ended with %v", err)
		}
		w.wantLive(want)
		putBack()
		w.check()
		w.settle()
	}
}

// tryRepair lets the leader find its damage, and has a repair fail. Until then uploads wait.
func (w *world) tryRepair() {
	w.t.Helper()
	a := w.leader
	w.must(a.log.Scrub(time.Now().Add(time.Hour), func(int) error { return nil }))
	w.wantUploadsToWait()
	a.tier.state.Unrepaired.Set(w.key, []int64{a.log.Damaged()[0].BaseOffset})
}

// wantUploadsToWait checks that a pass of uploads fails for damage, and changes nothing.
func (w *world) wantUploadsToWait() {
	w.t.Helper()
	before := strings.TrimSpace(w.cloud.describe())
	if err := w.leader.tier.uploader.UploadSealed(w.t.Context(), w.leader); !upload.IsLocalDamage(err) {
		w.fail("the upload has ended with %v", err)
	}
	w.wantLive(before)
}

// storyOfAGap begins a world whose copy lacks the segment with a tombstone. Only broker b has that
// segment undamaged.
func storyOfAGap(t *testing.T) (w *world, b *broker, putBack func()) {
	t.Helper()
	w, a, b, _ := story(t)
	w.segment("old", "key")
	w.upload(unlimited)
	w.segment("", "key")
	w.segment("value", "other")
	b.fetch(a.log.End())

	putBack = a.rot(2)
	w.tryRepair()
	w.upload(unlimited)
	w.wantLive("[0,2) [4,6)")
	return w, b, putBack
}

// TestACopyPassesADamagedSegment: later segments reach the bucket. The gap goes when the file is
// put back, or a sound replica leads.
func TestACopyPassesADamagedSegment(t *testing.T) {
	t.Parallel()
	for _, elect := range []bool{false, true} {
		w, b, putBack := storyOfAGap(t)
		w.segment("value", "third")
		w.upload(unlimited)
		w.wantLive("[0,2) [4,6) [6,8)")

		putBack()
		if elect {
			w.elect(b)
		}
		w.settle()
	}
}

// TestALogThatBeginsAnewNamesTheGapOfItsCopy: all disks are lost, and the deleted key is back.
func TestALogThatBeginsAnewNamesTheGapOfItsCopy(t *testing.T) {
	t.Parallel()
	w, b, _ := storyOfAGap(t)
	w.rebuild(b)
	var said strings.Builder
	b.tier.state.Log = slog.New(slog.NewTextHandler(&said, nil))
	b.recall(unlimited)
	b.recall(unlimited)
	if n := strings.Count(said.String(), `first_offset=2 end_offset=4 hint="deleted keys may return`); n != 1 {
		t.Errorf("the log has %q", said.String())
	}
}

// TestACopyPassesWhatDamageKeepsFromIt: compaction was faster than the upload, and an older segment
// is damaged. So the compacted one can neither be added nor be part of a new copy.
func TestACopyPassesWhatDamageKeepsFromIt(t *testing.T) {
	t.Parallel()
	w, a, _, _ := story(t)
	w.segment("value", "other")
	w.upload(unlimited)
	w.put(0, "old", "key")
	w.segment("new", "key")
	a.compact()
	w.segment("value", "third")

	putBack := a.rot(0)
	w.tryRepair()
	w.upload(unlimited)
	w.wantLive("[0,2) [5,7)")
	putBack()
	w.settle()
}

// TestACopyPassesNoAbortOfItsRecords: the damaged segment has the marker of a transaction that is
// open where the copy ends. Only a commit may be left out.
func TestACopyPassesNoAbortOfItsRecords(t *testing.T) {
	t.Parallel()
	for _, commit := range []bool{false, true} {
		w, a, _, _ := story(t)
		w.put(1, "open", "key")
		w.segment("value", "other")
		w.endTxn(1, commit)
		w.upload(unlimited)
		w.segment("value", "third")
		w.segment("value", "fourth")

		putBack := a.rot(3)
		w.tryRepair()
		if commit {
			w.upload(unlimited)
			w.wantLive("[0,3) [6,8)")
		} else {
			w.wantUploadsToWait()
		}
		putBack()
		w.settle()
	}
}

// NoteDamagedCopy has the next upload replace the copy to which row belongs.
func (m *Manager) NoteDamagedCopy(row metadata.RemoteSegment) {
	m.state.Copies.NoteDamage(row.TopicPartition, row.ID)
}
