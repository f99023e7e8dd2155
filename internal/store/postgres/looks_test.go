package postgres_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// looksOf returns the queries with which a broker looks for background work, by name.
func looksOf(s *postgres.Store) map[string]func(context.Context) error {
	errorOf := func(_ any, err error) error { return err }
	return map[string]func(context.Context) error{
		"damage": func(ctx context.Context) error {
			return errorOf(s.DamagedSegments(ctx, metadata.RemoteSegment{}, 1))
		},
		"erasures":       func(ctx context.Context) error { return errorOf(s.OpenErasures(ctx, 1)) },
		"wanted uploads": func(ctx context.Context) error { return errorOf(s.WantedUploads(ctx)) },
		"merges":         func(ctx context.Context) error { return errorOf(s.Unmergeable(ctx, []uuid.UUID{{}})) },
	}
}

// TestLooksLeaveConnectionsToClients: an upload waits in Postgres, on the one connection that
// background work may have. Looks for more work wait behind it, and take none of the others. A
// client's query is answered meanwhile.
func TestLooksLeaveConnectionsToClients(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url+patient)
	tp, _ := led(t, s)

	// The lock holds up no query, so a look that gets a connection is answered.
	other := testpg.Connect(t, url)
	other.Exec(t, `BEGIN; LOCK TABLE remote_segment IN SHARE MODE`)
	uploaded := make(chan error, 1)
	go func() { uploaded <- s.AddIntent(t.Context(), newSegment(tp, 0, 1)) }()
	awaitWaiting(t, url, 1)

	for name, look := range looksOf(s) {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		if err := look(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the look for %s has not waited: %v", name, err)
		}
		cancel()
	}
	if _, err := s.FetchOffsets(t.Context(), "billing", nil); err != nil {
		t.Errorf("a client is told %v", err)
	}

	// Each look gets its turn when the upload has ended, and passes it on.
	other.Exec(t, `ROLLBACK`)
	if err := <-uploaded; err != nil {
		t.Fatal(err)
	}
	for name, look := range looksOf(s) {
		if err := look(t.Context()); err != nil {
			t.Errorf("the look for %s: %v", name, err)
		}
	}
}
