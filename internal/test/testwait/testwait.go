// Package testwait has tests wait for what happens beside them, in other goroutines and processes.
package testwait

import (
	"testing"
	"time"
)

// look is the pause between two looks at a condition in the test's own process.
const look = 2 * time.Millisecond

// Until waits until ok returns true, and ends the test if that takes longer than patience. what
// names the condition.
func Until(t testing.TB, patience time.Duration, what string, ok func() bool) {
	t.Helper()
	if !Poll(patience, look, ok) {
		t.Fatalf("not within %v: %s", patience, what)
	}
}

// Throughout is for what must not happen, of which no event tells. It looks at a condition for as
// long as during, and marks the test as failed if ok returns false once. what names the condition.
func Throughout(t testing.TB, during time.Duration, what string, ok func() bool) {
	t.Helper()
	broken := func() bool { return !ok() }
	if Poll(during, look, broken) {
		t.Errorf("not for %v: %s", during, what)
	}
}

// Poll calls ok until it returns true, with pauses between the calls. It returns false if that
// takes longer than patience. It may be called from any goroutine.
func Poll(patience, pause time.Duration, ok func() bool) bool {
	for deadline := time.Now().Add(patience); !ok(); time.Sleep(pause) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// Retry calls try until it returns nil, with pauses between the calls. It returns the last error if
// that takes longer than patience. It may be called from any goroutine.
func Retry(patience, pause time.Duration, try func() error) (err error) {
	Poll(patience, pause, func() bool {
		err = try()
		return err == nil
	})
	return err
}
