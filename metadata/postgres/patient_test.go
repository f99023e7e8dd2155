package postgres_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// TestUploadsLeaveRoomForCommits: uploads are many, and all of them wait in Postgres. A transaction
// is decided meanwhile.
func TestUploadsLeaveRoomForCommits(t *testing.T) {
	url := testpg.URL(t)
	s := newTxnSceneOf(t, openURL(t, url))
	s.save(nil)

	other := connect(t, url)
	exec(t, other, `BEGIN`)
	exec(t, other, `LOCK TABLE remote_segment`)

	ctx, cancel := context.WithCancel(t.Context())
	var uploads sync.WaitGroup
	for range 8 {
		uploads.Go(func() {
			_ = s.store.AddIntent(ctx, newSegment(s.topic, 0, 1))
		})
	}
	testwait.Until(t, 10*time.Second, "an upload that waits", func() bool {
		var waiting int
		err := other.QueryRow(t.Context(), `SELECT count(*) FROM pg_locks WHERE NOT granted
			AND relation = 'remote_segment'::regclass`).Scan(&waiting)
		return err == nil && waiting > 0
	})

	began := time.Now()
	s.save(nil)
	if took := time.Since(began); took > time.Second {
		t.Errorf("the decision took %v", took)
	}

	cancel()
	exec(t, other, `ROLLBACK`)
	uploads.Wait()
}
