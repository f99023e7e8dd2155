package tiering_test

import (
	"testing"
	"time"

	"varve/internal/test/testpg"
)

// appendBeforeSetBack appends records while the broker's clock is far ahead. After a restart with a
// right clock, the log takes the same time from the file of its active segment.
func (s *stack) appendBeforeSetBack(keys ...string) {
	s.t.Helper()
	s.appendAt(time.Now(), time.Now().Add(farOff).Round(0), keys...)
}

// TestErasureAfterTheClockWasSetBack: the key is in an active segment that seems to be from the
// future. The erasure does not wait for that day.
func TestErasureAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	w.appendBeforeSetBack("a", erasedKey)
	w.erasure = w.ask()
	w.finish(w.newEraser(w.memory))
	if left, kept := w.holders(), w.localKeys(); left != nil || kept != "0:a" {
		t.Errorf("the key is in %q, and the log has %s", left, kept)
	}
}

// TestForkAfterTheClockWasSetBack: a fork needs the records of an active segment that seems to be
// from the future. The leader uploads them as it has promised.
func TestForkAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	w := startWatched(t, testpg.URL(t))
	w.appendBeforeSetBack("a", "b")
	w.uploadForFork()
	if got := w.keysIn(w.live()...); got != "0:a 1:b" {
		t.Errorf("the bucket has %q", got)
	}
}
