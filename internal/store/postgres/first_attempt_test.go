package postgres_test

import (
	"context"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"varve/internal/store/db"
	"varve/internal/test/testpg"
)

// A statement that begins with a remainder of its time would lose its connection on a slow network.
func TestTheWaitForAConnectionDoesNotShortenAQuery(t *testing.T) {
	t.Parallel()
	anySchema := func(context.Context, *pgx.Conn) error { return nil }
	shared, err := db.Open(t.Context(), db.Config{URL: testpg.URL(t)}, anySchema)
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()

	// This pool is empty, so the query waits for a login.
	pg, err := shared.Separate(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer pg.Close()

	const timeout = time.Hour
	var deadline, login time.Time
	err = pg.QueryWithin(t.Context(), db.AdminOp("test"), timeout, func(ctx context.Context, q db.Querier) error {
		deadline, _ = ctx.Deadline()
		return q.QueryRow(ctx, `SELECT backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid()`).Scan(&login)
	})
	if err != nil {
		t.Fatal(err)
	}
	if began := deadline.Add(-timeout); began.Before(login) {
		t.Errorf("the query's time began at %v, before its connection was made at %v", began, login)
	}
}
