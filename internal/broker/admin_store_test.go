package broker

import (
	"context"
	"errors"
	"testing"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// TestAStopWaitsForCallsOfTheAPI: a call that runs when the broker stops is ended and awaited, so
// that its line reaches the audit log. A later call is refused.
func TestAStopWaitsForCallsOfTheAPI(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := newAdminStore(url, "the-api")

	running := make(chan struct{})
	var ended error
	call := func(ctx context.Context, store *postgres.Store) (any, error) {
		close(running)
		<-ctx.Done()
		_, ended = store.Snapshot(context.Background())
		ended = errors.Join(ended, ctx.Err())
		return nil, nil
	}
	go func() { _, _ = s.Use(t.Context(), call) }() // ended has the result
	<-running
	if testpg.Count(t, url, `SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'the-api%'`) == 0 {
		t.Error("the call has no connection of its own")
	}

	s.Close()
	if ended == nil || ended.Error() != context.Canceled.Error() {
		t.Errorf("when the stop was over, the call had ended with: %v", ended)
	}
	if _, err := s.Use(t.Context(), nil); !errors.Is(err, ErrStopping) {
		t.Errorf("a call after the stop: %v", err)
	}
}
