package progress

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyLongStepsAreLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		ctx := WithLogger(t.Context(), slog.New(slog.NewTextHandler(&out, nil)))
		Begin(ctx, "short", 1).End()
		long := Begin(ctx, "long", 5)
		long.Add(2)
		<-time.After(interval + time.Second)
		long.End()
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "long: 2 of 5") {
			t.Error(got)
		}
	})
}
