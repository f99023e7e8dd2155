package postgres_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
)

// TestAForkWaitsForDeleteRecords: a leader has raised the log start, and has yet to commit. The
// fork waits for it. Then it is refused, or begins at the new log start if it may share the rest.
func TestAForkWaitsForDeleteRecords(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s := openURL(t, url+"&statement_timeout=20s&lock_timeout=20s") // the test decides when a wait ends
	tp, _ := led(t, s)
	copies := shared(upload(t, s, tp, 0, 10))
	if err := s.KeepCopying(t.Context(), copies, time.Hour); err != nil {
		t.Fatal(err)
	}

	leader := connect(t, url)
	exec(t, leader, `BEGIN`)
	exec(t, leader, `UPDATE partition SET log_start_offset = 5`)
	forked := make(chan error, 1)
	go func() { forked <- s.ForkWithoutRemoved(context.WithoutCancel(t.Context()), "fork", []int64{0}, copies) }()
	awaitWaiting(t, url, 1)
	exec(t, leader, `COMMIT`)
	if err := <-forked; !errors.Is(err, postgres.ErrRemovedRecords) {
		t.Fatalf("a fork of removed records: %v", err)
	}

	if err := s.Fork(t.Context(), "fork", []int64{0}, copies); err != nil {
		t.Fatal(err)
	}
	if start := snapshot(t, s).ByName["fork"].Partitions[0].LogStartOffset; start != 5 {
		t.Errorf("the fork begins at %d", start)
	}
}
