package changelog

import (
	"context"
	"testing"

	"varve/internal/registry/catalog"
)

func TestClientThatDisconnectsLeavesNoPendingEntry(t *testing.T) {
	r := newRig(t)
	b := r.start()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r.bucket.onPut = func(land func() error) error { cancel(); return land() }
	must(t, b.Update(ctx, func(*catalog.State, catalog.NextID) ([]catalog.Change, error) {
		return registration("s", 1, 1, "a"), nil
	}))
	b.lists("a")
}
