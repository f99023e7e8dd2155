package tiering_test

import (
	"context"
	"testing"

	"varve/metadata"
	"varve/tiering"
)

func TestErasureWaitsForDeadLetters(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	copying := context.DeadlineExceeded
	s.eraser = tiering.NewEraser(s.tier, tiering.EraserConfig{Store: s.writes, ClearCache: func() error { return nil },
		AwaitCopies: func(context.Context, metadata.TopicID) error { return copying }})
	s.appendKeys("a", erasedKey)
	id := s.ask()
	s.awaitObstacle(id, "dead letters")
	if s.state(id).DoneAt != nil {
		t.Fatal("the erasure has ended while a copy was in memory")
	}
	copying = nil
	s.erase(id)
}
