package topic

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestWaitingBehindOthersIsNotLate: the time limit of a record begins when those before it have
// their answers.
func TestWaitingBehindOthersIsNotLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		unanswered := make(chan chan struct{}, 4)
		for i := range 4 {
			answered := make(chan struct{})
			time.AfterFunc(time.Duration(i+1)*40*time.Second, func() { close(answered) })
			unanswered <- answered
		}
		close(unanswered)
		awaitResponses(unanswered, time.Minute, func() { t.Error("a record is late") })
	})
}
