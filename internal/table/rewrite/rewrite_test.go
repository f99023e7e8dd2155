package rewrite

import (
	"context"
	"errors"
	"testing"

	"github.com/google/uuid"

	"varve/internal/table"
)

type fencedStore struct{ table.Store }

func (fencedStore) Get(context.Context, table.Table) (table.Table, error) {
	return table.Table{Fence: uuid.New()}, nil
}

// TestFencedMergeCopiesNothing: a former committer that was paused during an erasure still has its plan.
func TestFencedMergeCopiesNothing(t *testing.T) {
	t.Parallel()
	err := New(Config{Store: fencedStore{}}).compact(t.Context(), table.Table{Fence: uuid.New()}, nil, table.File{})
	if !errors.Is(err, table.ErrFenced) {
		t.Error(err)
	}
}
