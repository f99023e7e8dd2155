package postgres_test

import (
	"context"
	"sync"
	"testing"

	"varve/internal/test/testpg"
)

// TestUploadsLeaveRoomForCommits: uploads are many, and all of them wait in Postgres. A transaction
// is decided meanwhile.
func TestUploadsLeaveRoomForCommits(t *testing.T) {
	url := testpg.URL(t)
	s := newTxnSceneOf(t, openURL(t, url+patient))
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
	awaitWaiting(t, url, 1)
	s.save(nil)

	cancel()
	exec(t, other, `ROLLBACK`)
	uploads.Wait()
}
