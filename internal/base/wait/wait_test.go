package wait

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleepEndsWithItsTimeOrItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()

		if slept := Sleep(ctx, time.Minute); !slept || time.Since(began) != time.Minute {
			t.Errorf("the first minute: %t after %v", slept, time.Since(began))
		}
		if slept := Sleep(ctx, time.Minute); slept || time.Since(began) != 90*time.Second {
			t.Errorf("the minute in which the context ends: %t after %v", slept, time.Since(began))
		}
	})
}
