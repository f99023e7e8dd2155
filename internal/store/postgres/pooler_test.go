package postgres_test

import (
	"strings"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// A pooler that keeps sessions is no obstacle: neither to a migration, nor to a broker that hears
// of changes.
func TestPoolerInSessionMode(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	through := testpg.Pooled(t, testpg.EmptyURL(t), "session")
	if _, err := postgres.Migrate(t.Context(), through, "up", nil); err != nil {
		t.Fatal(err)
	}
	s := openURL(t, through)
	newBroker(1).join(t, s)
	heard := make(chan int64, 10)
	go func() { _ = s.Listen(t.Context(), func(v int64) { heard <- v }) }()
	before := <-heard
	topic(t, s, "flights", ids{1})
	if v := <-heard; v <= before {
		t.Errorf("heard %d after %d", v, before)
	}
}

// A pooler that does not is named at the start: a broker would seem to work, and hear of nothing.
func TestPoolerInTransactionMode(t *testing.T) {
	t.Parallel()
	through := testpg.Pooled(t, testpg.URL(t), "transaction") + "&default_query_exec_mode=cache_describe"
	_, openErr := postgres.Open(t.Context(), postgres.Config{URL: through})
	_, migrateErr := postgres.Migrate(t.Context(), through, "up", nil)
	for _, err := range []error{openErr, migrateErr} {
		if err == nil || !strings.Contains(err.Error(), "pool_mode=session") {
			t.Error(err)
		}
	}
}
