package tiering

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/commitlog"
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
	for name, makeDue := range map[string]func(*world){
		"it is outgrown": func(w *world) {
			w.leader.tier.copies.change(w.key, w.now, func(s *copyState) { s.since = w.now.Add(-2 * copyAge) })
		},
		"an object is damaged":   func(w *world) { w.leader.tier.copies.noteDamage(w.key, w.cloud.live()[0].ID) },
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
	w, a, _, _ := story(t)
	w.segment("old", "key")
	w.segment("value", "other")
	w.upload(unlimited)
	a.compact()
	w.segment("newer", "third")
	w.segment("", "key")

	putBack := a.rot(2)
	if _, err := a.log.Clean(a.dirty(), commitlog.CleanOptions{Now: w.now, MapBytes: 1 << 12}); !isLocalDamage(err) {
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
	for want, elect := range map[string]bool{"[0,3) [3,8)": false, "[0,3)": true} {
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

		putBack := a.rot(0)
		if err := a.tier.uploadSealed(t.Context(), a); isLocalDamage(err) != elect {
			t.Errorf("the upload has ended with %v", err)
		}
		w.wantLive(want)
		putBack()
		w.check()
		w.settle()
	}
}
