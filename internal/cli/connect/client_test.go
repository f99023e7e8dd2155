package connect

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestEachNameHasItsTime: a slow answer for one name takes no time from the others.
func TestEachNameHasItsTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		outcomes := TryEach(t.Context(), []string{"a", "b", "c"}, func(ctx context.Context, name string) error {
			select {
			case <-time.After(RequestTimeout * 3 / 4):
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		for _, o := range outcomes {
			if !o.OK {
				t.Errorf("%+v", o)
			}
		}
	})
}
