package postgres_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// TestClockShowsPostgresTime: two clocks that are minutes apart count as right, and then it is
// Postgres' that is told.
func TestClockShowsPostgresTime(t *testing.T) {
	const late = 2 * time.Minute
	url := testpg.URL(t)
	exec(t, connect(t, url), `CREATE SCHEMA late`)
	exec(t, connect(t, url), `CREATE FUNCTION late.clock_timestamp() RETURNS timestamptz LANGUAGE sql VOLATILE
		AS $$ SELECT pg_catalog.clock_timestamp() - interval '2 minutes' $$`)
	exec(t, connect(t, url), `DO $$ BEGIN
		EXECUTE format('ALTER DATABASE %I SET search_path = late, public, pg_catalog', current_database());
		END $$`)

	c := postgres.NewClock(t.Context(), openURL(t, url), slog.New(slog.DiscardHandler), nil)
	if now, sure := c.Now(); !sure || time.Until(now.Add(late)).Abs() > time.Minute {
		t.Errorf("%v, sure %t, when Postgres shows %v", now, sure, time.Now().Add(-late))
	}
}

// TestClockAsksAgain: it learns the time as soon as Postgres tells it.
func TestClockAsksAgain(t *testing.T) {
	none, cancel := context.WithCancel(t.Context())
	cancel()
	c := postgres.NewClock(none, open(t), slog.New(slog.DiscardHandler), nil)
	if now, sure := c.Now(); !now.IsZero() || sure {
		t.Errorf("%v, sure %t, without an answer", now, sure)
	}
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { c.Run(ctx) })
	await(t, "the time", func() bool { _, sure := c.Now(); return sure })
}
