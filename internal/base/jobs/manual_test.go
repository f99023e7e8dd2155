package jobs

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestManualJobsRunOnRequestOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var m Manual
		runs := 0
		run := func(context.Context) error { runs++; return errBroken }
		ctx, stop := context.WithCancel(WithManual(t.Context(), &m))
		defer stop()
		go NewRunner(Config{IsController: func(context.Context) bool { return false }}).Run(ctx,
			Job{Name: "a", Every: time.Second, RunOnce: run}, Job{Name: "b", Scope: Controller, RunOnce: run})
		advance(time.Minute)

		if err := m.RunOnce("a"); !errors.Is(err, errBroken) || !slices.Equal(m.Names(), []string{"a", "b"}) {
			t.Errorf("%v, of the jobs %q", err, m.Names())
		}
		standby := m.RunOnce("b")
		stop()
		synctest.Wait()
		if ended := m.RunOnce("a"); !errors.Is(standby, ErrSkipped) || !errors.Is(ended, ErrSkipped) || runs != 1 {
			t.Errorf("%d runs; on standby: %v; after the end: %v", runs, standby, ended)
		}
	})
}
