package tiering_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"varve/metadata"
)

// wantRemoved checks that the segments that can be restored have the offsets that want names. A bar
// follows the last segment of a copy.
func (l *ledger) wantRemoved(want string) (rows []metadata.RemoteSegment) {
	l.t.Helper()
	removed, err := l.store.Removed(l.t.Context(), l.partition.Key().TopicID, time.Hour)
	must(l.t, err)
	got := ""
	for _, r := range removed {
		rows = append(rows, r.RemoteSegment)
		got += fmt.Sprintf("[%d,%d)", r.BaseOffset, r.EndOffset)
		if r.EndsCopy() {
			got += "|"
		}
	}
	if got != want {
		l.t.Fatalf("%s can be restored, want %s", got, want)
	}
	return rows
}

// TestWhatIsRemovedFromACopyStays: retention removes a segment of a copy, and a client half of the
// next one. Both stay when a new copy is made, and end the old one. A further copy adds nothing to
// them. An erasure reaches them.
func TestWhatIsRemovedFromACopyStays(t *testing.T) {
	t.Parallel()
	s := startErasing(t, map[string]string{"cleanup.policy": "compact,delete", "varve.upload.max.age.ms": "1"})
	l := &ledger{stack: s.stack, now: time.Now()}
	large := strings.Repeat("x", 1000)
	for _, keys := range [][]string{{"a", "b"}, {erasedKey, "d"}, {"e", "f"}} {
		l.put(large, keys...)
		l.seal()
	}
	l.awaitLive(3)

	l.set("retention.bytes", "4000")
	l.passes(2)
	l.wantRemoved("[0,2)")
	l.set("retention.bytes", "-1")

	l.remove(3)
	l.passes(2)
	l.wantRemoved("[0,2)[2,4)")

	for range 2 {
		l.put(large+large, "d", "e", "f")
		l.seal()
		l.put("small", "d", "e", "f")
		l.seal()
		l.runUntil(func() bool {
			live := l.live()
			return live[len(live)-1].EndOffset == l.partition.Log().End()
		})
		l.runUntil(func() bool {
			l.compact()
			return l.copyBytes() < 2000
		})
	}

	if got := s.keysIn(l.wantRemoved("[0,2)[2,4)|")...); got != "0:a 1:b 2:"+erasedKey+" 3:d" {
		t.Errorf("%s can be restored", got)
	}

	id := s.ask()
	s.erase(id)
	if got := s.keysIn(l.wantRemoved("[0,2)[2,4)|")...); got != "0:a 1:b 3:d" || len(s.holders()) > 0 {
		t.Errorf("after the erasure, %s can be restored, and %q have the key", got, s.holders())
	}
}
